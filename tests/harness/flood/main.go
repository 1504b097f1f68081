// Flood sends one request in a loop on many connections, as a careless program would. Its argument is a file with the
// plan. It prints its counts as a line of JSON at its start and at each SIGUSR1, and ends after the plan's seconds.
package main

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// counter is replaced in the path and in a small body. The number has the same length, so protobuf stays valid.
const counter = "NNNNNNNN"

var plan struct {
	URLs                    []string
	CA, Token, Method, Path string
	Body                    []byte
	Connections, Seconds    int
}

var (
	numbers atomic.Int64
	mutex   sync.Mutex
	// Statuses of HTTP, "grpc N", or "broken".
	answers = map[string]int{}
	slowest time.Duration
)

func main() {
	text, err := os.ReadFile(os.Args[1])
	if err != nil || json.Unmarshal(text, &plan) != nil {
		log.Fatal("no plan: ", err)
	}
	trusted := &tls.Config{RootCAs: x509.NewCertPool()}
	trusted.RootCAs.AppendCertsFromPEM([]byte(plan.CA))
	reports, end := make(chan os.Signal, 1), time.After(time.Duration(plan.Seconds)*time.Second)
	signal.Notify(reports, syscall.SIGUSR1)
	for i := 0; i < plan.Connections; i++ {
		transport := &http.Transport{TLSClientConfig: trusted.Clone(), ForceAttemptHTTP2: plan.Method == "GRPC"}
		go loop(transport, plan.URLs[i%len(plan.URLs)])
	}
	for {
		mutex.Lock()
		json.NewEncoder(os.Stdout).Encode(map[string]any{"answers": answers, "slowest_s": slowest.Seconds()})
		mutex.Unlock()
		select {
		case <-reports:
		case <-end:
			return
		}
	}
}

func loop(transport *http.Transport, url string) {
	for {
		began := time.Now()
		status := ask(transport, url)
		mutex.Lock()
		answers[status]++
		if took := time.Since(began); took > slowest {
			slowest = took
		}
		mutex.Unlock()
		if status == "broken" {
			time.Sleep(time.Second)
		}
	}
}

func ask(transport *http.Transport, url string) string {
	number, body := fmt.Sprintf("%08d", numbers.Add(1)), plan.Body
	if len(body) < 1<<14 {
		body = bytes.ReplaceAll(body, []byte(counter), []byte(number))
	}
	request, err := http.NewRequest(plan.Method, url+strings.ReplaceAll(plan.Path, counter, number), bytes.NewReader(body))
	if err != nil {
		log.Fatal(err)
	}
	if plan.Method == "GRPC" {
		request.Method = http.MethodPost
		request.Header.Set("Content-Type", "application/grpc")
	}
	if plan.Token != "" {
		request.Header.Set("Authorization", "Bearer "+plan.Token)
	}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return "broken"
	}
	defer response.Body.Close()
	if _, err := io.Copy(io.Discard, response.Body); err != nil {
		return "broken"
	}
	if plan.Method == "GRPC" {
		return "grpc " + response.Header.Get("Grpc-Status") + response.Trailer.Get("Grpc-Status")
	}
	return fmt.Sprint(response.StatusCode)
}
