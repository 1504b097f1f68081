package main

import (
	"context"
	"fmt"

	"go.etcd.io/etcd/clientv3"
)

// The number of keys in one transaction. Etcd allows 128 operations.
const together = 100

// fill gives n keys a value.
func fill(addresses []string, n int) error {
	client, err := connect(addresses)
	if err != nil {
		return err
	}
	defer client.Close()
	for first := 0; first < n; first += together {
		var puts []clientv3.Op
		for number := first; number < first+together && number < n; number++ {
			puts = append(puts, clientv3.OpPut(fmt.Sprintf("fill/%034d", number), value))
		}
		if err := write(client, puts); err != nil {
			return fmt.Errorf("key %d: %w", first, err)
		}
	}
	return say(map[string]int{"keys": n})
}

func write(client *clientv3.Client, puts []clientv3.Op) error {
	ctx, cancel := context.WithTimeout(context.Background(), answerMax)
	defer cancel()
	_, err := client.Txn(ctx).Then(puts...).Commit()
	return err
}
