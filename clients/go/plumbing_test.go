// Plumbing: the client reads the environment, follows state, and keeps leases and instances.

package dui

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

func must[T any](answer T, err error) T {
	if err != nil {
		panic(err)
	}
	return answer
}

// expect demands these updates next, each as +NAME, -NAME or complete.
func expect[T any](t *testing.T, updates <-chan Update[T], words string) {
	t.Helper()
	for _, word := range strings.Fields(words) {
		update := <-updates
		told := map[ChangeKind]string{Put: "+", Deleted: "-"}[update.Change]
		switch item := any(update.Item).(type) {
		case ConsistentEntry:
			told += item.Key
		case Instance:
			told += item.ID
		}
		if update.Complete {
			told += "complete"
		}
		if told != word {
			t.Fatalf("%q instead of %q", told, word)
		}
	}
}

// write puts each +KEY and deletes each -KEY, in one revision, which it returns.
func write(t *testing.T, client *Client, words string) uint64 {
	t.Helper()
	var txn Txn
	for _, word := range strings.Fields(words) {
		operation := TxnDelete(word[1:])
		if word[0] == '+' {
			operation = TxnPut(word[1:], []byte("v"))
		}
		txn.Success = append(txn.Success, operation)
	}
	return must(client.Txn(soon(t), txn)).Revision
}

func newCluster() string { return fmt.Sprintf("go-%d-%d", os.Getpid(), time.Now().UnixNano()) }

func (n *node) port() string { return n.client[strings.LastIndex(n.client, ":")+1:] }

// fromEnv calls FromEnv with only these variables, each as NAME=VALUE.
func fromEnv(t *testing.T, set ...string) (*Client, error) {
	for _, name := range strings.Fields("ADDR CLIENT_PORT TOKEN TOKEN_FILE CA_FILE CLIENT_CERT CLIENT_KEY TIED_LEASES") {
		t.Setenv("DUI_"+name, "")
		// A node that starts later must not inherit it.
		defer os.Unsetenv("DUI_" + name)
	}
	for _, variable := range set {
		name, value, _ := strings.Cut(variable, "=")
		t.Setenv(name, value)
	}
	return FromEnv()
}

func TestAFollowerGetsTheDifferencesAfterACompactionARestoreAndInANewCluster(t *testing.T) {
	nodes, client := startLed(t, "ann")
	ctx, ann := soon(t), nodes[0]
	write(t, client, "+k0000")
	var puts []string
	for number := 1; number <= 1_000; number++ {
		if puts = append(puts, fmt.Sprintf("+k%04d", number)); number%100 == 0 {
			write(t, client, strings.Join(puts[number-100:], " "))
		}
	}
	follow := client.FollowConsistent(ctx, "k", MayPass)
	expect(t, follow, "+k0000")
	revision, count := uint64(0), 0
	err := client.ConsistentEntries(ctx, "k", nil, func(ConsistentEntry) error {
		if count++; count == 1 {
			revision = write(t, client, "-k0000 +ka +other")
		}
		return nil
	})
	if err != nil || count != 1_001 {
		t.Fatal(count, err)
	}
	must(0, client.Compact(ctx, revision))
	expect(t, follow, strings.Join(puts, " ")+" +ka -k0000 complete")

	backup := must(client.Backup(ctx))
	write(t, client, "+k0001 -ka +kb")
	expect(t, follow, "+k0001 -ka +kb")
	cluster := must(client.Self(ctx)).Cluster
	ann.kill()
	bo := start(t, cluster, "bo", "--client-port", ann.port(), "--expect", "3")
	must(clientAt(t, bo.client).Restore(ctx, backup))
	expect(t, follow, "+k0001 +ka -kb complete")

	follow = client.FollowConsistent(ctx, "ka", MayPass)
	expect(t, follow, "+ka complete")
	bo.kill()
	var last error
	for range client.FollowConsistent(ctx, "", func(err error) bool { last = err; return false }) {
	}
	if !errors.As(last, new(*Error)) || ctx.Err() != nil {
		t.Fatal("the caller has not ended the follower:", last)
	}
	start(t, newCluster(), "cy", "--client-port", ann.port())
	expect(t, follow, "-ka complete")
	write(t, client, "+ka")
	expect(t, follow, "+ka")
}

