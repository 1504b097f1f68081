// Load sends requests to the nodes of a cluster, with the Go client:
//
//	load RATE ADDRESS…
//
// It sends RATE requests a second until it gets SIGTERM. Every second request is a put, and the
// others are gets. At the end, it writes a line of JSON with the number of requests, the number of
// failed requests, how many of these a node has refused, and the first error. DUI_TOKEN has the
// token.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strconv"
	"sync"
	"syscall"
	"time"

	dui "github.com/buming/dui/clients/go"
)

type result struct {
	Requests int    `json:"requests"`
	Failed   int    `json:"failed"`
	Refused  int    `json:"refused"`
	First    string `json:"first"`
}

func main() {
	rate, err := strconv.Atoi(os.Args[1])
	if err != nil || rate < 1 {
		fmt.Fprintln(os.Stderr, "load: RATE is a whole number above 0")
		os.Exit(2)
	}
	stopped, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	ticker := time.NewTicker(time.Second / time.Duration(rate))
	defer ticker.Stop()

	var lock sync.Mutex
	var asked sync.WaitGroup
	var total result
	var clients []*dui.Client
	for number := 0; stopped.Err() == nil; number++ {
		select {
		case <-stopped.Done():
			continue
		case <-ticker.C:
		}
		// A client uses the same node until that node is gone. So new clients are needed, which
		// use all nodes again.
		if number%rate == 0 {
			clients = clientsOf(os.Args[2:])
		}
		asked.Add(1)
		go func(client *dui.Client, number int) {
			defer asked.Done()
			err := ask(client, number)
			lock.Lock()
			defer lock.Unlock()
			total.Requests++
			if err == nil {
				return
			}
			total.Failed++
			var refused *dui.Problem
			if errors.As(err, &refused) {
				total.Refused++
			}
			if total.First == "" {
				total.First = err.Error()
			}
		}(clients[number%len(clients)], number)
	}
	asked.Wait()
	if err := json.NewEncoder(os.Stdout).Encode(total); err != nil {
		os.Exit(1)
	}
}

// clientsOf returns as many clients as there are addresses. Each client can use all addresses, and
// begins with a random one.
func clientsOf(addresses []string) []*dui.Client {
	var clients []*dui.Client
	for range addresses {
		client, err := dui.New(addresses...)
		if err != nil {
			fmt.Fprintln(os.Stderr, "load:", err)
			os.Exit(2)
		}
		clients = append(clients, client.WithToken(os.Getenv("DUI_TOKEN")))
	}
	return clients
}

func ask(client *dui.Client, number int) error {
	key := fmt.Sprintf("load/%d", number%1000)
	if number%2 == 0 {
		_, err := client.Put(context.Background(), key, []byte("value"), nil)
		return err
	}
	_, err := client.Entry(context.Background(), key)
	return err
}
