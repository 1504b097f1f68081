// Keeper: leases are renewed together, their holders get both signals, and Close ends them.

package dui

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// With this, no renewal comes within a test, and no lease expires.
var long = &LockOptions{TTL: time.Hour}

var short = &LockOptions{TTL: 3 * time.Second}

func TestTheWatchSaysThatAKeyIsDeleted(t *testing.T) {
	_, client := startLed(t, "ann")
	client, warned := warnings(client)
	defer client.Close()
	ctx := soon(t)
	stays := must(client.Lock(ctx, "stays", long))
	// The second lock needs a new stream.
	for _, name := range []string{"a", "b"} {
		lock := must(client.Lock(ctx, name, long))
		must(client.DeleteConsistent(ctx, lock.Key, nil))
		receive(t, "the loss", lock.Lost())
		prints(t, "true lock_lost <nil>", isClosed(lock.Ending()), CodeOf(lock.Err()), stays.Err())
		contains(t, <-warned, `lock "`+name+`" is lost`, "deleted")
	}
}

func TestWithoutAWatchARenewalSaysThatAKeyIsDeleted(t *testing.T) {
	nodes, direct := startLed(t, "ann")
	client := clientAt(t, front(t, nodes[0], func(w http.ResponseWriter, r *http.Request, node http.Handler) {
		if r.URL.Path == "/v1/leases:watch" {
			refuse(w, 503, CodeTooManyWatchers)
			return
		}
		node.ServeHTTP(w, r)
	}))
	lock := must(client.Lock(soon(t), "a", short))
	must(direct.DeleteConsistent(soon(t), lock.Key, nil))
	receive(t, "the loss", lock.Lost())
	prints(t, "lock_lost", CodeOf(lock.Err()))
}

func TestAHolderIsAskedToStopBeforeItLosesItsLock(t *testing.T) {
	nodes, client := startLed(t, "ann")
	client, warned := warnings(client)
	lock := must(client.Lock(soon(t), "a", long))
	nodes[0].kill()
	// For the keeper, a sleep of the machine looks like this.
	pass := func(span time.Duration) {
		client.life.mutex.Lock()
		defer client.life.mutex.Unlock()
		lock.kept.ends, lock.kept.due = lock.kept.ends.add(-span), lock.kept.due.add(-span)
	}
	pass(30 * time.Minute)
	eventually(t, "a renewal fails", func() bool {
		client.life.mutex.Lock()
		defer client.life.mutex.Unlock()
		return lock.kept.failure != nil
	})
	prints(t, "false", isClosed(lock.Ending()))
	pass(11 * time.Minute)
	contains(t, receive(t, "a warning", warned), `lock "a" is ending`, nodes[0].client)
	prints(t, "true false <nil>", isClosed(lock.Ending()), isClosed(lock.Lost()), lock.Err())
	pass(20 * time.Minute)
	prints(t, "true true", isClosed(lock.Lost()), MayPass(lock.Err()))
}

func TestALeaseWithASlowGrantIsRenewedAtOnce(t *testing.T) {
	nodes, _ := startLed(t, "ann")
	client := clientAt(t, front(t, nodes[0], func(w http.ResponseWriter, r *http.Request, node http.Handler) {
		if r.URL.Path == "/v1/leases" || r.URL.Path == "/v1/locks/a/enter" {
			// The request is under way for longer than the time to live.
			<-time.After(2100 * time.Millisecond)
		}
		node.ServeHTTP(w, r)
	}))
	defer client.Close()
	done := make(chan *Lock)
	go func() { done <- must(client.Lock(soon(t), "a", &LockOptions{TTL: 2 * time.Second})) }()
	lease := must(client.KeepLease(soon(t), 2*time.Second))
	lock := <-done
	prints(t, "false false", isClosed(lease.Lost()), isClosed(lock.Lost()))
}

