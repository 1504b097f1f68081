package dui

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// oldNode is a node of a release that renews one lease for each request, and watches none.
func oldNode(serve http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/v1/leases:") || strings.HasSuffix(r.URL.Path, "/enter") {
			refuse(w, 404, CodeUnknownPath)
		} else {
			serve(w, r)
		}
	}
}

func refuse(w http.ResponseWriter, status int, code Code) {
	http.Error(w, fmt.Sprintf(`{"status":%d,"code":%q,"detail":%[2]q}`, status, code), status)
}

func TestClientsGetALockOneAfterTheOtherAndLateWritesAreRefused(t *testing.T) {
	_, client := startLed(t, "ann", "bo", "cy")
	ctx := soon(t)
	first, err := client.Lock(ctx, "a/b", &LockOptions{Who: "ann"})
	if err != nil {
		t.Fatal(err)
	}
	if tried, err := client.TryLock(ctx, "a/b", nil); tried != nil || err != nil {
		t.Fatal(tried, err)
	}
	brief, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
	defer cancel()
	if late, err := client.Lock(brief, "a/b", nil); late != nil || brief.Err() == nil {
		t.Fatal(late, err)
	}
	locks, err := client.Locks(ctx)
	if err != nil || len(locks) != 1 || string(locks[0].Holders[0].Value) != "ann" || locks[0].WaitingCount != 0 {
		t.Fatalf("%+v, %v", locks, err)
	}
	guarded := &ConsistentOptions{Lock: first}
	if _, err := client.PutConsistent(ctx, "result", []byte("1"), guarded); err != nil {
		t.Fatal(err)
	}
	// The effect is the same as if the client had been paused for longer than its lease
	// exists.
	if err := client.RevokeLease(ctx, first.Lease); err != nil {
		t.Fatal(err)
	}
	second, err := client.Lock(ctx, "a/b", nil)
	if err != nil || second.Token <= first.Token {
		t.Fatalf("%+v, %v", second, err)
	}
	if _, err := client.PutConsistent(ctx, "result", []byte("2"), guarded); CodeOf(err) != CodeLockLost {
		t.Fatal(err)
	}
	select {
	case <-first.Lost():
	case <-ctx.Done():
		t.Fatal("the client does not learn that it has lost the lock")
	}
	if err := first.Release(ctx); CodeOf(err) != CodeUnknownLease {
		t.Fatal(err)
	}
	if err := second.Release(ctx); err != nil {
		t.Fatal(err)
	}
}

func TestAllLearnWhatEachLeaderAnnounces(t *testing.T) {
	_, client := startLed(t, "ann")
	ctx, stop := context.WithCancel(soon(t))
	leaders := client.Observe(ctx, "db", nil)
	next := func(value string) {
		t.Helper()
		leader := <-leaders
		if leader == nil && value != "" || leader != nil && string(leader.Value) != value {
			t.Fatalf("%+v instead of %q", leader, value)
		}
	}
	next("")
	leads, err := client.Campaign(ctx, "db", []byte("ann:1"), nil)
	if err != nil {
		t.Fatal(err)
	}
	next("ann:1")
	if err := leads.Proclaim(ctx, []byte("ann:2")); err != nil {
		t.Fatal(err)
	}
	next("ann:2")
	elections, err := client.Elections(ctx)
	if err != nil || len(elections) != 1 {
		t.Fatalf("%+v, %v", elections, err)
	}
	if err := leads.Resign(ctx); err != nil {
		t.Fatal(err)
	}
	next("")
	stop()
	if _, more := <-leaders; more {
		t.Fatal("it goes on")
	}
}

