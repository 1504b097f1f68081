package dui

import (
	"context"
	"net/http"
	"net/url"
	"time"
)

// RecoveredCluster is a new cluster that one manager has created alone, from the state
// of an earlier cluster.
type RecoveredCluster struct {
	// ClusterID is the id of the new cluster.
	ClusterID string `json:"cluster_id"`
	// RecoveredFrom is the id of the earlier cluster.
	RecoveredFrom string `json:"recovered_from"`
	// RevisionBefore is the revision of the earlier state.
	RevisionBefore uint64 `json:"revision_before"`
	// Revision is the fencing token of the first leader. It is higher than all earlier ones.
	Revision uint64 `json:"revision"`
	// RecordsUnknown is the number of log records in the new cluster that were perhaps not
	// committed before. It is 0 for a backup.
	RecordsUnknown uint64 `json:"records_unknown"`
}

// Refounded is the former name of RecoveredCluster.
//
// Deprecated: use RecoveredCluster.
type Refounded = RecoveredCluster

// GivenUp means that the node has given up its id. After a restart it is a new node.
type GivenUp struct {
	// ID is the former id of the node.
	ID string `json:"id"`
	// Restart says whether the node must be restarted now. It is always true.
	Restart bool `json:"restart"`
}

// RecoverQuorum makes the node create a new cluster alone. Use it if a majority of the
// voters is lost for good. The node must be a manager that has the agreed state. If a
// majority is alive, force is needed.
func (c *Client) RecoverQuorum(ctx context.Context, force bool) (RecoveredCluster, error) {
	query := url.Values{"quorum": {"true"}}
	if force {
		query.Set("force", "true")
	}
	return recoverBy[RecoveredCluster](ctx, c, query)
}

// RecoverReset makes the node give up its part as a manager. Then restart the node.
// After that it is a new node.
func (c *Client) RecoverReset(ctx context.Context) (GivenUp, error) {
	return recoverBy[GivenUp](ctx, c, url.Values{"reset": {"true"}})
}

// AbandonBootstrap makes the node drop its proposal to create a cluster, at once.
func (c *Client) AbandonBootstrap(ctx context.Context) error {
	_, err := recoverBy[struct{}](ctx, c, url.Values{"abandon_bootstrap": {"true"}})
	return err
}

// AbandonFounding is the former name of AbandonBootstrap.
//
// Deprecated: use AbandonBootstrap.
func (c *Client) AbandonFounding(ctx context.Context) error { return c.AbandonBootstrap(ctx) }

func recoverBy[T any](ctx context.Context, c *Client, query url.Values) (T, error) {
	path := withQuery("/v1/recover", query)
	return do[T](ctx, c, call{method: http.MethodPost, path: path}, operateTimeout)
}

// Backup returns a backup of the managers' state and of the shared entries, for Restore.
// Any node can make it. A majority of the managers confirms that it is up to date. It can
// have any size that fits into memory. It must begin within 20 s, and never pause for 60 s.
func (c *Client) Backup(ctx context.Context) ([]byte, error) {
	return do[[]byte](ctx, c, call{method: http.MethodGet, path: "/v1/backup", pauseMax: time.Minute}, operateTimeout)
}

// Restore makes the node create a cluster alone, from a backup. The node must be a
// manager that belongs to no cluster. It gets 20 s, and 1 s for each MiB.
func (c *Client) Restore(ctx context.Context, backup []byte) (RecoveredCluster, error) {
	request := call{
		method:      http.MethodPut,
		path:        "/v1/restore",
		contentType: "application/octet-stream",
		body:        backup,
		never:       true,
	}
	return do[RecoveredCluster](ctx, c, request, operateTimeout+time.Duration(len(backup)>>20)*time.Second)
}
