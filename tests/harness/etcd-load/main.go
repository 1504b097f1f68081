// Etcd-load sends requests to a cluster that has etcd's API. It uses etcd's own client for Go:
//
//	etcd-load -n N COMMAND ADDRESS…
//
//	fill    gives N keys a value of -size bytes
//	put     puts N values to keys of `fill`, with a light client of its own, and measures them
//	get     the same with linearizable gets
//	empty   the same with health checks of gRPC, which do no work
//	scan    reads the N keys of `fill` in one range, beside writers
//	trickle reads them at 1 MB/s, beside a writer
//	locked  puts N values of -size bytes beside writers, while it holds a lock
//	renew   keeps N short leases alive, and counts those that expire
//	cancels cancels 50 gets at once, N times, beside writers
//	delays  puts a value N times, and measures the time from each put to its event
//	puts    N clients put values until SIGTERM, and report at each SIGUSR1
//	hold    has N watches and N/10 leases until SIGTERM, while 100 keys change each second
//	exact   checks that a hundred watches on all addresses get N changes
//	turns   N clients wait for one lock, and get it one after another
//	queue   N clients of both kinds wait for one lock until SIGTERM, and then get it in turn
//	keep    has N leases and N/10 locks until SIGTERM, puts 520 values a second, and reports losses
//
// With -dui, `puts` uses dui's client instead of etcd's. Each result is a line of JSON.
//
// This program is built without modules, because Debian's package of etcd's client has none.
// See stores.py.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	dui "github.com/buming/dui/clients/go"
	"go.etcd.io/etcd/clientv3"
	"google.golang.org/grpc"
)

// answerMax is the longest time to wait for an answer. The node itself waits 5 s for a leader.
const answerMax = 7 * time.Second

var value = strings.Repeat("x", 256)

var (
	size        = flag.Int("size", len(value), "the bytes of a value")
	leaseID     = flag.Int64("lease", 0, "fill: the lease of the keys")
	keyCount    = flag.Int("keys", 1000, "put, get: how many keys there are")
	clientCount = flag.Int("clients", 1, "put, get: the calls in flight")
	connections = flag.Int("connections", 1, "put, get: how many connections the clients share")
	token       = flag.String("token", "", "a token of dui, or that of a login")
	duration    = flag.Duration("duration", time.Hour, "put, get: begin no call after this time")
)

// trusted is nil without TLS.
var trusted *tls.Config

func trust(file string) error {
	text, err := os.ReadFile(file)
	trusted = &tls.Config{RootCAs: x509.NewCertPool()}
	if err == nil && !trusted.RootCAs.AppendCertsFromPEM(text) {
		return fmt.Errorf("%s has no certificate", file)
	}
	return err
}

func main() {
	flag.Func("ca", "use TLS, and trust the authority in this file", trust)
	n := flag.Int("n", 1, "how many: see the command")
	ours := flag.Bool("dui", false, "puts: use dui's client")
	flag.Parse()
	if flag.NArg() < 2 {
		fmt.Fprintln(os.Stderr, "etcd-load: pass a command and an address")
		os.Exit(2)
	}
	// SIGTERM ends this program regularly.
	stopped, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	if err := run(stopped, flag.Arg(0), flag.Args()[1:], *n, *ours); err != nil {
		fmt.Fprintln(os.Stderr, "etcd-load:", err)
		os.Exit(1)
	}
}

func run(stopped context.Context, command string, addresses []string, n int, ours bool) error {
	switch command {
	case "fill":
		return fill(addresses, n)
	case "put":
		return rate(addresses, n, putPath)
	case "get":
		return rate(addresses, n, rangePath)
	case "empty":
		return rate(addresses, n, emptyPath)
	case "scan":
		return scan(addresses, n)
	case "trickle":
		return trickle(addresses, n)
	case "locked":
		return locked(addresses, n)
	case "renew":
		return renew(addresses, n)
	case "cancels":
		return cancels(addresses, n)
	case "delays":
		return delays(addresses, n)
	case "puts":
		return puts(stopped, addresses, n, ours)
	case "hold":
		return hold(stopped, addresses, n)
	case "exact":
		return exact(addresses, n)
	case "keep":
		return keep(stopped, addresses, n)
	case "queue":
		return queue(stopped, addresses, n)
	case "turns":
		return turns(addresses, n)
	}
	return fmt.Errorf("there is no command %q", command)
}

// bearer sends a token with each call, in the field that etcd's client uses after a login.
type bearer string

func (b bearer) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{"token": string(b)}, nil
}

func (bearer) RequireTransportSecurity() bool { return false }

// connect returns a client of etcd.
func connect(addresses []string, options ...grpc.DialOption) (*clientv3.Client, error) {
	if *token != "" {
		options = append(options, grpc.WithPerRPCCredentials(bearer(*token)))
	}
	return clientv3.New(clientv3.Config{Endpoints: addresses, DialTimeout: answerMax, TLS: trusted, DialOptions: options})
}

// connectOurs returns a client of dui.
func connectOurs(addresses []string) (*dui.Client, error) {
	if trusted == nil {
		return dui.New(addresses...)
	}
	var urls []string
	for _, address := range addresses {
		urls = append(urls, "https://"+address)
	}
	client, err := dui.New(urls...)
	if err != nil {
		return nil, err
	}
	return client.WithTLSConfig(trusted.Clone()).WithToken(*token), nil
}

// connectBoth returns a client of etcd and a client of dui.
func connectBoth(addresses []string) (*clientv3.Client, *dui.Client, error) {
	ours, err := connectOurs(addresses)
	if err != nil {
		return nil, nil, err
	}
	stock, err := connect(addresses)
	return stock, ours, err
}

// say prints a result as a line of JSON.
func say(result interface{}) error {
	return json.NewEncoder(os.Stdout).Encode(result)
}

func millis(span time.Duration) float64 {
	return float64(span) / float64(time.Millisecond)
}
