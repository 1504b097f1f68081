package dui

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

var errWork = errors.New("the disk is full")

// leadLater calls Lead. Each term arrives on the first channel, and the result on the second.
func leadLater(ctx context.Context, client *Client, ttl time.Duration, work func(context.Context, *Leadership) error) (<-chan *Leadership, <-chan error) {
	terms, ended := make(chan *Leadership, 100), make(chan error, 1)
	go func() {
		ended <- client.Lead(ctx, "a", func(ctx context.Context, leadership *Leadership) error {
			terms <- leadership
			return work(ctx, leadership)
		}, &LeadOptions{TTL: ttl})
	}()
	return terms, ended
}

func untilAsked(ctx context.Context, _ *Leadership) error {
	<-ctx.Done()
	return ctx.Err()
}

func TestLeadStandsAgainAfterALossAndHandsOverAtItsEnd(t *testing.T) {
	_, client := startLed(t, "ann")
	client, warned := warnings(client)
	ctx, cancel := context.WithCancel(soon(t))
	defer cancel()
	terms, ended := leadLater(ctx, client, 0, untilAsked)
	first := receive(t, "a term", terms)
	prints(t, string(thisProcess()), string(must(client.Elections(ctx))[0].Holders[0].Value))
	must(0, client.RevokeLease(ctx, first.Lease))
	contains(t, receive(t, "a warning", warned), "is lost")
	prints(t, "true", receive(t, "another term", terms).Token > first.Token)

	others, closed := leadLater(soon(t), client, 0, untilAsked)
	var waiting []LockPlace
	eventually(t, "another one waits", func() bool { waiting = must(client.Elections(ctx))[0].Waiting; return len(waiting) == 1 })
	must(0, client.RevokeLease(ctx, waiting[0].Lease))
	contains(t, receive(t, "a warning", warned), "is disturbed, and goes on")
	cancel()
	prints(t, "<nil>", receive(t, "the end", ended))
	receive(t, "the successor", others)
	must(0, client.Close())
	prints(t, "true 0", errors.Is(receive(t, "the end", closed), ErrClosed), len(warned))
}

func TestLeadReportsFailedWorkAndResignsAfterAPanic(t *testing.T) {
	_, client := startLed(t, "ann")
	client, warned := warnings(client)
	runs := 0
	defer func() {
		prints(t, "boom 3 []", recover(), runs, must(client.Elections(soon(t))))
		contains(t, <-warned, `the leadership of "a" has failed`, errWork.Error())
		prints(t, "0", len(warned))
	}()
	_ = client.Lead(soon(t), "a", func(context.Context, *Leadership) error {
		switch runs++; runs {
		case 1:
			return errWork
		case 2:
			return nil
		}
		panic("boom")
	}, nil)
}

func TestDeafWorkIsReportedAndKeepsTheLeadershipOnlyWhileItIsRenewed(t *testing.T) {
	_, client := startLed(t, "ann")
	client, warned := warnings(client)
	ctx, cancel := context.WithCancel(soon(t))
	finish := make(chan struct{})
	terms, ended := leadLater(ctx, client, 3*time.Second, func(context.Context, *Leadership) error { <-finish; return errWork })
	leadership := receive(t, "a term", terms)
	guarded := &ConsistentOptions{Lock: leadership.Lock}
	cancel()
	receive(t, "the request to stop", leadership.Ending())
	contains(t, receive(t, "a warning", warned), `"a" ignores the request to stop`)
	must(client.PutConsistent(soon(t), "k", nil, guarded))
	must(0, client.RevokeLease(soon(t), leadership.Lease))
	_, err := client.PutConsistent(soon(t), "k", nil, guarded)
	contains(t, receive(t, "a warning", warned), "is lost")
	prints(t, "lock_lost 0", CodeOf(err), len(ended))
	close(finish)
	prints(t, "<nil> 0 0", receive(t, "the end", ended), len(terms), len(warned))
}

func TestLeadOutlastsAnOutageButNotARefusal(t *testing.T) {
	nodes, _ := startLed(t, "ann")
	var requests atomic.Int64
	client, warned := warnings(clientAt(t, front(t, nodes[0], func(w http.ResponseWriter, r *http.Request, node http.Handler) {
		if count := requests.Add(1); count <= 3 {
			refuse(w, 503, CodeNoLeader)
		} else if count == 5 {
			refuse(w, 507, CodeEntriesFull)
		} else if count == 4 {
			http.Error(w, "a proxy", http.StatusBadGateway)
		} else {
			node.ServeHTTP(w, r)
		}
	})))
	defer client.Close()
	terms, _ := leadLater(soon(t), client, 0, untilAsked)
	receive(t, "a term", terms)
	contains(t, <-warned, "no_leader")
	prints(t, "0", len(warned))
	prints(t, "bad_key", CodeOf(client.Lead(soon(t), strings.Repeat("a", 5_000), untilAsked, nil)))
}

