// Replica stands for a leadership or a lock by the usual recipe of a store, and works until it is killed.
//
//	replica [-ca FILE] [-token TOKEN] [-ttl DURATION] RECIPE ADDRESS NAME
//
// It prints two lines of JSON: when it stands, and when its work begins.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"flag"
	"io"
	"log"
	"net"
	"os"
	"time"

	dui "github.com/buming/dui/clients/go"
	"github.com/go-zookeeper/zk"
	etcd "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
)

var (
	caFile = flag.String("ca", "", "use TLS with this authority")
	token  = flag.String("token", "", "the secret of the client")
	ttl    = flag.Duration("ttl", 10*time.Second, "the timeout of the lease or the session")
	ctx    = context.Background()
)

var recipes = map[string]func(address, name string){
	"dui":          func(address, name string) { lead(openDui(address), name) },
	"dui-untied":   func(address, name string) { lead(openDui(address).WithTiedLeases(false), name) },
	"etcd":         campaign,
	"zookeeper":    lockZooKeeper,
	"consul":       func(address, name string) { consul(address).lock(name) },
	"consul-check": func(address, name string) { consul(address).lock(name, consul(address).tcpCheck()) },
}

func main() {
	flag.Parse()
	recipe, isKnown := recipes[flag.Arg(0)]
	if !isKnown {
		log.Fatalf("there is no recipe %q", flag.Arg(0))
	}
	recipe(flag.Arg(1), flag.Arg(2))
}

func say(event string) {
	check(json.NewEncoder(os.Stdout).Encode(map[string]float64{event: float64(time.Now().UnixMicro()) / 1e6}))
}

func work() {
	say("works")
	time.Sleep(time.Hour)
}

func trust() *tls.Config {
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(must(os.ReadFile(*caFile)))
	return config
}

func openDui(address string) *dui.Client {
	return must(dui.New(address)).WithTLSConfig(trust()).WithToken(*token)
}

func lead(client *dui.Client, name string) {
	say("stands")
	check(client.Lead(ctx, name, func(context.Context, *dui.Leadership) error {
		work()
		return nil
	}, &dui.LeadOptions{TTL: *ttl}))
}

func campaign(address, name string) {
	client := must(etcd.New(etcd.Config{Endpoints: []string{address}, TLS: trust(), Logger: zap.NewNop()}))
	lease := must(client.Grant(ctx, int64(ttl.Seconds())))
	if lease.TTL != int64(ttl.Seconds()) {
		log.Fatalf("etcd has raised the ttl to %d s", lease.TTL)
	}
	session := must(concurrency.NewSession(client, concurrency.WithLease(lease.ID)))
	say("stands")
	check(concurrency.NewElection(session, name).Campaign(ctx, "replica"))
	work()
}

func lockZooKeeper(address, name string) {
	secure := func(network, address string, _ time.Duration) (net.Conn, error) {
		return tls.Dial(network, address, trust())
	}
	connection, events, err := zk.Connect([]string{address}, *ttl, zk.WithDialer(secure), zk.WithLogger(log.New(io.Discard, "", 0)))
	check(err)
	for (<-events).State != zk.StateHasSession {
	}
	say("stands")
	check(zk.NewLock(connection, "/"+name, zk.WorldACL(zk.PermAll)).Lock())
	work()
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