func TestFollowersGoOnAtAnotherNodeAndAKeptInstanceReturnsWithItsOwn(t *testing.T) {
	ctx, cluster := soon(t), newCluster()
	ann, bo := start(t, cluster, "ann"), start(t, cluster, "bo", "--role", "worker")
	atAnn, atBo := clientAt(t, ann.client), clientAt(t, bo.client)
	eventually(t, "a leader", func() bool { _, err := atBo.Leases(ctx); return err == nil })
	awaitInstances(t, atBo, ServiceQuery{}, 0, Passing)
	both := must(fromEnv(t, "DUI_ADDR="+bo.client+","+ann.client))
	keys := both.FollowConsistent(ctx, "", MayPass)
	webs := both.FollowServices(ctx, ServiceQuery{Name: "web", Healthy: true}, MayPass)
	expect(t, keys, "complete")
	expect(t, webs, "complete")
	kept := must(atBo.KeepInstance(ctx, Registration{Name: "db", Port: 81}))
	web := must(atAnn.KeepInstance(ctx, Registration{Name: "web", Port: 80}))
	expect(t, webs, "+web-80 complete")

	bo.kill()
	write(t, atAnn, "+a")
	write(t, atAnn, "-a")
	expect(t, keys, "+a -a")
	web.Close()
	expect(t, webs, "-web-80 complete")
	eventually(t, "an attempt fails", func() bool { return kept.Err() != nil })
	start(t, cluster, "bo", "--role", "worker", "--client-port", bo.port())
	eventually(t, "the error is over", func() bool { return kept.Err() == nil })
	// A node refuses this unless it has the instance.
	must(atBo.EndMaintenance(ctx, "db-81"))
}

func TestAFollowerLeavesASilentNode(t *testing.T) {
	ctx, cluster := soon(t), newCluster()
	ann, bo := start(t, cluster, "ann"), start(t, cluster, "bo", "--role", "worker")
	atBo := clientAt(t, bo.client)
	eventually(t, "a leader", func() bool { _, err := atBo.Leases(ctx); return err == nil })
	ctx, cancel := context.WithTimeout(ctx, silenceMax-time.Second)
	defer cancel()
	keys := must(fromEnv(t, "DUI_ADDR="+bo.client+","+ann.client)).FollowConsistent(ctx, "", MayPass)
	expect(t, keys, "complete")
	must(0, bo.command.Process.Signal(syscall.SIGSTOP))
	write(t, clientAt(t, ann.client), "+a")
	expect(t, keys, "+a")
}

func TestAKeptLeaseOutlivesAPlainOneAndNoticesItsEnd(t *testing.T) {
	_, client := startLed(t, "ann")
	ctx, ttl := soon(t), 3*time.Second
	follow := client.FollowConsistent(ctx, "", nil)
	expect(t, follow, "complete")
	kept, revoked := must(client.KeepLease(ctx, ttl)), must(client.KeepLease(ctx, ttl))
	must(0, client.RevokeLease(ctx, revoked.ID))
	must(client.PutConsistent(ctx, "kept", nil, &ConsistentOptions{Lease: kept.ID}))
	must(client.PutConsistent(ctx, "plain", nil, &ConsistentOptions{Lease: must(client.GrantLease(ctx, ttl)).ID}))
	expect(t, follow, "+kept +plain -plain")
	must(0, kept.Release(ctx))
	expect(t, follow, "-kept")
	select {
	case <-revoked.Lost():
	case <-ctx.Done():
	}
	if err := revoked.Release(ctx); CodeOf(err) != CodeUnknownLease {
		t.Fatal(err)
	}
}

