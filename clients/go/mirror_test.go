package dui

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

func keysOf(snapshot Snapshot) (keys []string) {
	for _, entry := range snapshot.Entries() {
		keys = append(keys, entry.Key)
	}
	return keys
}

func TestAMirrorShowsWholeRevisionsWhateverItsCallbacksDo(t *testing.T) {
	_, client := startLed(t, "ann")
	client, warned := warnings(client)
	ctx, before := soon(t), goroutines("irror")
	write(t, client, "+k/a0 +k/b0 +other")
	loading, cancel := context.WithCancel(ctx)
	mirror := must(client.Mirror(loading, "k/"))
	cancel()
	first, seen, unblock := mirror.Snapshot(), make(chan Snapshot, 100), make(chan struct{})
	mirror.OnChange(func(Snapshot) { <-unblock })
	mirror.OnChange(func(snapshot Snapshot) {
		seen <- snapshot
		panic("boom")
	})
	states := map[uint64]string{}
	var last uint64
	for step := 1; step <= 30; step++ {
		last = write(t, client, fmt.Sprintf("-k/a%d +k/a%d -k/b%[1]d +k/b%[2]d", step-1, step))
		states[last] = fmt.Sprintf("[k/a%d k/b%[1]d]", step)
	}
	for earlier := first.Revision; earlier < last; {
		snapshot := receive(t, "a callback", seen)
		prints(t, states[snapshot.Revision]+" true", keysOf(snapshot), snapshot.Revision >= earlier)
		earlier = snapshot.Revision
	}
	contains(t, receive(t, "a warning", warned), "has panicked: boom", "mirror_test.go")
	entry, has := mirror.Get("k/a30")
	_, hasOther := mirror.Get("other")
	prints(t, "v true false [k/a0 k/b0] <nil>", string(entry.Value), has, hasOther, keysOf(first), mirror.Err())

	must(0, mirror.Close())
	close(unblock)
	prints(t, "the mirror is closed [k/a30 k/b30]", mirror.WaitFor(ctx, last+1), keysOf(mirror.Snapshot()))
	awaitNoGoroutine(t, before, "irror")
}

func TestAMirrorProvesItsAgeAndReachesARevisionOutsideItsPrefix(t *testing.T) {
	_, client := startLed(t, "ann")
	write(t, client, "+k/a")
	mirror := must(client.Mirror(soon(t), "k/"))
	written := clock()
	revision := write(t, client, "+other")
	must(0, mirror.WaitFor(soon(t), revision))
	prints(t, fmt.Sprint(revision, " [k/a]"), mirror.Snapshot().Revision, keysOf(mirror.Snapshot()))
	go mirror.WaitFor(soon(t), revision+1)
	eventually(t, "it is younger than the write", func() bool { return mirror.Age() < clock().sub(written)/2 })
	prints(t, "true", errors.Is(mirror.WaitFor(cancelled(), revision+1), context.Canceled))
	must(0, client.Close())
	prints(t, "true true", mirror.Err() == ErrClosed, errors.Is(mirror.WaitFor(soon(t), revision+1), ErrClosed))
}

// heldBack passes a response on only while the test does not hold the turn.
type heldBack struct {
	http.ResponseWriter
	turn turns
}

func (h heldBack) Write(data []byte) (int, error) {
	h.turn <- struct{}{}
	defer h.turn.giveBack()
	return h.ResponseWriter.Write(data)
}

func (h heldBack) Flush() { h.ResponseWriter.(http.Flusher).Flush() }

func TestAMirrorWithAStuckWatchAgesAndNeverGoesBack(t *testing.T) {
	nodes, direct := startLed(t, "ann")
	turn := make(turns, 1)
	var probes atomic.Int64
	client := clientAt(t, front(t, nodes[0], func(w http.ResponseWriter, r *http.Request, node http.Handler) {
		if r.URL.Path == "/v1/watch" {
			w = heldBack{w, turn}
		} else if strings.HasSuffix(r.URL.Path, ":count") {
			probes.Add(1)
		}
		node.ServeHTTP(w, r)
	}))
	defer client.Close()
	write(t, direct, "+k/a")
	mirror, seen := must(client.Mirror(soon(t), "k/")), make(chan Snapshot, 10)
	mirror.OnChange(func(snapshot Snapshot) { seen <- snapshot })
	turn <- struct{}{}
	revision := write(t, direct, "+k/b")
	written, earlier := clock(), probes.Load()
	go mirror.WaitFor(soon(t), revision)
	eventually(t, "a probe is answered", func() bool { return probes.Load() >= earlier+3 })
	prints(t, "true true", clock().sub(written) <= mirror.Age(), mirror.Snapshot().Revision < revision)

	// The store is as the mirror has it again, so a probe takes the mirror past both changes.
	must(0, mirror.WaitFor(soon(t), write(t, direct, "-k/b")))
	turn.giveBack()
	write(t, direct, "+k/c")
	prints(t, "[k/a k/c] 0", keysOf(receive(t, "a callback", seen)), len(seen))
}

