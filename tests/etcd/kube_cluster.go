// Package integration stands in for etcd's embedded test cluster. It starts the
// program `etcd` in ETCD_BIN_DIR instead. Each test has a network of its own.
package integration

import (
	"os"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/pkg/expect"
)

const clientURL, peerURL = "http://127.0.0.1:2379", "http://127.0.0.1:2380"

type ClusterConfig struct {
	Size                        int
	WatchProgressNotifyInterval time.Duration
}

type ClusterV3 struct {
	member *expect.ExpectProcess
	client *clientv3.Client
}

func NewClusterV3(t *testing.T, config *ClusterConfig) *ClusterV3 {
	if config.Size != 1 {
		t.Fatalf("cannot start %d members", config.Size)
	}
	flags := []string{"--name", "m0", "--data-dir", t.TempDir(), "--initial-cluster", "m0=" + peerURL,
		"--listen-client-urls", clientURL, "--advertise-client-urls", clientURL,
		"--listen-peer-urls", peerURL, "--initial-advertise-peer-urls", peerURL}
	if interval := config.WatchProgressNotifyInterval; interval != 0 {
		flags = append(flags, "--experimental-watch-progress-notify-interval", interval.String())
	}
	member, err := expect.NewExpect(os.Getenv("ETCD_BIN_DIR")+"/etcd", flags...)
	must(t, err)
	_, err = member.Expect("ready to serve client requests")
	must(t, err)
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{clientURL}})
	must(t, err)
	return &ClusterV3{member, client}
}

func (c *ClusterV3) Client(int) *clientv3.Client { return c.client }

func (c *ClusterV3) RandClient() *clientv3.Client { return c.client }

func (c *ClusterV3) Terminate(t *testing.T) {
	c.client.Close()
	must(t, c.member.Stop())
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
