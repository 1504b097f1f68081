package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	dui "github.com/buming/dui/clients/go"
	"github.com/buming/dui/clients/go/duitest"
)

func TestTwoReplicasShareTheirSettingsTheirJobAndOneLeader(t *testing.T) {
	client := duitest.Start(t).Client
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	leaders := client.Observe(ctx, "indexer", nil)
	first, stopFirst := replica(ctx, t, client)
	leader := nextLeader(t, leaders, 0)
	second, stopSecond := replica(ctx, t, client)

	must(client.PutConsistent(ctx, "shop/greeting", []byte("hello"), nil))
	await(ctx, t, first+"/greeting", "hello\n")
	await(ctx, t, second+"/greeting", "hello\n")

	if answers := get(first+"/nightly") + get(second+"/nightly"); answers != "ran: true\nran: false\n" {
		t.Fatal(answers)
	}

	await(ctx, t, first+"/price", "no instance of prices is healthy\n")
	prices := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "42") }))
	defer prices.Close()
	must(client.Register(ctx, dui.Registration{Name: "prices", Port: uint16(prices.Listener.Addr().(*net.TCPAddr).Port)}))
	await(ctx, t, first+"/price", "42")

	stopFirst()
	nextLeader(t, leaders, leader)
	shops := must(client.MirrorService(ctx, "shop", ""))
	eventually(ctx, t, "only the second replica is registered", func() bool {
		all := shops.Instances()
		return len(all) == 1 && fmt.Sprintf("http://%s:%d", all[0].Address, all[0].Port) == second
	})
	stopSecond()
}

// replica starts the service, and returns its URL and a function that stops it.
func replica(ctx context.Context, t *testing.T, client *dui.Client) (string, func()) {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan error, 1)
	go func() {
		defer listener.Close()
		ended <- serve(ctx, client, listener)
	}()
	return "http://" + listener.Addr().String(), func() {
		cancel()
		if err := <-ended; err != nil {
			t.Fatal(err)
		}
	}
}

// nextLeader returns the token of the first leader after this token.
func nextLeader(t *testing.T, leaders <-chan *dui.LockPlace, after uint64) uint64 {
	for leader := range leaders {
		if leader != nil && leader.Token > after {
			return leader.Token
		}
	}
	t.Fatal("no replica leads")
	return 0
}

func await(ctx context.Context, t *testing.T, url, answer string) {
	t.Helper()
	eventually(ctx, t, url+" answers "+answer, func() bool { return get(url) == answer })
}

func eventually(ctx context.Context, t *testing.T, what string, holds func() bool) {
	t.Helper()
	for ; !holds(); time.Sleep(10 * time.Millisecond) {
		if ctx.Err() != nil {
			t.Fatal("not in time:", what)
		}
	}
}

func get(url string) string {
	response := must(http.Get(url))
	defer response.Body.Close()
	return string(must(io.ReadAll(response.Body)))
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
