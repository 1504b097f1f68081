package dui

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// No test waits this long for anything.
var endless = &LockOptions{TTL: 10 * time.Minute}

func isTie(r *http.Request) bool { return strings.HasSuffix(r.URL.Path, "/tie") }

func TestAKilledLeaderIsReplacedLongBeforeItsLeaseWouldExpire(t *testing.T) {
	if os.Getenv("IS_HOLDER") != "" {
		t.Fatal(must(FromEnv()).Lead(soon(t), "a", func(ctx context.Context, leadership *Leadership) error {
			fmt.Println("tied:", leadership.IsTied())
			<-ctx.Done()
			return nil
		}, &LeadOptions{TTL: endless.TTL}))
	}
	kill := func(t *testing.T, client *Client) {
		holder := exec.Command(os.Args[0], "-test.run=^TestAKilledLeaderIsReplaced")
		holder.Env = append(os.Environ(), "IS_HOLDER=1")
		output := bufio.NewReader(must(holder.StdoutPipe()))
		must(0, holder.Start())
		defer holder.Wait()
		defer holder.Process.Kill()
		prints(t, "tied: true", must(output.ReadString('\n')))
		killed := time.Now()
		must(0, holder.Process.Kill())
		must(client.Campaign(soon(t), "a", []byte("next"), nil))
		t.Log("the successor leads after", time.Since(killed))
	}
	t.Run("through a worker", func(t *testing.T) {
		cluster := newCluster()
		ann, bo := start(t, cluster, "ann"), start(t, cluster, "bo", "--role", "worker")
		t.Setenv("DUI_ADDR", bo.client)
		client := clientAt(t, ann.client)
		defer client.Close()
		kill(t, client)
	})
	t.Run("with TLS and a token", func(t *testing.T) {
		home := t.TempDir()
		ann := startBy(t, "init", newCluster(), "ann", "--bind", "127.0.0.1", "--discovery", "none", "--data-dir", home)
		t.Setenv("DUI_ADDR", "https://"+ann.client)
		t.Setenv("DUI_CA_FILE", home+"/ca.pem")
		t.Setenv("DUI_TOKEN_FILE", home+"/local.token")
		client := must(FromEnv())
		defer client.Close()
		eventually(t, "the first host is listed", func() bool { list, _ := client.Hosts(soon(t)); return len(list.Hosts) == 1 })
		kill(t, client)
	})
}

func TestEachCloseOfALivingHolderSaysGoodbye(t *testing.T) {
	nodes, direct := startLed(t, "ann")
	// The front takes the ties itself, and tells what each has carried.
	carried, nudges := make(chan string, 100), make(chan io.Writer, 100)
	address := front(t, nodes[0], func(w http.ResponseWriter, r *http.Request, node http.Handler) {
		if !isTie(r) {
			node.ServeHTTP(w, r)
			return
		}
		connection, buffered, _ := w.(http.Hijacker).Hijack()
		defer connection.Close()
		fmt.Fprint(connection, "HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: dui-tie\r\n\r\n")
		nudges <- connection
		all, err := io.ReadAll(buffered)
		carried <- fmt.Sprintf("%s %v %v", all, err, r.URL.Query().Get("from") == r.RemoteAddr)
	})
	for how, end := range map[string]func(*Client, *Lock){
		"released": func(_ *Client, lock *Lock) { must(0, lock.Release(cancelled())) },
		"revoked":  func(_ *Client, lock *Lock) { must(0, direct.RevokeLease(soon(t), lock.Lease)) },
		"closed":   func(client *Client, _ *Lock) { must(0, client.Close()) },
		"tied again": func(_ *Client, lock *Lock) {
			must((<-nudges).Write([]byte("?")))
			prints(t, "+- <nil> true", receive(t, "the first tie", carried))
			eventually(t, "it is tied again", lock.IsTied)
			must(0, lock.Release(soon(t)))
		},
		"a wait is cancelled": func(client *Client, lock *Lock) {
			ctx, cancel := context.WithCancel(soon(t))
			<-nudges
			go client.Lock(ctx, lock.Name, endless)
			eventually(t, "it waits", func() bool { return must(direct.Locks(ctx))[0].WaitingCount == 1 })
			cancel()
			prints(t, "+- <nil> true", receive(t, "the waiter's tie", carried))
			must(0, lock.Release(soon(t)))
		},
	} {
		client, _ := warnings(clientAt(t, address).WithTiedLeases(true))
		lock := must(client.Lock(soon(t), how, endless))
		eventually(t, "it is tied", lock.IsTied)
		end(client, lock)
		prints(t, how+": +- <nil> true false", how+":", receive(t, how, carried), lock.IsTied())
		<-nudges
		must(0, client.Close())
	}
}

