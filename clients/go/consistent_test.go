package dui

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"
)

// startLed starts a cluster, and waits until it has a leader and all managers vote.
func startLed(t testing.TB, names ...string) ([]*node, *Client) {
	t.Helper()
	nodes, client := startCluster(t, names...)
	eventually(t, "all managers vote", func() bool {
		managers, err := client.Managers(soon(t))
		votes := 0
		for _, manager := range managers.Managers {
			if manager.Part == PartLeader || manager.Part == PartVoter {
				votes++
			}
		}
		return err == nil && votes == len(names)
	})
	return nodes, client
}

func TestOnlyOneOfManyTakesAnEntryAndAllSeeWhichOne(t *testing.T) {
	_, client := startLed(t, "ann")
	ctx := soon(t)
	var group sync.WaitGroup
	won := make(chan string, 8)
	for writer := 0; writer < 8; writer++ {
		group.Add(1)
		go func(name string) {
			defer group.Done()
			_, err := client.PutConsistent(ctx, "job/a b", []byte(name), &ConsistentOptions{IfAbsent: true})
			if err == nil {
				won <- name
			} else if CodeOf(err) != CodeConditionFailed {
				t.Error(err)
			}
		}(strconv.Itoa(writer))
	}
	group.Wait()
	close(won)
	winner := <-won
	entry, err := client.GetConsistent(ctx, "job/a b", nil)
	if err != nil || string(entry.Value) != winner || entry.Version != 1 {
		t.Fatalf("%+v, %v", entry, err)
	}
	if second, more := <-won; more {
		t.Fatal("two have won", winner, second)
	}
	written, err := client.PutConsistent(ctx, "job/a b", []byte{0xff}, &ConsistentOptions{IfRevision: entry.Revision, Previous: true})
	if err != nil || !reflect.DeepEqual(written.Previous, entry) {
		t.Fatalf("%+v, %v", written, err)
	}
	before, err := client.GetConsistent(ctx, "job/a b", &ReadOptions{Revision: entry.Revision, Stale: true})
	if err != nil || !reflect.DeepEqual(before, entry) {
		t.Fatalf("%+v, %v", before, err)
	}
	list, err := client.ListConsistent(ctx, "job/", 10, "", nil)
	if err != nil || len(list.Entries) != 1 || list.Cursor != "" || list.Revision != written.Revision {
		t.Fatalf("%+v, %v", list, err)
	}
	if deleted, err := client.DeleteConsistent(ctx, "job/a b", nil); err != nil || deleted == nil {
		t.Fatal(deleted, err)
	}
	if deleted, err := client.DeleteConsistent(ctx, "job/a b", nil); err != nil || deleted != nil {
		t.Fatal(deleted, err)
	}
	if err := client.Compact(ctx, written.Revision); err != nil {
		t.Fatal(err)
	}
	if _, err := client.GetConsistent(ctx, "job/a b", &ReadOptions{Revision: entry.Revision}); CodeOf(err) != CodeCompacted {
		t.Fatal(err)
	}
}

func TestATransactionAndALeaseDoWhatTheySay(t *testing.T) {
	_, client := startLed(t, "ann")
	ctx := soon(t)
	lease, err := client.GrantLease(ctx, 2*time.Second)
	if err != nil || lease.TTL != 2*time.Second {
		t.Fatalf("%+v, %v", lease, err)
	}
	put := TxnPut("lock", []byte("ann"))
	put.Lease = lease.ID
	txn := Txn{
		Compare: []Compare{CompareVersion("lock", 0)},
		Success: []TxnOperation{put, TxnPut("locks/1", []byte{0xff})},
		Failure: []TxnOperation{TxnGet("lock"), TxnDelete("locks/")},
	}
	txn.Failure[1].Prefix = true
	if result, err := client.Txn(ctx, txn); err != nil || !result.Succeeded || len(result.Results) != 2 {
		t.Fatalf("%+v, %v", result, err)
	}
	result, err := client.Txn(ctx, txn)
	if err != nil || result.Succeeded || string(result.Results[0].Entries[0].Value) != "ann" || result.Results[1].Deleted != 1 {
		t.Fatalf("%+v, %v", result, err)
	}
	if leases, err := client.Leases(ctx); err != nil || len(leases) != 1 || leases[0] != lease.ID {
		t.Fatal(leases, err)
	}
	if kept, err := client.KeepAlive(ctx, lease.ID); err != nil || kept != lease {
		t.Fatalf("%+v, %v", kept, err)
	}
	eventually(t, "the entry ends with its lease", func() bool {
		entry, err := client.GetConsistent(ctx, "lock", nil)
		return err == nil && entry == nil
	})
	if err := client.RevokeLease(ctx, lease.ID); CodeOf(err) != CodeUnknownLease {
		t.Fatal(err)
	}
}