func TestAddressesAreCompletedAndTriedInTheirOrder(t *testing.T) {
	for _, it := range []struct{ addresses, port, first string }{
		{"", "", "http://127.0.0.1:7777"},
		{" , ", "9", "http://127.0.0.1:9"},
		{"https://a.example/, b:1,", "x", "https://a.example:7777"},
		{"fd00::7,http://[::1],c", "9", "http://[fd00::7]:9"},
	} {
		if first := must(fromEnv(t, "DUI_ADDR="+it.addresses, "DUI_CLIENT_PORT="+it.port)).Address(); first != it.first {
			t.Errorf("%+v: %s", it, first)
		}
	}
}

func TestTheTokenIsFoundInAFileUnlessAVariableHasIt(t *testing.T) {
	text, file := "# ours\r\nread:ann:00\r\n secret # new\r\n", filepath.Join(t.TempDir(), "token")
	for _, it := range []struct{ saved, token, sent string }{
		{"\ufeff" + text, "", "secret"},
		{"\xff\xfe" + strings.ReplaceAll(text, "", "\x00")[1:], "", "secret"},
		{text, "other", "other"},
		{"read:ann:00\n", "", ""},
	} {
		must(0, os.WriteFile(file, []byte(it.saved), 0o600))
		if sent := must(fromEnv(t, "DUI_TOKEN="+it.token, "DUI_TOKEN_FILE="+file)).token; sent != it.sent {
			t.Errorf("%q: %q", it, sent)
		}
	}
}

func TestAnErrorNamesItsVariable(t *testing.T) {
	for _, variable := range []string{
		"DUI_ADDR=7778", "DUI_TOKEN=two words", "DUI_TOKEN_FILE=/nonexistent/token", "DUI_TOKEN_FILE=/dev/zero",
		"DUI_CA_FILE=/dev/null", "DUI_CLIENT_CERT=/dev/null",
	} {
		name, _, _ := strings.Cut(variable, "=")
		if _, err := fromEnv(t, variable); err == nil || !strings.HasPrefix(err.Error(), name) {
			t.Errorf("%s: %v", variable, err)
		}
	}
}

// prints demands that these values print as this text.
func prints(t *testing.T, text string, values ...any) {
	t.Helper()
	if told := strings.TrimSpace(fmt.Sprintln(values...)); told != text {
		t.Fatalf("%q instead of %q", told, text)
	}
}

func TestKeysAreBrowsedAndTheClusterIsMonitored(t *testing.T) {
	_, client := startLed(t, "ann")
	ctx := soon(t)
	lease := must(client.GrantLease(ctx, time.Minute))
	for _, key := range []string{"a/b/c", "a/d", "a/d", "e"} {
		must(client.Put(ctx, key, nil, nil))
		must(client.PutConsistent(ctx, key, nil, &ConsistentOptions{Lease: lease.ID}))
	}
	prints(t, "{[a/d] [a/b/] }", must(client.SharedKeys(ctx, KeyQuery{Prefix: "a/", Separator: "/"}, "")))
	prints(t, "[a/b/c]", must(client.ConsistentKeys(ctx, KeyQuery{Contains: "C"}, "")).Keys)
	cursor := must(client.ConsistentKeys(ctx, KeyQuery{Limit: 1}, "")).Cursor
	prints(t, "[a/d e]", must(client.ConsistentKeys(ctx, KeyQuery{}, cursor)).Keys)
	prints(t, "{2} {2}", must(client.CountShared(ctx, "a/")), must(client.CountConsistent(ctx, "a/", true)))
	newest := must(client.Versions(ctx, "a/d", 1, 0))
	older := must(client.Versions(ctx, "a/d", 0, newest.Versions[0].Revision))
	prints(t, "true 1 <nil>", newest.More, older.Versions[0].Version, must(client.Versions(ctx, "none", 0, 0)))
	change := must(client.History(ctx, "a/d", 1, "")).Versions[0]
	prints(t, "a/d 2 write", change.Key, change.Version, change.Cause)
	prints(t, "[a/b/c a/d e]", must(client.Lease(ctx, lease.ID)).Keys)
	eventually(t, "the size is known", func() bool { return must(client.HealthReport(ctx)).Store != nil })
	eventually(t, "it is healthy", func() bool { return must(client.Verdict(ctx)) == "healthy" })
	eventually(t, "the leader is noted", func() bool { return len(must(client.Timeline(ctx)).Events) > 0 })
	prints(t, "ann", must(client.Lag(ctx)).Managers[0].Name)
	prints(t, "a/", must(client.Top(ctx)).Prefixes[0].Prefix)
	prints(t, client.Address(), must(client.Endpoints(ctx, "ann", "")).Endpoints[0].URL)
	prints(t, "{[]}", must(client.Endpoints(ctx, "", "worker")))
}

