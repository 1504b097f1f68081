package dui

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"reflect"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

// clientAt returns a client of one address.
func clientAt(t *testing.T, address string) *Client {
	t.Helper()
	client, err := New(address)
	if err != nil {
		t.Fatal(err)
	}
	return client
}

// awaitInstances waits by index until the query selects so many instances, and all of
// them have the status.
func awaitInstances(t *testing.T, client *Client, query ServiceQuery, count int, status CheckStatus) InstanceList {
	t.Helper()
	ctx := soon(t)
	eventually(t, "the node lists instances", func() bool {
		_, err := client.Services(ctx, ServiceQuery{})
		return CodeOf(err) != CodeNotReady
	})
	for {
		list, err := client.Services(ctx, query)
		if err != nil {
			t.Fatalf("no %d instances for %+v: %v", count, query, err)
		}
		done := len(list.Instances) == count
		for _, instance := range list.Instances {
			done = done && instance.Status == status
		}
		if done {
			return list
		}
		query.After = list.Index
	}
}

func awaitEnd(t *testing.T, held *HeldInstance) error {
	t.Helper()
	select {
	case <-held.Ended():
	case <-soon(t).Done():
		t.Fatal("the instance is still held")
	}
	return held.Err()
}

func TestAnInstanceIsRegisteredAtOneNodeAndListedByAll(t *testing.T) {
	nodes, both := startCluster(t, "ann", "bo")
	ann, bo, ctx := clientAt(t, nodes[0].client), clientAt(t, nodes[1].client), soon(t)
	weight, id := uint16(7), "web/a b?"
	web, err := ann.Register(ctx, Registration{
		Name: "web", Port: 80, ID: id, Address: "127.0.0.2",
		Tags: []string{"v2"}, Meta: map[string]string{"rack": "a1"}, Weight: &weight, WarningWeight: new(uint16),
	})
	want := Instance{
		Name: "web", ID: id, Node: "ann", NodeID: web.NodeID, Address: "127.0.0.2", Port: 80, Tags: []string{"v2"},
		Meta: map[string]string{"rack": "a1"}, Weight: 7, Status: Passing, Checks: []InstanceCheck{},
	}
	if err != nil || web.NodeID == "" || !reflect.DeepEqual(web, want) {
		t.Fatalf("%+v, %v", web, err)
	}
	if db, err := bo.Register(ctx, Registration{Name: "db", Port: 5432}); err != nil || db.ID != "db-5432" {
		t.Fatalf("%+v, %v", db, err)
	}
	awaitInstances(t, both, ServiceQuery{}, 2, Passing)
	for _, query := range []ServiceQuery{{Name: "web"}, {Tag: "v2"}} {
		if list := awaitInstances(t, bo, query, 1, Passing); !reflect.DeepEqual(list.Instances[0], want) {
			t.Fatalf("%+v", list)
		}
	}

	healthy := ServiceQuery{Name: "web", Healthy: true}
	if web, err = ann.BeginMaintenance(ctx, id, "new disk"); err != nil || *web.Maintenance != "new disk" || web.Why == nil {
		t.Fatalf("%+v, %v", web, err)
	}
	awaitInstances(t, bo, healthy, 0, "")
	if web, err = ann.EndMaintenance(ctx, id); err != nil || web.Maintenance != nil {
		t.Fatalf("%+v, %v", web, err)
	}
	awaitInstances(t, bo, healthy, 1, Passing)

	if _, err := bo.Deregister(ctx, id); CodeOf(err) != CodeUnknownInstance {
		t.Fatal(err)
	}
	if web, err = ann.Deregister(ctx, id); err != nil || web.ID != id {
		t.Fatalf("%+v, %v", web, err)
	}
	awaitInstances(t, bo, ServiceQuery{Name: "web"}, 0, "")
	if _, err := ann.Register(ctx, Registration{Name: "no label"}); CodeOf(err) != CodeBadService {
		t.Fatal(err)
	}
}

func TestAWaitForInstancesOutlastsTheTimeoutOfTheClient(t *testing.T) {
	_, client := startCluster(t, "ann")
	before := awaitInstances(t, client, ServiceQuery{}, 0, "")
	query, began := ServiceQuery{After: before.Index, Wait: 1200 * time.Millisecond}, time.Now()
	after, err := client.WithTimeout(time.Second).Services(soon(t), query)
	if err != nil || after.Index != before.Index || time.Since(began) < query.Wait {
		t.Fatalf("%+v, %v after %s", after, err, time.Since(began))
	}
}