func TestAMirrorKeepsItsStateInAnOutageAndFollowsANewCluster(t *testing.T) {
	nodes, client := startLed(t, "ann")
	client, warned := warnings(client)
	defer client.Close()
	write(t, client, "+k/a")
	revision := write(t, client, "+k/b")
	must(client.Register(soon(t), Registration{Name: "web", Port: 80}))
	awaitInstances(t, client, ServiceQuery{}, 1, Passing)
	mirror, webs := must(client.Mirror(soon(t), "k/")), must(client.MirrorService(soon(t), "web", ""))
	nodes[0].kill()
	eventually(t, "both say why", func() bool { return mirror.Err() != nil && webs.Err() != nil })
	prints(t, "[k/a k/b] 80", keysOf(mirror.Snapshot()), webs.Pick().Port)
	_, err := client.Mirror(soon(t), "k/")
	_, another := client.MirrorService(soon(t), "web", "")
	prints(t, "true true", kindOf(err) == Unreachable, kindOf(another) == Unreachable)
	contains(t, receive(t, "a warning", warned)+receive(t, "a warning", warned), `prefix "k/" keeps`, `service "web" keeps`)
	prints(t, "0", len(warned))

	start(t, newCluster(), "ann", "--client-port", nodes[0].port())
	eventually(t, "both follow again", func() bool { return mirror.Err() == nil && webs.Err() == nil && webs.Pick() == nil })
	eventually(t, "it has the new state", func() bool { return len(mirror.Snapshot().Entries()) == 0 })
	prints(t, "true", mirror.Snapshot().Revision < revision)
}

func TestAMirrorKeepsItsLastWholeStateAtItsLimit(t *testing.T) {
	_, client := startLed(t, "ann")
	client, warned := warnings(client)
	defer client.Close()
	write(t, client, "+a +b")
	for _, limits := range []mirrorLimits{{entries: 1, bytes: 100}, {entries: 100, bytes: 3}} {
		_, err := client.mirror(soon(t), "", limits)
		prints(t, "true", errors.Is(err, errMirrorFull))
	}
	mirror := must(client.mirror(soon(t), "", mirrorLimits{entries: 3, bytes: 6}))
	must(0, mirror.WaitFor(soon(t), write(t, client, "+c +d -a")))
	write(t, client, "+e +f -b")
	contains(t, receive(t, "a warning", warned), "too large for a mirror")
	prints(t, "true [b c d]", errors.Is(mirror.Err(), errMirrorFull), keysOf(mirror.Snapshot()))
	must(0, mirror.WaitFor(soon(t), write(t, client, "-c")))
	eventually(t, "the error is over", func() bool { return mirror.Err() == nil })
	prints(t, "[d e f] 0", keysOf(mirror.Snapshot()), len(warned))
}

func TestAMirrorFollowsAnOldNodeWithoutProbes(t *testing.T) {
	nodes, direct := startLed(t, "ann")
	var probes atomic.Int64
	client := clientAt(t, front(t, nodes[0], func(w http.ResponseWriter, r *http.Request, node http.Handler) {
		if r.URL.Query().Has("newest") {
			probes.Add(1)
			refuse(w, 400, CodeBadParameter)
		} else {
			node.ServeHTTP(w, r)
		}
	}))
	defer client.Close()
	mirror := must(client.Mirror(soon(t), "k/"))
	loaded := clock()
	go mirror.WaitFor(soon(t), 1_000)
	eventually(t, "a probe is refused", func() bool { return probes.Load() >= 2 })
	must(0, mirror.WaitFor(soon(t), write(t, direct, "+k/a")))
	prints(t, "<nil> true", mirror.Err(), clock().sub(loaded) <= mirror.Age())
}

func TestAServiceMirrorPicksHealthyInstancesByWeight(t *testing.T) {
	_, client := startLed(t, "ann")
	defer client.Close()
	ctx := soon(t)
	_, err := client.MirrorService(ctx, "", "")
	webs, sizes := must(client.MirrorService(ctx, "web", "blue")), make(chan int, 10)
	prints(t, "bad_service <nil>", CodeOf(err), webs.Pick())
	webs.OnChange(func(instances []Instance) { sizes <- len(instances) })
	add := func(port, weight uint16, size int) {
		must(client.Register(ctx, Registration{Name: "web", Port: port, Weight: &weight, Tags: []string{"blue"}}))
		prints(t, fmt.Sprint(size), receive(t, "a callback", sizes))
	}
	must(client.Register(ctx, Registration{Name: "web", Port: 79}))
	add(80, 0, 1)
	prints(t, "80", webs.Pick().Port)
	add(81, 1, 2)
	add(82, 9, 3)
	picks := map[uint16]int{}
	for range [10_000]struct{}{} {
		picks[webs.Pick().Port]++
	}
	// The standard deviation is 30.
	prints(t, "0 true", picks[80], picks[81] > 700 && picks[81] < 1_300)
	must(client.BeginMaintenance(ctx, "web-82", ""))
	prints(t, "2 81 true", receive(t, "a callback", sizes), webs.Pick().Port, webs.Age() < time.Minute)
}