func TestTokensAndHostsOfAProtectedClusterComeAndGo(t *testing.T) {
	ctx, cluster, home := soon(t), newCluster(), t.TempDir()
	flags := []string{"--bind", "127.0.0.1", "--discovery", "none", "--data-dir"}
	ann := startBy(t, "init", cluster, "ann", append(flags, home)...)
	client := must(fromEnv(t, "DUI_ADDR=https://"+ann.client, "DUI_CA_FILE="+home+"/ca.pem", "DUI_TOKEN_FILE="+home+"/local.token"))
	eventually(t, "the first host is listed", func() bool { list, _ := client.Hosts(ctx); return len(list.Hosts) == 1 })
	prints(t, "true", must(client.Protection(ctx)).TLS)
	token := must(client.CreateToken(ctx, NewToken{"app", "read", []string{"a/"}, []string{"web"}, time.Minute}))
	prints(t, "true [a/] [web] 1m0s", token.Token != "", token.Prefixes, token.Services, token.ExpiresAt.Sub(token.CreatedAt).Round(time.Minute))
	prints(t, "app", must(client.Tokens(ctx)).Tokens[0].Name)
	prints(t, "0 0 {[]}", must(client.RevokeToken(ctx, "app")).StepsLeft, must(client.Rollout(ctx)).StepsLeft, must(client.Tokens(ctx)))
	invitation := must(client.Invite(ctx, NewInvitation{Uses: 2, TLSNames: []string{"bo.example"}}))
	isListed := strings.Contains(fmt.Sprint(must(client.Invitations(ctx))), invitation.ID)
	prints(t, "2 [bo.example] true", *invitation.Uses, invitation.TLSNames, isListed)
	startBy(t, "join", cluster, "bo", append(flags, t.TempDir(), invitation.Token)...)
	prints(t, "1", must(client.RevokeInvitation(ctx, invitation.ID)).Used)
	prints(t, invitation.ID, must(client.Expel(ctx, "bo")).Expelled[0].Invitation)
}

// startProtected starts a cluster of "dui init". It returns an admin's client, and a function
// that makes a client with another token file.
func startProtected(t *testing.T) (*Client, func(file string) *Client) {
	home := t.TempDir()
	ann := startBy(t, "init", newCluster(), "ann", "--bind", "127.0.0.1", "--discovery", "none", "--data-dir", home)
	connect := func(file string) *Client {
		return must(fromEnv(t, "DUI_ADDR=https://"+ann.client, "DUI_CA_FILE="+home+"/ca.pem", "DUI_TOKEN_FILE="+file))
	}
	admin := connect(home + "/local.token")
	eventually(t, "the first host is listed", func() bool { list, _ := admin.Hosts(soon(t)); return len(list.Hosts) == 1 })
	return admin, connect
}

func TestARefusedRequestIsRepeatedOnceIfTheFileHasAnotherToken(t *testing.T) {
	sent := make(chan string, 10)
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		sent <- strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ") + string(must(io.ReadAll(r.Body)))
		http.Error(w, `{"status":401,"code":"wrong_token"}`, http.StatusUnauthorized)
	}))
	defer node.Close()
	sends := func(client *Client, want string) {
		t.Helper()
		_, err := client.Publish(soon(t), "e", []byte("!"))
		told := ""
		for len(sent) > 0 {
			told += <-sent
		}
		prints(t, "wrong_token "+want, CodeOf(err), told)
	}
	file := filepath.Join(t.TempDir(), "token")
	must(0, os.WriteFile(file, []byte("a"), 0o600))
	client := must(fromEnv(t, "DUI_ADDR="+node.URL, "DUI_TOKEN_FILE="+file))
	sends(client.WithToken("own"), "own!")
	sends(must(fromEnv(t, "DUI_ADDR="+node.URL, "DUI_TOKEN_FILE="+file, "DUI_TOKEN=own")), "own!")
	for _, it := range [][2]string{{"a", "a!"}, {"b", "a!b!"}, {"", "b!"}, {"two words", "b!"}} {
		must(0, os.WriteFile(file, []byte(it[0]), 0o600))
		sends(client.WithTimeout(time.Minute), it[1])
	}
	must(0, os.Remove(file))
	sends(client, "b!")
	must(0, syscall.Mkfifo(file, 0o600))
	sends(client, "b!")
}

