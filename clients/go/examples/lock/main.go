// Lock runs a command while this program has a lock. If the lock is ending, it asks the
// command to stop. If another client may have the lock, it kills the command.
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
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	lock, err := client.Lock(ctx, name, nil)
	if err != nil {
		return err
	}
	// The lock stays until the command has ended, also after a signal.
	failed := supervise(ctx, lock, command)
	if err := lock.Err(); err != nil {
		failed = fmt.Errorf("the lock is lost: %w", err)
	}
	if err := lock.Release(ctx); failed == nil {
		return err
	}
	return failed
}

func supervise(ctx context.Context, lock *dui.Lock, command []string) error {
	process := exec.Command(command[0], command[1:]...)
	process.Env = append(os.Environ(), fmt.Sprintf("DUI_TOKEN_REVISION=%d", lock.Token))
	process.Stdout, process.Stderr = os.Stdout, os.Stderr
	if err := process.Start(); err != nil {
		return err
	}
	// The release closes both channels of the lock, so this goroutine always ends.
	go func() {
		select {
		case <-lock.Ending():
		case <-ctx.Done():
		}
		_ = process.Process.Signal(syscall.SIGTERM)
		// If the command has ended, this goroutine ends with the program.
		<-lock.Lost()
		_ = process.Process.Kill()
	}()
	return process.Wait()
}