func TestChecksAndHeartbeatsSetTheStatus(t *testing.T) {
	_, client := startCluster(t, "ann")
	ctx := soon(t)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodHead || r.URL.Path != "/health" || r.Header.Get("X-Probe") != "dui" {
			w.WriteHeader(http.StatusBadRequest)
		}
	}))
	defer server.Close()
	at := netip.MustParseAddrPort(server.Listener.Addr().String())
	web, err := client.Register(ctx, Registration{Name: "web", Address: at.Addr().String(), Port: at.Port(), Checks: []ServiceCheck{
		{TTL: time.Hour, ID: "beat", Status: Passing, DeregisterAfter: time.Hour},
		{HTTP: "/health", Method: "HEAD", Headers: map[string]string{"X-Probe": "dui"}, Interval: time.Second, Timeout: time.Second},
		{TCP: InstancePort},
		{TCP: at.String()},
	}})
	if err != nil || len(web.Checks) != 4 {
		t.Fatalf("%+v, %v", web, err)
	}
	awaitInstances(t, client, ServiceQuery{}, 1, Passing)
	web, err = client.Heartbeat(ctx, web.ID, Warning, "slow disk")
	if err != nil || web.Status != Warning || web.Checks[0] != (InstanceCheck{"beat", "ttl", Warning, "slow disk"}) {
		t.Fatalf("%+v, %v", web, err)
	}
	if web, err = client.Heartbeat(ctx, web.ID, "", ""); err != nil || web.Status != Passing {
		t.Fatalf("%+v, %v", web, err)
	}
}

func TestAnInstanceIsHeldUntilItsProgramOrItsNodeEnds(t *testing.T) {
	nodes, client := startCluster(t, "ann")
	web := Registration{Name: "web", Port: 80}
	hold := func(ctx context.Context) *HeldInstance {
		held, err := client.Hold(ctx, web)
		if err != nil || held.Instance.ID != "web-80" {
			t.Fatalf("%+v, %v", held, err)
		}
		awaitInstances(t, client, ServiceQuery{}, 1, Passing)
		return held
	}

	held := hold(soon(t))
	if _, err := client.Deregister(soon(t), "web-80"); CodeOf(err) != CodeInstanceTaken {
		t.Fatal(err)
	}
	if _, err := client.Hold(soon(t), Registration{}); CodeOf(err) != CodeBadService {
		t.Fatal(err)
	}
	if held.Close() != nil || held.Close() != nil || awaitEnd(t, held) != nil {
		t.Fatal(held.Err())
	}
	awaitInstances(t, client, ServiceQuery{}, 0, "")

	ctx, cancel := context.WithCancel(soon(t))
	held = hold(ctx)
	cancel()
	if err := awaitEnd(t, held); !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	awaitInstances(t, client, ServiceQuery{}, 0, "")

	held = hold(soon(t))
	if err := nodes[0].command.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := awaitEnd(t, held); kindOf(err) != Broken {
		t.Fatal(err)
	}
}

func TestAHoldFailsWithoutAnInstanceInItsAnswer(t *testing.T) {
	var asked atomic.Int64
	if _, err := clientAt(t, impostor(t, 200, "<html>\n", &asked)).Hold(soon(t), Registration{}); kindOf(err) != NotUnderstood {
		t.Fatal(err)
	}
	hangs := make(chan struct{})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.(http.Flusher).Flush()
		<-hangs
	}))
	defer server.Close()
	defer close(hangs)
	if _, err := clientAt(t, server.URL).WithTimeout(50*time.Millisecond).Hold(soon(t), Registration{}); kindOf(err) != Timeout {
		t.Fatal(err)
	}
}

func TestAClientOfSeveralNodesChangesNoInstance(t *testing.T) {
	var asked atomic.Int64
	client, err := New(impostor(t, 200, "{}", &asked), impostor(t, 200, "{}", &asked))
	if err != nil {
		t.Fatal(err)
	}
	refused := func(_ any, err error) {
		t.Helper()
		if kindOf(err) != BadAddress || asked.Load() != 0 {
			t.Fatal(err)
		}
	}
	ctx := soon(t)
	refused(client.Register(ctx, Registration{Name: "web"}))
	refused(client.Hold(ctx, Registration{Name: "web"}))
	refused(client.Deregister(ctx, "web-0"))
	refused(client.BeginMaintenance(ctx, "web-0", ""))
	refused(client.EndMaintenance(ctx, "web-0"))
	refused(client.Heartbeat(ctx, "web-0", Passing, ""))
}
