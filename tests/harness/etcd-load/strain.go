package main

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"sync"
	"time"

	"go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/clientv3/concurrency"
	"google.golang.org/grpc"
)

// shortLeaseS is the time to live of the leases that must survive a strain.
const shortLeaseS = 5

// put counts one put of this many bytes.
func (m *meter) put(client *clientv3.Client, key string, bytes int) {
	ctx, cancel := context.WithTimeout(context.Background(), answerMax)
	defer cancel()
	began := time.Now()
	_, err := client.Put(ctx, key, string(noise[:bytes]))
	m.add(began, err)
}

// besideWriters runs work while four writers use the client. It returns what they saw.
func besideWriters(client *clientv3.Client, pause time.Duration, work func()) span {
	meter := &meter{last: time.Now()}
	working, end := context.WithCancel(context.Background())
	var writers sync.WaitGroup
	for number := 0; number < 4; number++ {
		writers.Add(1)
		go func(key string) {
			defer writers.Done()
			for ; working.Err() == nil; time.Sleep(pause) {
				meter.put(client, key, len(value))
			}
		}(fmt.Sprint("beside/", number))
	}
	work()
	end()
	writers.Wait()
	return meter.report()
}

// locked holds a lock, and makes n large puts beside small ones.
func locked(addresses []string, n int) error {
	client, err := connect(addresses)
	if err != nil {
		return err
	}
	session, err := concurrency.NewSession(client, concurrency.WithTTL(shortLeaseS))
	if err != nil {
		return err
	}
	lock := concurrency.NewMutex(session, "locked")
	if err := lock.Lock(context.Background()); err != nil {
		return err
	}
	large := &meter{last: time.Now()}
	small := besideWriters(client, 100*time.Millisecond, func() {
		for number := 0; number < n; number++ {
			large.put(client, "large", *size)
			// The slower follower gets its copy.
			time.Sleep(1500 * time.Millisecond)
		}
	})
	ctx, cancel := context.WithTimeout(context.Background(), answerMax)
	defer cancel()
	owner, err := client.Txn(ctx).If(lock.IsOwner()).Commit()
	return say(map[string]interface{}{"large": large.report(), "small": small, "held": err == nil && owner.Succeeded})
}

// renew keeps n leases alive for three times their time to live, and counts those that are gone.
func renew(addresses []string, n int) error {
	client, err := connect(addresses)
	if err != nil {
		return err
	}
	ctx := context.Background()
	err = inParallel(64, n, func(int) error {
		lease, err := client.Grant(ctx, shortLeaseS)
		if err != nil {
			return err
		}
		renewed, err := client.KeepAlive(ctx, lease.ID)
		go func() {
			for range renewed {
			}
		}()
		return err
	})
	if err != nil {
		return err
	}
	time.Sleep(3 * shortLeaseS * time.Second)
	alive, err := client.Leases(ctx)
	if err != nil {
		return err
	}
	return say(map[string]int{"expired": n - len(alive.Leases)})
}

// cancels begins and cancels 50 gets at once, n times, on the connection of four writers.
func cancels(addresses []string, n int) error {
	client, err := connect(addresses)
	if err != nil {
		return err
	}
	return say(besideWriters(client, 0, func() {
		for round := 0; round < n; round++ {
			// The cancellation meets the gets at another stage in each round.
			ctx, cancel := context.WithCancel(context.Background())
			time.AfterFunc(time.Duration(round%20)*100*time.Microsecond, cancel)
			inParallel(50, 50, func(int) error {
				client.Get(ctx, "beside/0")
				return nil
			})
			time.Sleep(10 * time.Millisecond)
		}
	}))
}

// scan reads the n keys of `fill` in one range, beside four writers on another connection.
func scan(addresses []string, n int) error {
	writer, err := connect(addresses)
	if err != nil {
		return err
	}
	var read reading
	puts := besideWriters(writer, 5*time.Millisecond, func() { read = readAll(addresses, n) })
	return say(map[string]interface{}{"read": read, "puts": puts})
}

// trickle reads the n keys of `fill` at 1 MB/s. Another client puts 20 kB for each MB.
func trickle(addresses []string, n int) error {
	writer, err := connect(addresses)
	if err != nil {
		return err
	}
	read := make(chan reading)
	go func() {
		read <- readAll(addresses, n, grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) {
			socket, err := net.Dial("tcp", addresses[0])
			return &slowSocket{Conn: socket, due: time.Now()}, err
		}))
	}()
	meter := &meter{last: time.Now()}
	for number := 0; number < *size*n/1e6; number++ {
		time.Sleep(750 * time.Millisecond)
		meter.put(writer, "beside", 20_000)
	}
	return say(map[string]interface{}{"puts": meter.report(), "read": <-read})
}

// slowSocket reads one byte in a microsecond.
type slowSocket struct {
	net.Conn
	due time.Time
}

func (s *slowSocket) Read(buffer []byte) (int, error) {
	time.Sleep(time.Until(s.due))
	count, err := s.Conn.Read(buffer)
	s.due = s.due.Add(time.Duration(count) * time.Microsecond)
	return count, err
}

type reading struct {
	Seconds float64 `json:"seconds"`
	// Error is empty if the range had exactly the keys and values of `fill`.
	Error string `json:"error"`
}

func readAll(addresses []string, n int, options ...grpc.DialOption) reading {
	client, err := connect(addresses, options...)
	if err != nil {
		return reading{Error: err.Error()}
	}
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	defer cancel()
	began := time.Now()
	answer, err := client.Get(ctx, fillPrefix, clientv3.WithPrefix())
	seconds := time.Since(began).Seconds()
	if err != nil {
		return reading{seconds, err.Error()}
	}
	if len(answer.Kvs) != n {
		return reading{seconds, fmt.Sprintf("%d keys instead of %d", len(answer.Kvs), n)}
	}
	for number, entry := range answer.Kvs {
		if string(entry.Key) != keyOf(number) || !bytes.Equal(entry.Value, valueOf(number)) {
			return reading{seconds, fmt.Sprintf("entry %d differs", number)}
		}
	}
	return reading{Seconds: seconds}
}