func TestAWriteThatMayBeDoneIsNotRepeatedWithAnotherToken(t *testing.T) {
	file, sent := filepath.Join(t.TempDir(), "token"), ""
	must(0, os.WriteFile(file, []byte("a"), 0o600))
	client := must(fromEnv(t, "DUI_ADDR=127.0.0.1:1,127.0.0.1:2", "DUI_TOKEN_FILE="+file))
	must(0, os.WriteFile(file, []byte("b"), 0o600))
	client.http = &http.Client{Transport: transportFunc(func(r *http.Request) (*http.Response, error) {
		if sent += strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "); sent == "a" {
			return nil, io.ErrUnexpectedEOF
		}
		body := strings.NewReader(`{"status":401,"code":"wrong_token"}`)
		return &http.Response{StatusCode: http.StatusUnauthorized, Body: io.NopCloser(body)}, nil
	})}
	_, err := client.GrantLease(soon(t), time.Minute)
	prints(t, "aa true", sent, mayBeDone(err))
	_, err = client.GrantLease(soon(t), time.Minute)
	prints(t, "aaab false", sent, mayBeDone(err))
}

func TestOnlyTheStoreEndsTheDoubtAboutAWrite(t *testing.T) {
	for status, inDoubt := range map[int]bool{400: true, 503: true, 507: true, 404: false, 412: false} {
		tries := tries{unknown: &Problem{Status: 504, Code: CodeOutcomeUnknown}}
		if got := mayBeDone(tries.result(soon(t), &Problem{Status: status})); got != inDoubt {
			t.Errorf("in doubt after status %d: %v", status, got)
		}
	}
}

type transportFunc func(*http.Request) (*http.Response, error)

