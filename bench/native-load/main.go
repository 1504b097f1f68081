// Native-load puts, gets and locks through the usual Go client of a store.
//
//	native-load [-ca FILE] [-token TOKEN] dui|etcd|nats|zookeeper
//
// It reads orders from stdin, and prints a result for each, both as lines of JSON.
// Connections stay open between orders, so no sample has a handshake.
package main

import (
	"bytes"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"os"
	"runtime"
	"runtime/pprof"
	"sort"
	"sync"
	"sync/atomic"
	"time"
)

const (
	keysEach   = 16
	valueBytes = 256
	// So many puts after the order "gap" show that the store works again.
	putsAfter = 10
)

var (
	caFile  = flag.String("ca", "", "use TLS with this authority")
	token   = flag.String("token", "", "the secret of the clients")
	profile = flag.String("profile", "", "write a CPU profile of the clients to this file")
)

type order struct {
	// "connect", "gap", or one of the operations.
	Do string
	// For "connect": the addresses of each client, and whether all use the connection of the first.
	Places  [][]string
	Shared  bool
	Seconds float64
	// For "gap": the process to kill.
	Victim int
}

// A client has one request in flight. Only it writes its keys, so it knows each right answer.
type client struct {
	store
	keys     [keysEach]string
	values   [keysEach][]byte
	versions [keysEach]uint64
}

func (c *client) checkedPut(number int) error {
	random := make([]byte, valueBytes/2)
	rand.Read(random)
	value := []byte(hex.EncodeToString(random))
	version, err := c.put(c.keys[number], value)
	if err != nil {
		return err
	}
	if version <= c.versions[number] {
		log.Fatalf("%s has version %d after %d", c.keys[number], version, c.versions[number])
	}
	c.values[number], c.versions[number] = value, version
	return nil
}

func (c *client) checkedGet(number int, isStale bool) error {
	value, err := c.get(c.keys[number], isStale)
	if err == nil && !bytes.Equal(value, c.values[number]) {
		log.Fatalf("%s has %q, and not its last value", c.keys[number], value)
	}
	return err
}

// holders counts the clients that have the common lock.
var holders atomic.Int64

// checkedLock takes and releases a lock. The holder lets other goroutines run, so a second one would show.
func (c *client) checkedLock(name string) error {
	release, err := c.lock(name)
	if err != nil {
		return err
	}
	if holders.Add(1) > 1 {
		log.Fatalf("%s has two holders", name)
	}
	runtime.Gosched()
	holders.Add(-1)
	return release()
}

var operations = map[string]func(*client, int) error{
	"put":       (*client).checkedPut,
	"get":       func(it *client, number int) error { return it.checkedGet(number, false) },
	"stale get": func(it *client, number int) error { return it.checkedGet(number, true) },
	"lock":      func(it *client, _ int) error { return it.checkedLock("lock") },
}

func connect(places [][]string, isShared bool) (clients []*client) {
	for number, own := range places {
		it := new(client)
		if isShared && number > 0 {
			it.store = clients[0].store
			it.close = func() {}
		} else {
			it.store = dial(flag.Arg(0), own)
		}
		for key := range it.keys {
			it.keys[key] = fmt.Sprintf("key-%d-%d", number, key)
		}
		clients = append(clients, it)
	}
	together(clients, func(it *client) []time.Duration {
		for key := range it.keys {
			check(it.checkedPut(key))
		}
		return nil
	})
	return clients
}

// rate ends the program at the first error, so a store gains nothing by refusing.
func rate(clients []*client, seconds float64, call func(*client, int) error) map[string]any {
	began := time.Now()
	times := together(clients, func(it *client) (times []time.Duration) {
		for now := time.Now(); now.Sub(began).Seconds() < seconds; now = time.Now() {
			check(call(it, len(times)%keysEach))
			times = append(times, time.Since(now))
		}
		return times
	})
	return map[string]any{
		"calls": len(times), "seconds": time.Since(began).Seconds(),
		"least_s": times[0].Seconds(), "p99_s": times[len(times)*99/100].Seconds(),
	}
}

// gap kills a process, and measures the time until the next put succeeds.
func gap(clients []*client, seconds float64, victim int) map[string]any {
	began := time.Now()
	check(must(os.FindProcess(victim)).Kill())
	ends := together(clients, func(it *client) (ends []time.Duration) {
		for len(ends) < putsAfter {
			if err := it.checkedPut(0); err == nil {
				ends = append(ends, time.Since(began))
			} else if time.Since(began).Seconds() > seconds {
				check(err)
			} else {
				time.Sleep(time.Millisecond)
			}
		}
		return ends
	})
	return map[string]any{"gap_s": ends[0].Seconds()}
}

// together runs all clients at once, and returns their times in order.
func together(clients []*client, run func(*client) []time.Duration) (all []time.Duration) {
	var running sync.WaitGroup
	each := make([][]time.Duration, len(clients))
	for number := range clients {
		running.Add(1)
		go func(number int) {
			defer running.Done()
			each[number] = run(clients[number])
		}(number)
	}
	running.Wait()
	for _, times := range each {
		all = append(all, times...)
	}
	sort.Slice(all, func(a, b int) bool { return all[a] < all[b] })
	return all
}

func main() {
	flag.Parse()
	// More threads would spin on the cores that the members need.
	runtime.GOMAXPROCS(1)
	if *profile != "" {
		check(pprof.StartCPUProfile(must(os.Create(*profile))))
		defer pprof.StopCPUProfile()
	}
	var clients []*client
	for orders := json.NewDecoder(os.Stdin); orders.More(); {
		var it order
		var result map[string]any
		check(orders.Decode(&it))
		switch it.Do {
		case "connect":
			for _, old := range clients {
				old.close()
			}
			clients = connect(it.Places, it.Shared)
		case "gap":
			result = gap(clients, it.Seconds, it.Victim)
		default:
			if operations[it.Do] == nil {
				log.Fatalf("there is no order %q", it.Do)
			}
			result = rate(clients, it.Seconds, operations[it.Do])
		}
		check(json.NewEncoder(os.Stdout).Encode(result))
	}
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