func TestAWatchOfConsistentEntriesHasNoGapAndNoRepetitionWhenItsNodeDies(t *testing.T) {
	nodes, client := startLed(t, "ann", "bo", "cy")
	ctx, stop := context.WithCancel(soon(t))
	defer stop()
	changes := client.Follow(ctx, WatchFilter{ConsistentPrefix: "n/"}, nil)
	if begun := <-changes; begun.Kind != Progress || begun.Revision == 0 {
		t.Fatalf("%+v", begun)
	}
	for number := 0; number < 60; number++ {
		if number == 30 {
			answers := client.Address()
			for _, one := range nodes {
				if "http://"+one.client == answers {
					one.kill()
				}
			}
		}
		value := strconv.Itoa(number)
		if _, err := client.PutConsistent(ctx, "n/1", []byte(value), nil); err != nil {
			t.Fatal(number, err)
		}
		told := <-changes
		if told.Kind != ConsistentChanged || told.Change != Put || string(told.Consistent.Value) != value {
			t.Fatalf("%+v instead of %d", told, number)
		}
	}
	entry, err := client.GetConsistent(ctx, "n/1", nil)
	if err != nil || entry.Version != 60 {
		t.Fatalf("a write was done twice, or not at all: %+v, %v", entry, err)
	}
}

func TestAWriteThatIsSentAgainHasTheSameIDAndTheNextOneAnother(t *testing.T) {
	var mutex sync.Mutex
	var ids []string
	answer := func(status int, body string) *httptest.Server {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			mutex.Lock()
			defer mutex.Unlock()
			ids = append(ids, r.Header.Get("Dui-Request-Id"))
			w.WriteHeader(status)
			fmt.Fprint(w, body)
		}))
		t.Cleanup(server.Close)
		return server
	}
	lost := answer(504, `{"status":504,"code":"outcome_unknown","detail":"no"}`)
	good := answer(200, `{"key":"k","revision":7}`)
	client, err := New(lost.URL, good.URL)
	if err != nil {
		t.Fatal(err)
	}
	client.nodes.current.Store(0)
	for range []int{1, 2} {
		if _, err := client.PutConsistent(soon(t), "k", nil, nil); err != nil {
			t.Fatal(err)
		}
	}
	mutex.Lock()
	defer mutex.Unlock()
	if len(ids) != 3 || ids[0] != ids[1] || ids[2] == ids[1] || ids[0][:17] != ids[2][:17] {
		t.Fatal(ids)
	}
}

func TestAKeyThatIsNotTextNamesNoOtherKey(t *testing.T) {
	client, err := New("127.0.0.1:1")
	if err != nil {
		t.Fatal(err)
	}
	txn := Txn{Success: []TxnOperation{TxnPut("a\xff", nil)}}
	if _, err := client.Txn(soon(t), txn); CodeOf(err) != CodeBadKey {
		t.Fatal(err)
	}
	operations := []Operation{DeleteOperation("a\xff")}
	if _, err := client.Batch(soon(t), operations, nil); CodeOf(err) != CodeBadKey {
		t.Fatal(err)
	}
}

func TestAWriteThatMayBeDoneIsNotReportedAsUndone(t *testing.T) {
	var addresses []string
	for _, code := range []Code{CodeOutcomeUnknown, CodeNoLeader} {
		body := fmt.Sprintf(`{"status":503,"code":"%s","detail":"no"}`, code)
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(503)
			fmt.Fprint(w, body)
		}))
		t.Cleanup(server.Close)
		addresses = append(addresses, server.URL)
	}
	client, err := New(addresses...)
	if err != nil {
		t.Fatal(err)
	}
	client.nodes.current.Store(0)
	if _, err := client.PutConsistent(soon(t), "k", nil, nil); CodeOf(err) != CodeOutcomeUnknown {
		t.Fatal(err)
	}
}

func TestAWatchLeavesANodeThatHasLostItsMajority(t *testing.T) {
	nodes, _ := startLed(t, "ann", "bo", "cy")
	others, _ := startLed(t, "di")
	client, err := New(nodes[0].client, others[0].client)
	if err != nil {
		t.Fatal(err)
	}
	client.nodes.current.Store(0)
	changes := client.Follow(soon(t), WatchFilter{ConsistentPrefix: "n/"}, nil)
	if begun := <-changes; begun.Kind != Progress {
		t.Fatalf("%+v", begun)
	}
	for _, one := range nodes[1:] {
		if err := one.command.Process.Signal(syscall.SIGSTOP); err != nil {
			t.Fatal(err)
		}
	}
	// The other node has another history.
	if told := <-changes; told.Kind != Compacted {
		t.Fatalf("%+v", told)
	}
}