func (f transportFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

func TestAWaitWithAnotherTokenHasItsWholeTime(t *testing.T) {
	file := filepath.Join(t.TempDir(), "token")
	must(0, os.WriteFile(file, []byte("a"), 0o600))
	client := must(fromEnv(t, "DUI_TOKEN_FILE="+file))
	must(0, os.WriteFile(file, []byte("b"), 0o600))
	var ends []time.Time
	client.http.Transport = transportFunc(func(r *http.Request) (*http.Response, error) {
		end, _ := r.Context().Deadline()
		ends = append(ends, end)
		return &http.Response{StatusCode: 401, Body: io.NopCloser(strings.NewReader(`{"status":401,"code":"wrong_token"}`))}, nil
	})
	if _, err := client.NextQuery(soon(t), "q", time.Second); len(ends) != 2 || !ends[1].After(ends[0]) {
		t.Fatal(ends, err)
	}
}

func TestAllWorkGoesOnWithAnotherToken(t *testing.T) {
	admin, connect := startProtected(t)
	ctx, file := soon(t), filepath.Join(t.TempDir(), "token")
	save := func(name string) {
		must(0, os.WriteFile(file, []byte(must(admin.CreateToken(ctx, NewToken{Name: name, Role: "write"})).Token), 0o600))
	}
	save("old")
	eventually(t, "instances are known", func() bool { _, err := admin.Services(ctx, ServiceQuery{}); return err == nil })
	// Each has its own client, so each must notice the change itself.
	stop, done := func(error) bool { return false }, make(chan error, 2)
	waiter, answerer := connect(file), connect(file)
	go func() {
		query, err := answerer.NextQuery(ctx, "q", time.Minute)
		if err == nil {
			err = answerer.AnswerQuery(ctx, query.ID, nil)
		}
		done <- err
	}()
	held := must(connect(file).Lock(ctx, "l", &LockOptions{TTL: 4 * time.Second}))
	go func() {
		lock, err := waiter.Lock(ctx, "l", nil)
		if err == nil {
			err = lock.Release(ctx)
		}
		done <- err
	}()
	leads := must(connect(file).Campaign(ctx, "e", []byte("1"), nil))
	leaders := connect(file).Observe(ctx, "e", stop)
	<-leaders
	keys := connect(file).FollowConsistent(ctx, "k", stop)
	expect(t, keys, "complete")
	instances := connect(file).FollowServices(ctx, ServiceQuery{Name: "db"}, stop)
	expect(t, instances, "complete")
	defer must(connect(file).KeepInstance(ctx, Registration{Name: "web", Port: 1})).Close()
	eventually(t, "it waits", func() bool { return must(admin.Locks(ctx))[0].WaitingCount == 1 })

	save("new")
	must(admin.RevokeToken(ctx, "old"))
	write(t, admin, "+k")
	expect(t, keys, "+k")
	must(admin.Register(ctx, Registration{Name: "db", Port: 1}))
	expect(t, instances, "+db-1")
	must(0, leads.Proclaim(ctx, []byte("2")))
	prints(t, "2 <nil>", string((<-leaders).Value), leads.Resign(ctx))
	prints(t, "1 <nil>", len(must(admin.Query(ctx, "q", nil, nil)).Answers), <-done)
	before := must(admin.Lease(ctx, held.Lease)).RemainingMillis
	eventually(t, "the lock is renewed", func() bool {
		last := before
		before = must(admin.Lease(ctx, held.Lease)).RemainingMillis
		return before > last
	})
	eventually(t, "the instance is back", func() bool {
		return len(must(admin.Services(ctx, ServiceQuery{Name: "web"})).Instances) == 1
	})
	prints(t, "<nil> 0", held.Err(), len(done))
	prints(t, "<nil> <nil>", held.Release(ctx), <-done)
}

func TestATokenOnlyReadsSomeThingsAndTheClusterKeyChanges(t *testing.T) {
	admin, _ := startProtected(t)
	ctx, wanted := soon(t), NewToken{Name: "app", Role: "write", Prefixes: []string{"a/"}}
	_, err := admin.CreateTokenWith(ctx, wanted, TokenOptions{Certificate: "none"})
	prints(t, "true", strings.Contains(fmt.Sprint(err), "certificate: expected"))
	options := TokenOptions{ReadPrefixes: []string{"b/"}, ReadServices: []string{"*"}, QuotaBytes: 1 << 20}
	token := must(admin.CreateTokenWith(ctx, wanted, options))
	prints(t, "[b/] [*] 1048576", token.ReadPrefixes, token.ReadServices, token.QuotaBytes)
	rights := must(admin.WithToken(token.Token).Rights(ctx))
	prints(t, "[*] [] []", rights.ReadServices, rights.ReadShared, rights.WriteShared)
	prints(t, "true", must(admin.RotateKey(ctx)).StepsLeft > 0)
}

func TestABackupHasAnySizeButMustNotStallOrBreak(t *testing.T) {
	const size = answerBytesMax + 1
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v1/backup" {
			w.Write(make([]byte, size))
			return
		}
		w.(http.Flusher).Flush()
		if r.URL.Path == "/stalls" {
			<-r.Context().Done()
		}
		panic(http.ErrAbortHandler)
	}))
	defer node.Close()
	ctx, client := context.Background(), clientAt(t, node.URL)
	if got := len(must(client.Backup(ctx))); got != size {
		t.Fatal(got)
	}
	for path, pause := range map[string]time.Duration{"/stalls": time.Millisecond, "/breaks": time.Minute} {
		_, err := client.download(ctx, "", call{method: http.MethodGet, path: path, pauseMax: pause}, node.URL, time.Minute)
		var failed *Error
		if !errors.As(err, &failed) || (failed.Kind == Timeout) != (path == "/stalls") {
			t.Fatal(path, err)
		}
	}
}
