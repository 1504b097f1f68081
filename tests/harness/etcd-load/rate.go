package main

import (
	"errors"
	"fmt"
	"math/rand"
	"runtime"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/etcdserver/etcdserverpb"
)

const (
	putPath   = "/etcdserverpb.KV/Put"
	rangePath = "/etcdserverpb.KV/Range"
	emptyPath = "/grpc.health.v1.Health/Check"
)

// rate makes n calls, empty or for random keys of `fill`. Each client has one call in flight.
// Any call that fails ends the program, so a store gains nothing by refusing.
func rate(addresses []string, n int, path string) error {
	// More threads would spin on the cores that the members need.
	runtime.GOMAXPROCS(1)
	var lines []*line
	for number := 0; number < *connections; number++ {
		line, err := dial(addresses[number%len(addresses)], path)
		if err != nil {
			return err
		}
		lines = append(lines, line)
	}
	var begun atomic.Int64
	began := time.Now()
	meter := &meter{last: began}
	next := func() message {
		if begun.Add(1) > int64(n) || time.Since(began) > *duration {
			return nil
		}
		if path == emptyPath {
			return &pb.EmptyResponse{}
		}
		number := rand.Intn(*keyCount)
		if path == putPath {
			return &pb.PutRequest{Key: []byte(keyOf(number)), Value: valueOf(number)}
		}
		return &pb.RangeRequest{Key: []byte(keyOf(number))}
	}
	done := func(call *call) error {
		if path == rangePath && call.received < *size {
			return fmt.Errorf("an answer of %d bytes lacks the value", call.received)
		}
		meter.add(call.began, nil)
		return nil
	}
	err := inParallel(len(lines), len(lines), func(number int) error {
		return lines[number].run((*clientCount+number)/len(lines), next, done)
	})
	if err != nil {
		return err
	}
	seconds := time.Since(began).Seconds()
	report := meter.report()
	if report.Puts == 0 {
		return errors.New("no call was made")
	}
	return say(map[string]float64{
		"calls": float64(report.Puts), "seconds": seconds, "p50_ms": report.P50MS, "p99_ms": report.P99MS,
	})
}
