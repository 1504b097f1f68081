// Steady uses a cluster with the Go client, and records everything that goes wrong:
//
//	steady TOKEN_FILE ADDRESS[,ADDRESS…]…
//
// For each list of addresses, clients write and read consistent entries, hold locks, and try to take
// the locks that are held. The program never repeats a request. It prints a line of JSON when it has
// its locks, after each SIGUSR1, and after SIGTERM, when it has released them.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"time"

	dui "github.com/buming/dui/clients/go"
)

const (
	// writers and locks are the numbers for each list of addresses.
	writers = 4
	locks   = 10
	pause   = 40 * time.Millisecond
	// requestsEach is the number of rounds after which a writer chooses a node anew.
	requestsEach = 10
)

type tally struct {
	// Rounds has the number of finished rounds of each writer.
	Rounds []int    `json:"rounds"`
	Locks  int      `json:"locks"`
	Failed []string `json:"failed"`
	Lost   []string `json:"lost"`

	mutex sync.Mutex
}

func (t *tally) note(list *[]string, what string, err error) {
	if err != nil {
		t.mutex.Lock()
		defer t.mutex.Unlock()
		*list = append(*list, fmt.Sprintf("%s %s: %v", time.Now().UTC().Format("15:04:05.000"), what, err))
	}
}

func (t *tally) print() {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	must(json.NewEncoder(os.Stdout).Encode(t))
}

func must(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "steady:", err)
		os.Exit(1)
	}
}

func main() {
	token, err := os.ReadFile(os.Args[1])
	must(err)
	lists := os.Args[2:]
	stopped, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	asked := make(chan os.Signal, 1)
	signal.Notify(asked, syscall.SIGUSR1)

	t := &tally{Rounds: make([]int, writers*len(lists)), Locks: locks * len(lists), Failed: []string{}, Lost: []string{}}
	var all sync.WaitGroup
	start := func(work func()) {
		all.Add(1)
		go func() {
			defer all.Done()
			work()
		}()
	}
	for place, list := range lists {
		addresses := strings.Split(list, ",")
		connect := func() *dui.Client {
			client, err := dui.New(addresses...)
			must(err)
			return client.WithToken(strings.TrimSpace(string(token)))
		}
		for number := 0; number < locks; number++ {
			lock, err := connect().Lock(stopped, lockName(place, number), nil)
			must(err)
			start(func() { t.hold(stopped, lock) })
		}
		for number := 0; number < writers; number++ {
			writer, held := place*writers+number, lockName(place, number)
			start(func() { t.write(stopped, connect, writer, held) })
		}
	}
	for stopped.Err() == nil {
		t.print()
		select {
		case <-asked:
		case <-stopped.Done():
		}
	}
	all.Wait()
	t.print()
}

func lockName(place, number int) string {
	return fmt.Sprintf("steady-%d-%d", place, number)
}

func (t *tally) hold(stopped context.Context, lock *dui.Lock) {
	select {
	case <-lock.Lost():
		t.note(&t.Lost, lock.Name, fmt.Errorf("it was not renewed"))
	case <-stopped.Done():
		// This fails if the cluster has ended the lease.
		t.note(&t.Lost, lock.Name, lock.Release(context.Background()))
	}
}

func (t *tally) write(stopped context.Context, connect func() *dui.Client, writer int, held string) {
	ctx, key := context.Background(), fmt.Sprintf("steady/%d", writer)
	var client *dui.Client
	for round := 0; stopped.Err() == nil; round++ {
		if round%requestsEach == 0 {
			client = connect()
			lock, err := client.TryLock(ctx, held, nil)
			t.note(&t.Failed, "try "+held, err)
			if lock != nil && stopped.Err() == nil {
				t.note(&t.Lost, held, fmt.Errorf("another client has got it"))
			}
		}
		t.note(&t.Failed, key, putAndGet(ctx, client, key, fmt.Sprint(round)))
		t.mutex.Lock()
		t.Rounds[writer]++
		t.mutex.Unlock()
		time.Sleep(pause)
	}
}

func putAndGet(ctx context.Context, client *dui.Client, key, value string) error {
	if _, err := client.PutConsistent(ctx, key, []byte(value), nil); err != nil {
		return fmt.Errorf("put: %w", err)
	}
	entry, err := client.GetConsistent(ctx, key, nil)
	if err != nil {
		return fmt.Errorf("get: %w", err)
	}
	if entry == nil || string(entry.Value) != value {
		return fmt.Errorf("got %v after a put of %s", entry, value)
	}
	return nil
}
