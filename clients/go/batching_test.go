package dui

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

const batchPath = "/v1/consistent:batch"

// crowd begins puts of keys of their own. Until release, the first ones are kept from the node, so
// the others must be batched, however the goroutines are scheduled.
type crowd struct {
	client  *Client
	release func()
}

func newCrowd(t *testing.T, node *node, serveBatch func(w http.ResponseWriter, r *http.Request, node http.Handler)) *crowd {
	released := make(chan struct{})
	var once sync.Once
	it := &crowd{release: func() { once.Do(func() { close(released) }) }}
	address := front(t, node, func(w http.ResponseWriter, r *http.Request, node http.Handler) {
		if r.URL.Path == batchPath {
			serveBatch(w, r, node)
			return
		}
		if r.Method == http.MethodPut {
			<-released
		}
		node.ServeHTTP(w, r)
	})
	t.Cleanup(it.release)
	// With two addresses, the client repeats a call.
	it.client = must(New(address, address)).WithTimeout(time.Minute)
	return it
}

func (c *crowd) put(contextOf func(number int) context.Context, count int) []chan error {
	var results []chan error
	for number := 0; number < count; number++ {
		result, ctx, key := make(chan error, 1), contextOf(number), fmt.Sprint("key/", number)
		options := &ConsistentOptions{IfAbsent: true}
		if number%7 == 6 {
			options.Lease = "00000000000000aa"
		}
		go func() {
			written, err := c.client.PutConsistent(ctx, key, []byte(key+"\xff\n"), options)
			if err == nil && written.Key != key {
				err = fmt.Errorf("%s got the answer of %s", key, written.Key)
			}
			result <- err
		}()
		results = append(results, result)
	}
	return results
}

func TestCallsTravelTogetherAndEachIsDoneOnce(t *testing.T) {
	for name, serveFirst := range map[string]func(http.ResponseWriter, *http.Request, http.Handler){
		"answered": func(w http.ResponseWriter, r *http.Request, node http.Handler) { node.ServeHTTP(w, r) },
		"unknown to the node": func(w http.ResponseWriter, r *http.Request, node http.Handler) {
			r.URL.Path += "-of-the-future"
			node.ServeHTTP(w, r)
		},
		"cut off within a line": func(w http.ResponseWriter, r *http.Request, node http.Handler) {
			whole := httptest.NewRecorder()
			node.ServeHTTP(whole, r)
			_, _ = w.Write(whole.Body.Bytes()[:whole.Body.Len()-5])
		},
	} {
		serveFirst := serveFirst
		t.Run(name, func(t *testing.T) {
			nodes, direct := startLed(t, "ann")
			var batches atomic.Int64
			it := newCrowd(t, nodes[0], func(w http.ResponseWriter, r *http.Request, node http.Handler) {
				if batches.Add(1) == 1 {
					serveFirst(w, r, node)
				} else {
					node.ServeHTTP(w, r)
				}
			})
			ctx := soon(t)
			results := it.put(func(int) context.Context { return ctx }, 100)
			eventually(t, "a batch arrives", func() bool { return batches.Load() > 0 })
			it.release()
			for number, result := range results {
				err, key := receive(t, "a result", result), fmt.Sprint("key/", number)
				if entry := must(direct.GetConsistent(ctx, key, nil)); number%7 == 6 {
					prints(t, "unknown_lease true", CodeOf(err), entry == nil)
				} else if err != nil || entry == nil || entry.Version != 1 || string(entry.Value) != key+"\xff\n" {
					t.Fatal(key, err, entry)
				}
			}
		})
	}
}

func TestACancelledCallEndsNoOtherOfItsBatch(t *testing.T) {
	nodes, _ := startLed(t, "ann")
	var batches atomic.Int64
	passing := make(chan struct{})
	it := newCrowd(t, nodes[0], func(w http.ResponseWriter, r *http.Request, node http.Handler) {
		batches.Add(1)
		<-passing
		node.ServeHTTP(w, r)
	})
	ctx := soon(t)
	short, cancel := context.WithCancel(ctx)
	results := it.put(func(number int) context.Context { return [...]context.Context{short, ctx}[number%2] }, 100)
	eventually(t, "a batch arrives", func() bool { return batches.Load() > 0 })
	cancel()
	for number := 0; number < len(results); number += 2 {
		contains(t, fmt.Sprint(<-results[number]), "cancelled")
	}
	close(passing)
	it.release()
	for number := 1; number < len(results); number += 2 {
		if err := receive(t, "a result", results[number]); (err != nil) != (number%7 == 6) {
			t.Fatal(number, err)
		}
	}
}

