package main

import (
	"context"
	"fmt"
	"math/rand"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/clientv3"
)

const (
	fillPrefix = "fill/"
	// A transaction of etcd may have 128 operations and 1.5 MiB.
	togetherMax      = 100
	togetherBytesMax = 1 << 20
)

// noise is the source of values. It is the same in each run, and cannot be compressed.
var noise = func() []byte {
	bytes := make([]byte, 4<<20)
	rand.New(rand.NewSource(1)).Read(bytes)
	return bytes
}()

func keyOf(number int) string {
	return fmt.Sprintf("%s%034d", fillPrefix, number)
}

func valueOf(number int) []byte {
	return noise[number*4099%(len(noise)-*size):][:*size]
}

// fill gives n keys a value.
func fill(addresses []string, n int) error {
	client, err := connect(addresses)
	if err != nil {
		return err
	}
	defer client.Close()
	together := least(togetherMax, 1 + togetherBytesMax / *size)
	err = inParallel(4, (n+together-1)/together, func(batch int) error {
		var puts []clientv3.Op
		for number := batch * together; number < least(n, (batch+1)*together); number++ {
			puts = append(puts, clientv3.OpPut(keyOf(number), string(valueOf(number)),
				clientv3.WithLease(clientv3.LeaseID(*leaseID))))
		}
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		_, err := client.Txn(ctx).Then(puts...).Commit()
		return err
	})
	if err != nil {
		return err
	}
	return say(map[string]int{"keys": n})
}

// inParallel calls work with each number below n, and returns at the first error.
func inParallel(workers, n int, work func(number int) error) error {
	var taken atomic.Int64
	ends := make(chan error, workers)
	for worker := 0; worker < workers; worker++ {
		go func() {
			var err error
			for next := int(taken.Add(1)); err == nil && next <= n; next = int(taken.Add(1)) {
				err = work(next - 1)
			}
			ends <- err
		}()
	}
	for worker := 0; worker < workers; worker++ {
		if err := <-ends; err != nil {
			return err
		}
	}
	return nil
}

func least(a, b int) int {
	if a < b {
		return a
	}
	return b
}
