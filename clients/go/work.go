// Work: how Lead and Once run a function of the program under a lock.

package dui

import (
	"context"
	"errors"
	"fmt"
	"os"
)

// supervise runs work on the caller's goroutine, so a panic reaches the caller. If the lock is
// ending or ctx is done, it gives the work both signals: Ending, and the end of its context.
func (l *Lock) supervise(ctx context.Context, title string, work func(context.Context) error) error {
	working, stop := context.WithCancel(ctx)
	defer stop()
	running, returned := context.WithCancel(context.Background())
	defer returned()
	go func() {
		select {
		case <-running.Done():
			return
		case <-ctx.Done():
			l.kept.askToStop()
		case <-l.Ending():
			stop()
		}
		if grace := l.kept.TTL / endingShare; sleep(running, grace) == nil {
			why := errors.New("it must return when its context is done")
			l.client.log.warn(why, "the work under %s ignores the request to stop", title)
		}
	}()
	return work(working)
}

// letGo releases the lock. The client warns if that fails.
func (l *Lock) letGo() { _ = l.Release(context.Background()) }

func hostname() string {
	if name, err := os.Hostname(); err == nil && name != "" {
		return name
	}
	return "unknown"
}

// thisProcess names the process for people.
func thisProcess() []byte { return []byte(fmt.Sprintf("%s:%d", hostname(), os.Getpid())) }
