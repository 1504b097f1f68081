// Lock runs a command while this program has a lock. If another client may have the
// lock, it kills the command.
//
//	go run ./examples/lock 127.0.0.1:7777 nightly ./report.sh
//
// The command gets the fencing token in the variable DUI_TOKEN_REVISION. For a
// cluster of "dui init", give an https:// address, and set DUI_TOKEN and DUI_CA_FILE.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/exec"
	"os/signal"
	"syscall"

	dui "github.com/buming/dui/clients/go"
)

func main() {
	if len(os.Args) < 4 {
		log.Fatal("give the address of a node, the name of a lock, and a command")
	}
	client, err := connect(os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	if err := run(client, os.Args[2], os.Args[3:]); err != nil {
		log.Fatal(err)
	}
}

// connect returns a client with the token and the CA from the environment.
func connect(address string) (*dui.Client, error) {
	client, err := dui.New(address)
	if err != nil {
		return nil, err
	}
	if token := os.Getenv("DUI_TOKEN"); token != "" {
		client = client.WithToken(token)
	}
	if ca := os.Getenv("DUI_CA_FILE"); ca != "" {
		return client.WithCAFile(ca)
	}
	return client, nil
}

func run(client *dui.Client, name string, command []string) error {
	lock, err := client.Lock(context.Background(), name, nil)
	if err != nil {
		return err
	}
	// If this program is stopped, it waits for the command before it releases the lock.
	certain, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	go func() {
		select {
		case <-lock.Lost():
			stop()
		case <-certain.Done():
		}
	}()
	process := exec.CommandContext(certain, command[0], command[1:]...)
	process.Env = append(os.Environ(), fmt.Sprintf("DUI_TOKEN_REVISION=%d", lock.Token))
	process.Stdout, process.Stderr = os.Stdout, os.Stderr
	failed := process.Run()
	if err := lock.Release(context.Background()); err != nil {
		return err
	}
	return failed
}