func TestTheSettingDecidesWhichLeasesAreTied(t *testing.T) {
	nodes, _ := startLed(t, "ann")
	for value, tied := range map[string]string{"": "false false true", "1": "true true true", "false": "false false false"} {
		client := must(fromEnv(t, "DUI_ADDR="+nodes[0].client, "DUI_TIED_LEASES="+value))
		lock, lease := must(client.Lock(soon(t), "a", nil)), must(client.KeepLease(soon(t), time.Minute))
		must(client.Once(soon(t), "job", 0, func(_ context.Context, job *Lock) error {
			prints(t, tied, lock.IsTied(), lease.IsTied(), job.IsTied())
			return nil
		}, nil))
		must(0, client.Close())
	}
	_, err := fromEnv(t, "DUI_TIED_LEASES=maybe")
	contains(t, err.Error(), "DUI_TIED_LEASES", "maybe")
}

func TestALockBehindAProxyIsHeldWithoutATie(t *testing.T) {
	nodes, _ := startLed(t, "ann")
	client, warned := warnings(clientAt(t, front(t, nodes[0], func(w http.ResponseWriter, r *http.Request, node http.Handler) {
		node.ServeHTTP(w, r)
	})))
	defer client.Close()
	must(client.Once(soon(t), "job", 0, func(_ context.Context, job *Lock) error {
		prints(t, "false 0", job.IsTied(), len(warned))
		return nil
	}, nil))
	lock := must(client.WithTiedLeases(true).Lock(soon(t), "a", nil))
	contains(t, receive(t, "a warning", warned), `lock "a" is not tied`, "proxy")
	prints(t, "false <nil>", lock.IsTied(), lock.Err())
}

func TestALockIsTiedAgainAtAnotherNode(t *testing.T) {
	cluster := newCluster()
	ann, bo := start(t, cluster, "ann"), start(t, cluster, "bo", "--role", "worker")
	eventually(t, "a leader", func() bool { _, err := clientAt(t, bo.client).Leases(soon(t)); return err == nil })
	client, _ := warnings(must(fromEnv(t, "DUI_ADDR="+bo.client+","+ann.client, "DUI_TIED_LEASES=true")))
	defer client.Close()
	lock := must(client.Lock(soon(t), "a", endless))
	eventually(t, "it is tied", lock.IsTied)
	bo.kill()
	eventually(t, "the tie has ended", func() bool { return !lock.IsTied() })
	// Any call turns the client to the other node.
	must(client.Leases(soon(t)))
	eventually(t, "it is tied again", lock.IsTied)
	prints(t, lock.Lease, must(client.Locks(soon(t)))[0].Holders[0].Lease)
}

func TestALeaseBeyondTheLimitOfTiesWaitsForAPlace(t *testing.T) {
	var granted atomic.Int64
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !isTie(r) {
			fmt.Fprintf(w, `{"id":"%d","ttl_ms":600000}`, granted.Add(1))
			return
		}
		connection, buffered, _ := w.(http.Hijacker).Hijack()
		defer connection.Close()
		fmt.Fprint(connection, "HTTP/1.1 101 Switching Protocols\r\n\r\n")
		_, _ = io.Copy(io.Discard, buffered)
	}))
	defer node.Close()
	client, warned := warnings(clientAt(t, node.URL).WithTiedLeases(true))
	defer client.Close()
	var leases []*KeptLease
	for len(leases) <= tiesMax {
		leases = append(leases, must(client.KeepLease(soon(t), endless.TTL)))
	}
	contains(t, receive(t, "a warning", warned), "lease 129 is not tied")
	prints(t, "true false", leases[0].IsTied(), leases[tiesMax].IsTied())
	must(0, leases[0].Release(soon(t)))
	eventually(t, "the last one is tied", leases[tiesMax].IsTied)
}