func TestAClientKeepsItsLockIfTheLeaseHasOutlivedTheSilenceOfAllNodes(t *testing.T) {
	const ttl = time.Second
	var answered atomic.Bool
	renewed := make(chan struct{}, 100)
	server := httptest.NewServer(oldNode(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case strings.HasSuffix(r.URL.Path, "/acquire"):
			// After this time, the client can no longer know whether its lease exists.
			time.Sleep(2 * ttl)
			answered.Store(true)
			fmt.Fprint(w, `{"name":"a","key":"a/1","token":7}`)
		case r.Method == http.MethodPut && !answered.Load():
			w.WriteHeader(503)
			fmt.Fprint(w, `{"status":503,"code":"not_ready","detail":"no"}`)
		case r.Method == http.MethodPut:
			renewed <- struct{}{}
			fallthrough
		default:
			fmt.Fprintf(w, `{"id":"1","ttl_ms":%d}`, ttl.Milliseconds())
		}
	}))
	defer server.Close()
	client, err := New(server.URL)
	if err != nil {
		t.Fatal(err)
	}
	lock, err := client.Lock(soon(t), "a", nil)
	if err != nil {
		t.Fatal(err)
	}
	for range []int{1, 2} {
		select {
		case <-renewed:
		case <-lock.Lost():
			t.Fatal("the client no longer renews its lease")
		}
	}
	if err := lock.Release(soon(t)); err != nil {
		t.Fatal(err)
	}
}

func TestARenewalCountsAlthoughTheNextOneWasSentBeforeItsAnswer(t *testing.T) {
	renewals := make(chan chan struct{}, 100)
	node := httptest.NewServer(oldNode(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut {
			answer := make(chan struct{})
			renewals <- answer
			select {
			case <-answer:
			case <-r.Context().Done():
			}
		}
		fmt.Fprint(w, `{"id":"1","ttl_ms":4000}`)
	}))
	defer node.Close()
	client, _ := New(node.URL)
	lease, err := client.KeepLease(soon(t), 4*time.Second)
	if err != nil {
		t.Fatal(err)
	}
	defer lease.Release(soon(t))
	// These take longer than the time to live.
	for slow, count := <-renewals, 0; count < 6; count++ {
		select {
		case next := <-renewals:
			close(slow)
			slow = next
		case <-lease.Lost():
			t.Fatal("the lease is lost")
		}
	}
}

func TestAReleaseWorksWithACancelledContextAndTwice(t *testing.T) {
	_, client := startLed(t, "ann")
	lock := must(client.Lock(soon(t), "a", long))
	prints(t, "<nil> <nil> []", lock.Release(cancelled()), lock.Release(soon(t)), must(client.Leases(soon(t))))
	prints(t, "true false true", isClosed(lock.Ending()), isClosed(lock.Lost()), lock.Err() == ErrReleased)
}

func TestASecondReleaseRepeatsAFailedOneAndWaitsForOneUnderWay(t *testing.T) {
	nodes, direct := startLed(t, "ann")
	var tries atomic.Int64
	arrived, pass := make(chan struct{}), make(chan struct{})
	client, _ := warnings(clientAt(t, front(t, nodes[0], func(w http.ResponseWriter, r *http.Request, node http.Handler) {
		if r.Method == http.MethodDelete {
			if tries.Add(1) == 1 {
				refuse(w, 403, CodeRoleTooLow)
				return
			}
			close(arrived)
			<-pass
		}
		node.ServeHTTP(w, r)
	})))
	lock := must(client.Lock(soon(t), "a", long))
	prints(t, "role_too_low", CodeOf(lock.Release(soon(t))))
	go lock.Release(soon(t))
	receive(t, "the second revocation", arrived)
	brief, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond)
	defer cancel()
	prints(t, "true", kindOf(lock.Release(brief)) == Timeout)
	close(pass)
	prints(t, "<nil> []", lock.Release(soon(t)), must(direct.Leases(soon(t))))
}

func TestAReleaseIsRepeatedAndALostAnswerIsNoFailure(t *testing.T) {
	nodes, direct := startLed(t, "ann")
	var tries atomic.Int64
	client := clientAt(t, front(t, nodes[0], func(w http.ResponseWriter, r *http.Request, node http.Handler) {
		if r.Method == http.MethodDelete {
			switch tries.Add(1) {
			case 1:
				refuse(w, 429, CodeTooManyRequests)
				return
			case 2:
				node.ServeHTTP(httptest.NewRecorder(), r)
				panic(http.ErrAbortHandler)
			}
		}
		node.ServeHTTP(w, r)
	}))
	lock := must(client.Lock(soon(t), "a", long))
	prints(t, "<nil> []", lock.Release(soon(t)), must(direct.Leases(soon(t))))
}

