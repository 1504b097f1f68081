// Service is a small shop with settings, a leader and a job. It calls the service "prices".
// Start it on each host, beside a node:
//
//	go run ./examples/service :8080
package main

import (
	"context"
	"fmt"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"os/signal"
	"syscall"
	"time"

	dui "github.com/buming/dui/clients/go"
)

func main() {
	if len(os.Args) != 2 {
		log.Fatal("give the address to listen on, such as :8080")
	}
	listener, err := net.Listen("tcp", os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	client, err := dui.FromEnv()
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := serve(ctx, client, listener); err != nil {
		log.Fatal(err)
	}
}

// serve returns when ctx is done, and the leader's work and all requests have ended.
func serve(ctx context.Context, client *dui.Client, listener net.Listener) error {
	settings, err := client.Mirror(ctx, "shop/")
	if err != nil {
		return err
	}
	prices, err := client.MirrorService(ctx, "prices", "")
	if err != nil {
		return err
	}

	routes := http.NewServeMux()
	routes.HandleFunc("/greeting", func(w http.ResponseWriter, _ *http.Request) {
		greeting, _ := settings.Get("shop/greeting")
		fmt.Fprintf(w, "%s\n", greeting.Value)
	})
	routes.HandleFunc("/price", func(w http.ResponseWriter, r *http.Request) {
		instance := prices.Pick()
		if instance == nil {
			http.Error(w, "no instance of prices is healthy", http.StatusServiceUnavailable)
			return
		}
		host := net.JoinHostPort(instance.Address, fmt.Sprint(instance.Port))
		httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: host}).ServeHTTP(w, r)
	})
	// A scheduler can call this on every replica. One of them writes the report.
	routes.HandleFunc("/nightly", func(w http.ResponseWriter, _ *http.Request) {
		ran, err := client.Once(ctx, "nightly", time.Hour, report, nil)
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		fmt.Fprintln(w, "ran:", ran)
	})
	server := &http.Server{Handler: routes, ReadHeaderTimeout: 10 * time.Second}
	go server.Serve(listener)
	defer server.Shutdown(context.Background())

	port := uint16(listener.Addr().(*net.TCPAddr).Port)
	instance, err := client.KeepInstance(ctx, dui.Registration{Name: "shop", Port: port})
	if err != nil {
		return err
	}
	defer instance.Close()
	return client.Lead(ctx, "indexer", index, nil)
}

// index runs on one replica at a time. Send the token with each write to a database.
func index(ctx context.Context, leadership *dui.Leadership) error {
	log.Println("indexing with token", leadership.Token)
	<-ctx.Done()
	log.Println("no longer indexing")
	return nil
}

// report runs at most once an hour, on one replica.
func report(_ context.Context, lock *dui.Lock) error {
	log.Println("reporting with token", lock.Token)
	return nil
}
