// Following: followers keep revisions whole, and say what is wrong.

package dui

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// expectList demands these updates as the next list, each as +KEY or -KEY.
func expectList(t *testing.T, lists <-chan []Update[ConsistentEntry], words string) {
	t.Helper()
	var told []string
	for _, update := range receive(t, "a list", lists) {
		told = append(told, map[ChangeKind]string{Put: "+", Deleted: "-"}[update.Change]+update.Item.Key)
	}
	prints(t, words, strings.Join(told, " "))
}

func TestAListHasAWholeRevisionOrAllDifferences(t *testing.T) {
	nodes, client := startLed(t, "ann")
	ctx := soon(t)
	lists := client.FollowRevisions(ctx, "db/", MayPass)
	expectList(t, lists, "")
	write(t, client, "+db/password +db/user +other")
	write(t, client, "+other")
	write(t, client, "-db/password +db/token")
	expectList(t, lists, "+db/password +db/user")
	expectList(t, lists, "-db/password +db/token")
	expectList(t, client.FollowRevisions(ctx, "db/", MayPass), "+db/token +db/user")

	nodes[0].kill()
	start(t, newCluster(), "bo", "--client-port", nodes[0].port())
	expectList(t, lists, "-db/token -db/user")
}

func TestARevisionStaysWholeIfItsStreamBreaksInTheMiddle(t *testing.T) {
	change := func(key, id string) string {
		return fmt.Sprintf("event: consistent_changed\nid: %s\ndata: {\"change\":\"put\",\"entry\":{\"key\":%q,\"revision\":2}}\n\n", id, key)
	}
	const progress = "event: progress\ndata: {\"revision\":1}\n\n"
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path != "/v1/watch":
			fmt.Fprint(w, `{"entries":[],"revision":1}`)
		case r.Header.Get("Last-Event-ID") == "":
			fmt.Fprint(w, progress, change("a", "n@2.10"))
		case r.Header.Get("Last-Event-ID") == "n@2.10":
			fmt.Fprint(w, progress, change("b", "n@3.0"))
		}
	}))
	defer node.Close()
	client := clientAt(t, node.URL)
	defer client.Close()
	lists := client.FollowRevisions(soon(t), "", nil)
	expectList(t, lists, "")
	expectList(t, lists, "+a +b")
}

func TestAFollowerWarnsOnceOfEachOutageAndOfAWrongToken(t *testing.T) {
	nodes, direct := startLed(t, "ann")
	var status, refused atomic.Int64
	client, warned := warnings(clientAt(t, front(t, nodes[0], func(w http.ResponseWriter, r *http.Request, node http.Handler) {
		if status := int(status.Load()); status != 0 {
			refused.Add(1)
			refuse(w, status, map[int]Code{401: CodeWrongToken, 503: CodeNoLeader}[status])
		} else {
			node.ServeHTTP(w, r)
		}
	})))
	defer client.Close()
	write(t, direct, "+a")
	status.Store(503)
	lists := client.FollowRevisions(soon(t), "a", nil)
	eventually(t, "it tries again", func() bool { return refused.Load() > 2 })
	prints(t, "1", len(warned))
	contains(t, <-warned, `"a" is behind`, "no_leader")
	status.Store(401)
	contains(t, receive(t, "a warning", warned), `"a" is refused`, "wrong_token")
	ctx := soon(t)
	for range client.Observe(ctx, "e", MayPass) {
	}
	prints(t, "<nil>", ctx.Err())
	status.Store(0)
	expectList(t, lists, "+a")
	prints(t, "0", len(warned))
	status.Store(503)
	nodes[0].kill()
	contains(t, receive(t, "a warning", warned), `"a" is behind`)
}

func TestWithoutAHookOnlyWarningsArePrinted(t *testing.T) {
	var printed bytes.Buffer
	log.SetOutput(&printed)
	client := clientAt(t, "127.0.0.1:1")
	client.log.debug(errors.New("no"), "a retry")
	client.log.warn(errors.New("why"), "lock %q is lost", "a\n")
	log.SetOutput(os.Stderr)
	contains(t, printed.String(), `dui: lock "a\n" is lost: why`)
	prints(t, "false", strings.Contains(printed.String(), "a retry"))
}

func TestTheErrorOfAnEndedContextBlamesNoNode(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { hang(r) }))
	defer node.Close()
	client := clientAt(t, node.URL)
	for _, call := range []func(context.Context) error{
		func(ctx context.Context) error { _, err := client.Self(ctx); return err },
		func(ctx context.Context) error { _, err := client.Lock(ctx, "a", nil); return err },
		func(ctx context.Context) error { _, err := client.Watch(ctx, WatchFilter{}, ""); return err },
		func(ctx context.Context) error { _, err := client.Hold(ctx, Registration{Name: "a"}); return err },
	} {
		err := call(cancelled())
		prints(t, "the context of the call was cancelled", err)
		prints(t, "true true false", kindOf(err) == Broken, errors.Is(err, context.Canceled), MayPass(err))
		brief, cancel := context.WithTimeout(context.Background(), 20*time.Millisecond)
		err = call(brief)
		cancel()
		prints(t, "the deadline of the call's context has passed", err)
		prints(t, "true true false", kindOf(err) == Timeout, errors.Is(err, context.DeadlineExceeded), MayPass(err))
	}
}
