package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"sort"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	dui "github.com/buming/dui/clients/go"
)

// span has the results since the last report.
type span struct {
	Puts   int `json:"puts"`
	Failed int `json:"failed"`
	// First is the first error.
	First string `json:"first"`
	// GapMS is the longest time without a successful put.
	GapMS float64 `json:"gap_ms"`
	P50MS float64 `json:"p50_ms"`
	P99MS float64 `json:"p99_ms"`
	MaxMS float64 `json:"max_ms"`
	// Hanging counts the clients of `puts` for which no put has ended.
	Hanging int `json:"hanging"`
}

// meter counts puts.
type meter struct {
	mutex  sync.Mutex
	last   time.Time
	gap    time.Duration
	took   []time.Duration
	failed int
	first  string
}

func (m *meter) add(began time.Time, err error) {
	m.mutex.Lock()
	defer m.mutex.Unlock()
	if err != nil {
		m.failed++
		if m.first == "" {
			m.first = err.Error()
		}
		return
	}
	m.end()
	m.took = append(m.took, m.last.Sub(began))
}

// end ends a time without a successful put.
func (m *meter) end() {
	now := time.Now()
	if gap := now.Sub(m.last); gap > m.gap {
		m.gap = gap
	}
	m.last = now
}

// report returns the results since the last report.
func (m *meter) report() span {
	m.mutex.Lock()
	defer m.mutex.Unlock()
	m.end()
	sort.Slice(m.took, func(a, b int) bool { return m.took[a] < m.took[b] })
	report := span{Puts: len(m.took), Failed: m.failed, First: m.first, GapMS: millis(m.gap)}
	if len(m.took) > 0 {
		report.P50MS = millis(m.took[len(m.took)/2])
		report.P99MS = millis(m.took[len(m.took)*99/100])
		report.MaxMS = millis(m.took[len(m.took)-1])
	}
	m.gap, m.took, m.failed, m.first = 0, nil, 0, ""
	return report
}

// puts runs n clients that put values until the end. It reports once at the
// beginning, and at each SIGUSR1.
func puts(stopped context.Context, addresses []string, n int, ours bool) error {
	asked := make(chan os.Signal, 1)
	signal.Notify(asked, syscall.SIGUSR1)
	meter := &meter{last: time.Now()}
	ended := make([]atomic.Bool, n)
	for number := 0; number < n; number++ {
		put, err := putter(addresses, ours)
		if err != nil {
			return err
		}
		go func(number int) {
			for turn := 0; stopped.Err() == nil; turn++ {
				began := time.Now()
				err := put(fmt.Sprintf("puts/%d/%d", number, turn%100))
				meter.add(began, err)
				ended[number].Store(true)
				if err != nil {
					// Some errors are returned at once. So make a short pause.
					time.Sleep(time.Millisecond)
				}
			}
		}(number)
	}
	for {
		hanging := 0
		for number := range ended {
			if !ended[number].Swap(false) {
				hanging++
			}
		}
		report := meter.report()
		report.Hanging = hanging
		if err := say(report); err != nil {
			return err
		}
		select {
		case <-stopped.Done():
			return nil
		case <-asked:
		}
	}
}

// putter creates a client, and returns a function that puts a value with it.
func putter(addresses []string, ours bool) (func(key string) error, error) {
	if ours {
		client, err := connectOurs(addresses)
		return func(key string) error { return putOurs(client, key) }, err
	}
	client, err := connect(addresses)
	return func(key string) error {
		ctx, cancel := context.WithTimeout(context.Background(), answerMax)
		defer cancel()
		_, err := client.Put(ctx, key, value)
		return err
	}, err
}

func putOurs(client *dui.Client, key string) error {
	_, err := client.PutConsistent(context.Background(), key, []byte(value), nil)
	return err
}
