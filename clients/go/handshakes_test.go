package dui

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

func TestABurstOfRequestsBeginsFewHandshakes(t *testing.T) {
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	opener, address := &handshakes{open: context.Background()}, silent.Addr().String()
	for begun := 0; begun < handshakesMax; begun++ {
		go opener.dial(context.Background(), "tcp", address)
		connection, err := silent.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer connection.Close()
	}
	request, cancel := context.WithTimeout(context.Background(), time.Millisecond)
	defer cancel()
	var waited *net.OpError
	if _, err := opener.dial(request, "tcp", address); !errors.As(err, &waited) || waited.Addr != nil {
		t.Fatalf("one more has not waited for its turn: %v", err)
	}
}

func TestWaitsTakeTurnsOnlyUntilTheyHaveAConnection(t *testing.T) {
	const waits = 3 * turnsMax
	var arrived atomic.Int32
	ctx, cancel := context.WithCancel(soon(t))
	handshakes := make(chan struct{})
	node := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		arrived.Add(1)
		<-ctx.Done()
	}))
	node.TLS = &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		select {
		case <-handshakes:
		case <-ctx.Done():
		}
		return nil, nil
	}}
	node.Config.ErrorLog = log.New(io.Discard, "", 0)
	node.StartTLS()
	defer node.Close()
	defer cancel()
	roots := x509.NewCertPool()
	roots.AddCert(node.Certificate())
	client := must(New(node.URL)).WithTLSConfig(&tls.Config{RootCAs: roots})
	for range [waits]struct{}{} {
		go func() {
			_, _ = do[heldLock](ctx, client, call{method: http.MethodPost, path: "/", waits: true}, time.Hour)
		}()
	}
	eventually(t, "all turns are taken", func() bool { return len(client.life.connecting) == turnsMax })
	close(handshakes)
	eventually(t, "all wait at the node", func() bool { return arrived.Load() == waits })
}

func TestRenewalsDoNotWaitBehindOtherRequests(t *testing.T) {
	// The first handshakes hang, as at a node that is far behind. Later ones are quick.
	var begun atomic.Int32
	ctx, cancel := context.WithCancel(soon(t))
	renewed := make(chan struct{}, 1)
	node := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "{}")
		select {
		case renewed <- struct{}{}:
		default:
		}
	}))
	node.TLS = &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		if begun.Add(1) <= handshakesMax {
			<-ctx.Done()
		}
		return nil, nil
	}}
	node.Config.ErrorLog = log.New(io.Discard, "", 0)
	node.StartTLS()
	defer node.Close()
	defer cancel()
	roots := x509.NewCertPool()
	roots.AddCert(node.Certificate())
	client := must(New(node.URL)).WithTLSConfig(&tls.Config{RootCAs: roots})
	for range [handshakesMax]struct{}{} {
		go func() { _, _ = client.Self(ctx) }()
	}
	eventually(t, "the other requests have all turns", func() bool { return begun.Load() == handshakesMax })

	// It ends before the hanging handshakes do.
	lease := Lease{ID: "1", TTL: DefaultTimeout - time.Second}
	kept := must(client.keep(lease, clock()))
	must(0, kept.hold("the lease", "", 0))
	defer kept.abandon()
	select {
	case <-renewed:
	case <-kept.lost:
		t.Fatal("the lease is lost")
	}
}

func TestWhatKeepsSomethingAliveUsesTheConnectionsOfRenewals(t *testing.T) {
	client, ctx, sent := must(New("127.0.0.1:1")), soon(t), ""
	client.renewing.Transport = transportFunc(func(r *http.Request) (*http.Response, error) {
		sent += r.URL.Path + " "
		return nil, io.ErrUnexpectedEOF
	})
	client.http.Transport = transportFunc(func(*http.Request) (*http.Response, error) { return nil, io.ErrUnexpectedEOF })
	_, _ = client.KeepAlive(ctx, "1")
	_, _ = client.Heartbeat(ctx, "web", "", "")
	_, _ = client.Hold(ctx, Registration{Name: "web"})
	_, _ = client.Self(ctx)
	prints(t, "/v1/leases/1 /v1/instances/web/heartbeat /v1/services:hold", strings.TrimSpace(sent))
}
