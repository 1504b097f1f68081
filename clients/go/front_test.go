// Front: a proxy with which a test changes what a client sees of a real node.

package dui

import (
	"context"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"
)

// front returns the address of a proxy. Its handler can answer, or pass the request to the node.
func front(t *testing.T, node *node, serve func(w http.ResponseWriter, r *http.Request, node http.Handler)) string {
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: node.client})
	proxy.ErrorLog, proxy.FlushInterval = log.New(io.Discard, "", 0), -1
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { serve(w, r, proxy) }))
	t.Cleanup(func() {
		node.kill()
		server.CloseClientConnections()
		server.Close()
	})
	return server.URL
}

func isRenewal(r *http.Request) bool {
	return r.URL.Path == "/v1/leases:renew" || r.Method == http.MethodPut && strings.HasPrefix(r.URL.Path, "/v1/leases/")
}

// hang answers nothing, until the client gives up.
func hang(r *http.Request) {
	_, _ = io.Copy(io.Discard, r.Body)
	<-r.Context().Done()
}

func receive[T any](t *testing.T, what string, channel <-chan T) (item T) {
	t.Helper()
	select {
	case item = <-channel:
	case <-soon(t).Done():
		t.Fatal("not within 60 s:", what)
	}
	return item
}

func isClosed(channel <-chan struct{}) bool {
	select {
	case <-channel:
		return true
	default:
		return false
	}
}

func cancelled() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}

// warnings returns a client whose warnings arrive on the channel.
func warnings(client *Client) (*Client, chan string) {
	texts := make(chan string, 1_000)
	return client.WithLog(func(report Report) {
		if report.Warning {
			texts <- report.Text
		}
	}), texts
}

func contains(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Fatalf("%q lacks %q", text, part)
		}
	}
}

// lockLater begins a wait, and returns when the node has its place.
func lockLater(t *testing.T, waiter, observer *Client, name string, options *LockOptions) <-chan error {
	ctx, done := soon(t), make(chan error, 1)
	go func() {
		_, err := waiter.Lock(ctx, name, options)
		done <- err
	}()
	eventually(t, "it waits", func() bool {
		locks := must(observer.Locks(ctx))
		return len(locks) > 0 && locks[0].WaitingCount == 1
	})
	return done
}