func TestASmallCallNoticesThatItsIdleConnectionWasClosed(t *testing.T) {
	nodes, client := startLed(t, "ann")
	must(client.PutConsistent(soon(t), "a", nil, nil))
	nodes[0].kill()
	if _, err := client.PutConsistent(soon(t), "a", nil, nil); kindOf(err) != Unreachable {
		t.Fatal(err)
	}
}

func TestALockWhoseFirstAnswerIsNotHeardIsGivenUp(t *testing.T) {
	for _, isLate := range []bool{false, true} {
		nodes, direct := startLed(t, "ann")
		ctx, cancel := context.WithCancel(soon(t))
		undone, entered := make(chan struct{}), make(chan struct{})
		isLate := isLate
		client := clientAt(t, front(t, nodes[0], func(w http.ResponseWriter, r *http.Request, node http.Handler) {
			if !strings.HasSuffix(r.URL.Path, "/enter") {
				node.ServeHTTP(w, r)
				return
			}
			defer close(entered)
			if isLate {
				cancel()
				<-undone
			}
			late := r.Clone(context.Background())
			late.Body, late.ContentLength = http.NoBody, 0
			node.ServeHTTP(httptest.NewRecorder(), late)
			cancel()
			hang(r)
		}))
		_, err := client.Lock(ctx, "a", &LockOptions{TTL: time.Hour})
		contains(t, fmt.Sprint(err), "cancelled")
		prints(t, "<nil>", client.Close())
		close(undone)
		receive(t, "the first request has reached the node", entered)
		prints(t, "[] []", must(direct.Locks(soon(t))), must(direct.Leases(soon(t))))
	}
}

func TestAnOlderNodeAtItsLimitIsNotAskedAgainForTheRouteThatItLacks(t *testing.T) {
	nodes, _ := startLed(t, "ann")
	var entries, grants atomic.Int64
	client := clientAt(t, front(t, nodes[0], func(w http.ResponseWriter, r *http.Request, node http.Handler) {
		switch {
		case strings.HasSuffix(r.URL.Path, "/enter"):
			entries.Add(1)
			refuse(w, 404, CodeUnknownPath)
		case r.URL.Path == "/v1/leases" && grants.Add(1) == 1:
			refuse(w, 429, CodeTooManyRequests)
		default:
			node.ServeHTTP(w, r)
		}
	}))
	must(0, must(client.Lock(soon(t), "a", nil)).Release(soon(t)))
	prints(t, "1", entries.Load())
}

func TestALockWhoseAnswerIsLostIsFoundThroughAnOlderNode(t *testing.T) {
	nodes, _ := startLed(t, "ann")
	var entries atomic.Int64
	address := front(t, nodes[0], func(w http.ResponseWriter, r *http.Request, node http.Handler) {
		if !strings.HasSuffix(r.URL.Path, "/enter") {
			node.ServeHTTP(w, r)
		} else if entries.Add(1) > 1 {
			refuse(w, 404, CodeUnknownPath)
		} else {
			node.ServeHTTP(httptest.NewRecorder(), r)
			panic(http.ErrAbortHandler)
		}
	})
	client := must(New(address, address))
	defer client.Close()
	lock := must(client.TryLock(soon(t), "a", &LockOptions{TTL: time.Hour}))
	prints(t, "true 1", lock != nil, len(must(client.Leases(soon(t)))))
}

func TestACallDoesNotWaitForOthersThatAreStuck(t *testing.T) {
	nodes, _ := startLed(t, "ann")
	var stuck atomic.Int64
	client := clientAt(t, front(t, nodes[0], func(w http.ResponseWriter, r *http.Request, node http.Handler) {
		body := must(io.ReadAll(r.Body))
		if count := strings.Count(r.URL.Path+string(body), "/stuck"); count > 0 {
			stuck.Add(int64(count))
			hang(r)
			return
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		node.ServeHTTP(w, r)
	})).WithTimeout(time.Hour)
	defer client.Close()
	ctx := soon(t)
	for number := 0; number < 40; number++ {
		go func() { _, _ = client.GetConsistent(ctx, "stuck", nil) }()
	}
	eventually(t, "all are under way", func() bool { return stuck.Load() == 40 })
	must(client.GetConsistent(ctx, "other", nil))
}