// lastRun returns the state and the exit code of a job's latest run.
func lastRun(t *testing.T, client *Client, name string) string {
	var record struct{ Runs []map[string]any }
	must(0, json.Unmarshal(must(client.GetConsistent(soon(t), name+".runs", nil)).Value, &record))
	prints(t, hostname(), record.Runs[0]["host"])
	return fmt.Sprint(record.Runs[0]["state"], " ", record.Runs[0]["exit_code"])
}

func TestOnceRunsOnceInACooldownAndRecordsEachResult(t *testing.T) {
	_, client := startLed(t, "ann")
	client, warned := warnings(client)
	ctx := soon(t)
	fails := func(context.Context, *Lock) error { return errWork }
	ran, err := client.Once(ctx, "good", time.Hour, func(context.Context, *Lock) error {
		prints(t, "running <nil>", lastRun(t, client, "good"))
		return nil
	}, nil)
	prints(t, "true <nil> exited 0", ran, err, lastRun(t, client, "good"))
	ran, err = client.Once(ctx, "good", time.Hour, fails, nil)
	prints(t, "false <nil> exited 0", ran, err, lastRun(t, client, "good"))
	ran, err = client.Once(ctx, "good", -time.Hour, fails, nil)
	prints(t, "false bad_parameter", ran, CodeOf(err))
	ran, err = client.Once(ctx, "good", 0, fails, nil)
	prints(t, "true true exited 1", ran, err == errWork, lastRun(t, client, "good"))

	func() {
		defer func() { prints(t, "boom exited 1", recover(), lastRun(t, client, "panics")) }()
		_, _ = client.Once(ctx, "panics", time.Hour, func(context.Context, *Lock) error { panic("boom") }, nil)
	}()
	prints(t, "false", must(client.Once(ctx, "panics", time.Hour, fails, nil)))

	brief, cancel := context.WithCancel(ctx)
	ran, err = client.Once(brief, "cancelled", time.Hour, func(_ context.Context, lock *Lock) error {
		cancel()
		receive(t, "the request to stop", lock.Ending())
		return nil
	}, nil)
	prints(t, "true true exited 1", ran, errors.Is(err, context.Canceled), lastRun(t, client, "cancelled"))
	prints(t, "[] 0", must(client.Locks(ctx)), len(warned))

	ran, err = client.Once(ctx, "lost", time.Hour, func(ctx context.Context, lock *Lock) error {
		must(0, client.RevokeLease(soon(t), lock.Lease))
		receive(t, "the request to stop", ctx.Done())
		return nil
	}, nil)
	prints(t, "true lock_lost running <nil>", ran, CodeOf(err), lastRun(t, client, "lost"))
}

func TestOnceRepeatsItsRecordAndExplainsAnOldNode(t *testing.T) {
	nodes, direct := startLed(t, "ann")
	var ends atomic.Int64
	client, warned := warnings(clientAt(t, front(t, nodes[0], func(w http.ResponseWriter, r *http.Request, node http.Handler) {
		switch {
		case r.URL.Path == "/v1/jobs/old/begin":
			refuse(w, 404, CodeUnknownPath)
		case r.URL.Path == "/v1/jobs/full/end":
			refuse(w, 507, CodeEntriesFull)
		case r.URL.Path == "/v1/jobs/busy/end" && ends.Add(1) == 1:
			refuse(w, 503, CodeNoLeader)
		default:
			node.ServeHTTP(w, r)
		}
	})))
	succeeds := func(context.Context, *Lock) error { return nil }
	prints(t, "true exited 0 0", must(client.Once(soon(t), "busy", 0, succeeds, nil)), lastRun(t, direct, "busy"), len(warned))
	prints(t, "true", must(client.Once(soon(t), "full", 0, succeeds, nil)))
	contains(t, <-warned, `job "full" is not recorded`)
	_, err := client.Once(soon(t), "old", 0, succeeds, nil)
	contains(t, err.Error(), "upgrade")
}