func TestManyLocksShareFewRequestsAndFewWarnings(t *testing.T) {
	const count = 600
	nodes, _ := startLed(t, "ann")
	var open, renewed atomic.Int64
	var isGone atomic.Bool
	client, warned := warnings(clientAt(t, front(t, nodes[0], func(w http.ResponseWriter, r *http.Request, node http.Handler) {
		defer open.Add(-1)
		switch isFull := open.Add(1) > 128; {
		case isFull || isGone.Load():
			refuse(w, 503, CodeOverloaded)
		case r.Method == http.MethodPut || isRenewal(r) && r.ContentLength > 16<<10:
			t.Error("a renewal travels alone, or is too large:", r.ContentLength)
		default:
			node.ServeHTTP(w, r)
			if isRenewal(r) {
				renewed.Add(1)
			}
		}
	})))
	ctx, locks := soon(t), make(chan *Lock, count)
	for index := 0; index < count; index++ {
		go func(name string) {
			lock, err := client.Lock(ctx, name, &LockOptions{TTL: 4 * time.Second})
			if locks <- lock; err != nil {
				t.Error(err)
			}
		}(fmt.Sprint("lock-", index))
	}
	var held []*Lock
	for len(held) < count {
		held = append(held, <-locks)
	}
	if t.Failed() {
		return
	}
	before := renewed.Load()
	eventually(t, "they are renewed", func() bool { return renewed.Load() > before+3 })
	prints(t, "0", len(warned))
	isGone.Store(true)
	for _, lock := range held {
		receive(t, "the loss", lock.Lost())
	}
	if len(warned) > 2*warningsMax {
		t.Fatal(len(warned), "warnings")
	}
}

func TestAnOldNodeIsAskedOnceForTheNewRenewal(t *testing.T) {
	nodes, _ := startLed(t, "ann")
	var together, singly atomic.Int64
	client := clientAt(t, front(t, nodes[0], func(w http.ResponseWriter, r *http.Request, node http.Handler) {
		if r.URL.Path == "/v1/leases:renew" {
			together.Add(1)
		} else if isRenewal(r) {
			singly.Add(1)
		}
		oldNode(node.ServeHTTP)(w, r)
	}))
	client, warned := warnings(client)
	lock := must(client.Lock(soon(t), "a", short))
	eventually(t, "it is renewed twice", func() bool { return singly.Load() >= 2 })
	prints(t, "1 <nil> 0", together.Load(), lock.Err(), len(warned))
	must(0, client.RevokeLease(soon(t), lock.Lease))
	receive(t, "the loss", lock.Lost())
	prints(t, "unknown_lease", CodeOf(lock.Err()))
}

func TestAnOldNodeAtItsLimitStillRenews(t *testing.T) {
	nodes, _ := startLed(t, "ann")
	var singly atomic.Int64
	client := clientAt(t, front(t, nodes[0], func(w http.ResponseWriter, r *http.Request, node http.Handler) {
		if strings.HasPrefix(r.URL.Path, "/v1/leases:") {
			refuse(w, 429, CodeTooManyRequests)
			return
		}
		if isRenewal(r) {
			singly.Add(1)
		}
		node.ServeHTTP(w, r)
	}))
	lock := must(client.Lock(soon(t), "a", short))
	eventually(t, "it is renewed, or lost", func() bool { return singly.Load() >= 5 || lock.Err() != nil })
	prints(t, "<nil>", lock.Err())
}

func TestEachCopyRenewsWithItsOwnToken(t *testing.T) {
	renewed := make(chan string, 100)
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		token := strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")
		if isRenewal(r) {
			renewed <- token + string(must(io.ReadAll(r.Body)))
		}
		fmt.Fprintf(w, `{"id":%q,"ttl_ms":2000}`, token)
	}))
	defer node.Close()
	client := clientAt(t, node.URL)
	defer client.Close()
	must(client.WithToken("a").KeepLease(soon(t), time.Second))
	must(client.WithToken("b").KeepLease(soon(t), time.Second))
	for seen := map[byte]bool{}; len(seen) < 2; {
		text := receive(t, "a renewal", renewed)
		seen[text[0]] = true
		prints(t, fmt.Sprintf(`%c{"leases":[{"id":"%[1]c"}]}`, text[0]), text)
	}
}

