package main

import (
	"context"
	"errors"
	"sort"
	"time"

	"go.etcd.io/etcd/clientv3"
)

// delays measures the time from the beginning of a put to its event, n times.
// The watch has its own connection.
func delays(addresses []string, n int) error {
	writer, err := connect(addresses)
	if err != nil {
		return err
	}
	defer writer.Close()
	reader, err := connect(addresses)
	if err != nil {
		return err
	}
	defer reader.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	events := reader.Watch(ctx, "delay", clientv3.WithCreatedNotify())
	if created := <-events; created.Err() != nil {
		return created.Err()
	}
	arrivals := make(chan time.Time)
	go func() {
		defer close(arrivals)
		for response := range events {
			for range response.Events {
				arrivals <- time.Now()
			}
		}
	}()
	var took []time.Duration
	for len(took) < n {
		began := time.Now()
		done := make(chan error, 1)
		go func() {
			_, err := writer.Put(ctx, "delay", value)
			done <- err
		}()
		arrived, open := <-arrivals
		if !open {
			return errors.New("the watch has ended")
		}
		took = append(took, arrived.Sub(began))
		if err := <-done; err != nil {
			return err
		}
	}
	sort.Slice(took, func(a, b int) bool { return took[a] < took[b] })
	return say(map[string]float64{
		"p50_ms": millis(took[len(took)/2]),
		"p99_ms": millis(took[len(took)*99/100]),
	})
}