func TestAReleaseGoesOnAfterItsCallerHasReturned(t *testing.T) {
	nodes, direct := startLed(t, "ann")
	returned := make(chan struct{})
	client := clientAt(t, front(t, nodes[0], func(w http.ResponseWriter, r *http.Request, node http.Handler) {
		if r.Method == http.MethodDelete {
			<-returned
		}
		node.ServeHTTP(w, r)
	}))
	lock := must(client.Lock(soon(t), "a", long))
	waiting, stopWaiting := context.WithCancel(soon(t))
	wait := make(chan error)
	go func() {
		_, err := client.Lock(waiting, "a", long)
		wait <- err
	}()
	eventually(t, "it waits", func() bool { return must(direct.Locks(soon(t)))[0].WaitingCount == 1 })
	stopWaiting()
	cancellation := <-wait
	brief, cancel := context.WithTimeout(soon(t), 100*time.Millisecond)
	defer cancel()
	err := lock.Release(brief)
	close(returned)
	prints(t, "true true", errors.Is(cancellation, context.Canceled), errors.Is(err, context.DeadlineExceeded))
	eventually(t, "both leases are revoked", func() bool { return len(must(direct.Leases(soon(t)))) == 0 })
}

func TestAWaiterQueuesAgainAfterAnOutageButNotAfterARevocation(t *testing.T) {
	nodes, direct := startLed(t, "ann")
	defer direct.Close()
	var isCut atomic.Bool
	client := clientAt(t, front(t, nodes[0], func(w http.ResponseWriter, r *http.Request, node http.Handler) {
		if isCut.Load() {
			refuse(w, 503, CodeNoLeader)
		} else {
			node.ServeHTTP(w, r)
		}
	}))
	ctx := soon(t)
	must(direct.Lock(ctx, "a", long))
	wait := lockLater(t, client, direct, "a", &LockOptions{TTL: 2 * time.Second})
	isCut.Store(true)
	eventually(t, "its lease expires", func() bool { return must(direct.Locks(ctx))[0].WaitingCount == 0 })
	isCut.Store(false)
	eventually(t, "it waits again", func() bool { return len(wait) > 0 || must(direct.Locks(ctx))[0].WaitingCount == 1 })
	prints(t, "0", len(wait))
	must(0, direct.RevokeLease(ctx, must(direct.Locks(ctx))[0].Waiting[0].Lease))
	prints(t, "unknown_lease", CodeOf(<-wait))
}

func TestAWaiterWithOtherNodesAsksInShortRounds(t *testing.T) {
	nodes, direct := startLed(t, "ann")
	defer direct.Close()
	rounds := make(chan string, 100)
	address := front(t, nodes[0], func(w http.ResponseWriter, r *http.Request, node http.Handler) {
		if strings.HasSuffix(r.URL.Path, "/acquire") {
			rounds <- r.URL.Query().Get("wait")
		}
		node.ServeHTTP(w, r)
	})
	client := must(fromEnv(t, "DUI_ADDR="+address+","+nodes[0].client))
	defer client.Close()
	must(direct.Lock(soon(t), "a", long))
	lockLater(t, client, direct, "a", long)
	prints(t, "1000ms", <-rounds)
	prints(t, "3000ms", <-rounds)
}

func TestAWaiterNamesTheKeyThatBlocksIt(t *testing.T) {
	_, client := startLed(t, "ann")
	client, warned := warnings(client)
	defer client.Close()
	write(t, client, "+report/last")
	done := make(chan error)
	go func() {
		_, err := client.Lock(soon(t), "report", nil)
		done <- err
	}()
	contains(t, receive(t, "a warning", warned), `lock "report"`, "report/last")
	write(t, client, "-report/last")
	prints(t, "<nil> 0", <-done, len(warned))
}
