package duitest

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	dui "github.com/buming/dui/clients/go"
	_ "github.com/buming/dui/clients/go/internal/built"
)

func TestEachNodeIsPrivateAndEndsWithItsTest(t *testing.T) {
	t.Setenv("DUI_ROLE", "worker")
	t.Setenv("DUI_CONFIG", "/no/such/file")
	var address string
	t.Run("two nodes", func(t *testing.T) {
		for _, node := range []*Node{Start(t), Start(t)} {
			if _, err := node.Client.PutConsistent(context.Background(), "k", nil, &dui.ConsistentOptions{IfAbsent: true}); err != nil {
				t.Fatal(err)
			}
			address = node.Addr
		}
	})
	if _, err := net.Dial("tcp", address); err == nil {
		t.Fatal("the node has outlived its test")
	}
}

// child runs this test in another process, which only starts a node and prints its address.
func child(t *testing.T) *exec.Cmd {
	if os.Getenv("IS_CHILD") != "" {
		fmt.Println(Start(t).Addr)
		_, _ = io.Copy(io.Discard, os.Stdin)
		t.FailNow()
	}
	command := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
	command.Env = append(os.Environ(), "IS_CHILD=1")
	return command
}

func TestANodeEndsWithAKilledTest(t *testing.T) {
	command := child(t)
	input, _ := command.StdinPipe()
	defer input.Close()
	output, _ := command.StdoutPipe()
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	address, _ := bufio.NewReader(output).ReadString('\n')
	client, err := dui.New(strings.TrimSpace(address))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	watch, err := client.Watch(ctx, dui.WatchFilter{}, "")
	if err != nil {
		t.Fatal(err)
	}
	_ = command.Process.Kill()
	_ = command.Wait()
	for range watch.C {
	}
	if ctx.Err() != nil {
		t.Fatal("the node has outlived its test")
	}
}

func TestAMissingOrFailingProgramIsExplained(t *testing.T) {
	for program, words := range map[string]string{"/no/such/dui": "set DUI_BIN", "false": "exit status 1"} {
		command := child(t)
		command.Env = append(command.Env, "DUI_BIN="+program)
		if output, _ := command.CombinedOutput(); !strings.Contains(string(output), words) {
			t.Fatalf("%q lacks %q", output, words)
		}
	}
}