// awaitNoGoroutine waits until the client runs nothing in the background.
func awaitNoGoroutine(t *testing.T, before map[string]bool, of string) {
	t.Helper()
	eventually(t, "no goroutine is left", func() bool {
		for id := range goroutines(of) {
			if !before[id] {
				return false
			}
		}
		return true
	})
}

// goroutines returns the ids of those whose stacks have this text.
func goroutines(text string) map[string]bool {
	stacks, ids := make([]byte, 8<<20), map[string]bool{}
	for _, stack := range strings.Split(string(stacks[:runtime.Stack(stacks, true)]), "\n\n") {
		if strings.Contains(stack, text) {
			ids[strings.Fields(stack)[1]] = true
		}
	}
	return ids
}

func TestNothingOutlivesTheLastLease(t *testing.T) {
	nodes, client := startLed(t, "ann")
	var renewing atomic.Int64
	client.renewing.Transport.(*http.Transport).DialContext = func(context.Context, string, string) (net.Conn, error) {
		renewing.Add(1)
		connection, err := net.Dial("tcp", nodes[0].client)
		return &countedConn{Conn: connection, open: &renewing}, err
	}
	before := goroutines("clients/go.")
	lock := must(client.Lock(soon(t), "a", short))
	eventually(t, "it is renewed", func() bool { return renewing.Load() > 0 })
	must(0, lock.Release(soon(t)))
	awaitNoGoroutine(t, before, "clients/go.")
	eventually(t, "the connection of renewals is closed", func() bool { return renewing.Load() == 0 })
	prints(t, "0 0", len(client.life.keepers), len(client.life.calls))
}

type countedConn struct {
	net.Conn
	open *atomic.Int64
	once sync.Once
}

func (c *countedConn) Close() error {
	c.once.Do(func() { c.open.Add(-1) })
	return c.Conn.Close()
}

func TestCloseEndsAllThatBelongsToAClientAndItsCopies(t *testing.T) {
	nodes, other := startLed(t, "ann")
	ctx := soon(t)
	awaitInstances(t, other, ServiceQuery{}, 0, Passing)
	// A copy with its own connections is not closed.
	before, client := goroutines(""), clientAt(t, nodes[0].client)
	other = client.WithTLSConfig(nil)
	client, warned := warnings(client)
	taken := must(other.Lock(ctx, "a", long))
	wait := lockLater(t, client, other, "a", long)
	lock, lease := must(client.WithToken("").Lock(ctx, "b", long)), must(client.WithTimeout(time.Minute).KeepLease(ctx, time.Hour))
	must(client.KeepInstance(ctx, Registration{Name: "web", Port: 80}))
	held := must(client.Hold(ctx, Registration{Name: "db", Port: 81}))
	watch := must(client.Watch(ctx, WatchFilter{}, ""))
	never := func(err error) bool { t.Error(err); return false }
	events, lists := client.Follow(ctx, WatchFilter{}, never), client.FollowRevisions(ctx, "", never)
	leaders, instances := client.Observe(ctx, "e", never), client.FollowServices(ctx, ServiceQuery{}, never)

	must(0, client.Close())
	prints(t, "true true", lock.Err() == ErrReleased, isClosed(lease.Lost()))
	prints(t, "["+taken.Lease+"] <nil>", must(other.Leases(ctx)), taken.Err())
	for range watch.C {
	}
	for range events {
	}
	for range lists {
	}
	for range leaders {
	}
	for range instances {
	}
	_, later := client.Self(ctx)
	_, laterLock := client.Lock(ctx, "c", nil)
	for _, err := range []error{<-wait, awaitEnd(t, held), watch.Err(), later, laterLock} {
		prints(t, "the client is closed true false", err, errors.Is(err, ErrClosed), MayPass(err))
	}
	awaitInstances(t, other, ServiceQuery{}, 0, Passing)
	prints(t, "<nil> <nil> <nil> 0 <nil>", client.Close(), lock.Release(ctx), other.Close(), len(warned), ctx.Err())
	awaitNoGoroutine(t, before, "")
}
