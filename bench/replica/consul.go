// Consul's leader election through its HTTP API: a session acquires a key, and the others block on that key.

package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"time"
)

// A consul is the address of an agent.
type consul string

// lock has no lock-delay, and no pause between its attempts. The session also ends if one of the checks fails.
func (c consul) lock(name string, checks ...string) {
	var session struct{ ID string }
	c.ask("PUT", "session/create", map[string]any{"TTL": ttl.String(), "LockDelay": "0s", "Checks": append(checks, "serfHealth")}, &session)
	go func() {
		// Consul's own client renews as often.
		for range time.Tick(*ttl / 2) {
			c.ask("PUT", "session/renew/"+session.ID, nil, nil)
		}
	}()
	say("stands")
	for index := "0"; ; {
		var isHeld bool
		if c.ask("PUT", "kv/"+name+"?acquire="+session.ID, nil, &isHeld); isHeld {
			work()
		}
		for isTaken := true; isTaken; {
			var entries []struct{ Session string }
			index = c.ask("GET", "kv/"+name+"?index="+index, nil, &entries).Get("X-Consul-Index")
			isTaken = entries[0].Session != ""
		}
	}
}

// tcpCheck opens a port, lets the agent connect to it each second, and returns the id of that check.
func (c consul) tcpCheck() string {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	go func() {
		for {
			must(listener.Accept()).Close()
		}
	}()
	id := fmt.Sprint("replica-", os.Getpid())
	c.ask("PUT", "agent/check/register", map[string]any{"Name": id, "TCP": listener.Addr().String(), "Interval": "1s", "Status": "passing"}, nil)
	return id
}

func (c consul) ask(method, path string, body, answer any) http.Header {
	request := must(http.NewRequest(method, "http://"+string(c)+"/v1/"+path, bytes.NewReader(must(json.Marshal(body)))))
	response := must(http.DefaultClient.Do(request))
	defer response.Body.Close()
	text := must(io.ReadAll(response.Body))
	if response.StatusCode != http.StatusOK {
		log.Fatalf("%s %s: %s %s", method, path, response.Status, text)
	}
	if answer != nil {
		check(json.Unmarshal(text, answer))
	}
	return response.Header
}
