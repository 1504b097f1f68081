package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"log"
	"net"
	"os"
	"strings"
	"sync"
	"time"

	dui "github.com/buming/dui/clients/go"
	"github.com/go-zookeeper/zk"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	etcd "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
)

// A store is one connection, with the default settings of its client.
type store struct {
	// The result rises with each put of the key.
	put func(key string, value []byte) (uint64, error)
	// Unless it is stale, it includes every complete write. NATS has no such read.
	get func(key string, isStale bool) ([]byte, error)
	// It waits for a lock that ends with its client. NATS has none.
	lock  func(name string) (release func() error, err error)
	close func()
}

var ctx = context.Background()

func dial(system string, places []string) store {
	var config *tls.Config
	if *caFile != "" {
		config = &tls.Config{RootCAs: x509.NewCertPool()}
		config.RootCAs.AppendCertsFromPEM(must(os.ReadFile(*caFile)))
	}
	open, isKnown := map[string]func([]string, *tls.Config) store{
		"dui": openDui, "etcd": openEtcd, "nats": openNats, "zookeeper": openZooKeeper,
	}[system]
	if !isKnown {
		log.Fatalf("there is no store %q", system)
	}
	return open(places, config)
}

func openDui(places []string, config *tls.Config) store {
	client := must(dui.New(places...)).WithTLSConfig(config).WithToken(*token)
	return store{
		put: func(key string, value []byte) (uint64, error) {
			written, err := client.PutConsistent(ctx, key, value, nil)
			return written.Revision, err
		},
		get: func(key string, isStale bool) ([]byte, error) {
			entry, err := client.GetConsistent(ctx, key, &dui.ReadOptions{Stale: isStale})
			if entry == nil {
				return nil, err
			}
			return entry.Value, nil
		},
		lock: func(name string) (func() error, error) {
			lock, err := client.Lock(ctx, name, nil)
			return func() error { return lock.Release(ctx) }, err
		},
		close: func() { client.Close() },
	}
}

func openEtcd(places []string, config *tls.Config) store {
	client := must(etcd.New(etcd.Config{Endpoints: places, TLS: config, Logger: zap.NewNop()}))
	session := sync.OnceValue(func() *concurrency.Session { return must(concurrency.NewSession(client)) })
	return store{
		put: func(key string, value []byte) (uint64, error) {
			written, err := client.Put(ctx, key, string(value))
			if err != nil {
				return 0, err
			}
			return uint64(written.Header.Revision), nil
		},
		get: func(key string, isStale bool) ([]byte, error) {
			var options []etcd.OpOption
			if isStale {
				options = append(options, etcd.WithSerializable())
			}
			found, err := client.Get(ctx, key, options...)
			if err != nil || len(found.Kvs) == 0 {
				return nil, err
			}
			return found.Kvs[0].Value, nil
		},
		lock: func(name string) (func() error, error) {
			lock := concurrency.NewMutex(session(), name)
			return func() error { return lock.Unlock(ctx) }, lock.Lock(ctx)
		},
		close: func() { client.Close() },
	}
}

func openNats(places []string, config *tls.Config) store {
	connection := must(nats.Connect(strings.Join(places, ","), nats.Secure(config), nats.Token(*token)))
	streams := must(jetstream.New(connection))
	bucket, err := streams.KeyValue(ctx, "bench")
	// A new cluster refuses the bucket until its members know one another.
	for tries := 0; err != nil && tries < 20; tries++ {
		time.Sleep(500 * time.Millisecond)
		bucket, err = streams.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: "bench", Replicas: 3})
	}
	check(err)
	return store{
		put: func(key string, value []byte) (uint64, error) { return bucket.Put(ctx, key, value) },
		get: func(key string, isStale bool) ([]byte, error) {
			entry, err := bucket.Get(ctx, key)
			if err != nil {
				return nil, err
			}
			return entry.Value(), nil
		},
		close: connection.Close,
	}
}

func openZooKeeper(places []string, config *tls.Config) store {
	secure := func(network, address string, _ time.Duration) (net.Conn, error) {
		return tls.DialWithDialer(&net.Dialer{Timeout: 10 * time.Second}, network, address, config)
	}
	connection, _, err := zk.Connect(places, 30*time.Second, zk.WithDialer(secure), zk.WithLogger(log.New(io.Discard, "", 0)))
	check(err)
	return store{
		put: func(key string, value []byte) (uint64, error) {
			stat, err := connection.Set("/"+key, value, -1)
			if errors.Is(err, zk.ErrNoNode) {
				_, err = connection.Create("/"+key, value, 0, zk.WorldACL(zk.PermAll))
				return 1, err
			}
			if err != nil {
				return 0, err
			}
			return uint64(stat.Mzxid), nil
		},
		get: func(key string, isStale bool) ([]byte, error) {
			if !isStale {
				if _, err := connection.Sync("/" + key); err != nil {
					return nil, err
				}
			}
			value, _, err := connection.Get("/" + key)
			return value, err
		},
		lock: func(name string) (func() error, error) {
			lock := zk.NewLock(connection, "/"+name, zk.WorldACL(zk.PermAll))
			return lock.Unlock, lock.Lock()
		},
		close: connection.Close,
	}
}
