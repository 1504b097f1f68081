// Package duitest starts a real dui node for a test.
//
//	func TestGreeting(t *testing.T) {
//		node := duitest.Start(t)
//		_, err := node.Client.PutConsistent(ctx, "shop/greeting", []byte("hello"), nil)
//		...
//	}
//
// It runs the program that DUI_BIN names, or else dui on the PATH.
package duitest

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"
	"time"

	dui "github.com/buming/dui/clients/go"
)

// A node needs about a second. This limit is for a machine under load.
const startMax = 30 * time.Second

// Node is a cluster of one manager that belongs to one test.
type Node struct {
	// Client is a client of the node. It is closed at the end of the test.
	Client *dui.Client
	// Addr is IP:PORT of the node's API, for dui.New or DUI_ADDR.
	Addr string

	// Without a private field, a further field would break programs.
	_ struct{}
}

// Start starts an empty node, and returns when it serves all calls. If that fails, so does
// the test. The node is killed at the end of the test. On Linux, it also ends if the test crashes.
//
// The node listens on free ports of loopback, looks for no other nodes, keeps no files, and ignores
// the variables DUI_*. So tests can run in parallel.
func Start(t testing.TB) *Node {
	t.Helper()
	name := os.Getenv("DUI_BIN")
	if name == "" {
		name = "dui"
	}
	program, err := exec.LookPath(name)
	if err != nil {
		t.Fatalf("duitest: %v: install dui on the PATH, or set DUI_BIN to its path", err)
	}
	running, kill := context.WithCancel(context.Background())
	logs, logged := io.Pipe()
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		logged.CloseWithError(run(running, program, logged))
	}()
	t.Cleanup(func() {
		kill()
		<-ended
	})
	late := time.AfterFunc(startMax, kill)
	defer late.Stop()
	node, err := connect(running, logs)
	if err != nil {
		t.Fatalf("duitest: %s has ended, or was not ready within %s: %v", program, startMax, err)
	}
	t.Cleanup(func() { _ = node.Client.Close() })
	return node
}

// run returns when the node has ended.
func run(ctx context.Context, program string, logs io.Writer) error {
	command := exec.CommandContext(ctx, program, "run",
		"--cluster", fmt.Sprintf("duitest-%d-%d", os.Getpid(), time.Now().UnixNano()), "--discovery", "none",
		"--client-port", "0", "--peer-port", "0", "--health-port", "0", "--log-format", "json")
	command.Stderr, command.Env = logs, []string{}
	for _, variable := range os.Environ() {
		if !strings.HasPrefix(variable, "DUI_") {
			command.Env = append(command.Env, variable)
		}
	}
	endWithParent(command)
	// For Linux, the parent is this thread. No other goroutine may use it, and end it.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	return command.Run()
}

func connect(ctx context.Context, logs io.Reader) (*Node, error) {
	address, err := readAddress(logs)
	// A node whose logs nobody reads would block.
	go func() { _, _ = io.Copy(io.Discard, logs) }()
	if err != nil {
		return nil, err
	}
	client, err := dui.New(address)
	if err != nil {
		return nil, err
	}
	for {
		// The first read needs the leader. A node that is starting also refuses the second one.
		if _, err = client.Leases(ctx); err == nil {
			_, err = client.Services(ctx, dui.ServiceQuery{})
		}
		if !dui.MayPass(err) {
			return &Node{Client: client, Addr: address}, err
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// readAddress reads the logs until the node is ready. Its error has all of them.
func readAddress(logs io.Reader) (string, error) {
	var earlier strings.Builder
	lines := bufio.NewScanner(logs)
	for lines.Scan() {
		var line struct{ Event, Client string }
		if json.Unmarshal(lines.Bytes(), &line) == nil && line.Event == "ready" {
			return line.Client, nil
		}
		earlier.WriteString("\n" + lines.Text())
	}
	err := lines.Err()
	if err == nil {
		err = io.EOF
	}
	return "", fmt.Errorf("%w%s", err, earlier.String())
}
