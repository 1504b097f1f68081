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
	opener, address := &handshakes{}, silent.Addr().String()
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
	kept := client.keep(lease, time.Now())
	defer kept.stop()
	select {
	case <-renewed:
	case <-kept.lost:
		t.Fatal("the lease is lost")
	}
}
