// Lock watch: one stream on which a node says at once that a held lock is gone.
//
// The stream is only a shortcut. The answer to the next renewal has the same news.

package dui

import (
	"context"
	"encoding/json"
	"sort"
	"time"
)

const (
	// A lock joins the stream after this time, so a short lock costs no request.
	watchAfter = 100 * time.Millisecond
	// The shortest time between two streams for new locks, and more for each lock, because the node
	// checks them all at each opening.
	watchInterval, watchIntervalEach = 250 * time.Millisecond, time.Millisecond
	// The limits of a node for one request.
	watchedMax, watchBytesMax = 10_000, 8 << 20
)

type lockWatch struct {
	keeper *keeper
	stop   context.CancelFunc
	// It says that a lock may be missing from the stream.
	joined chan struct{}
}

// addLock and removeLock are called with the mutex.
func (k *keeper) addLock() {
	if k.locks++; k.locks == 1 {
		ctx, stop := context.WithCancel(k.ctx)
		k.watch = &lockWatch{keeper: k, stop: stop, joined: make(chan struct{}, 1)}
		go k.watch.run(ctx)
	}
	notify(k.watch.joined)
}

func (k *keeper) removeLock() {
	if k.locks--; k.locks == 0 {
		k.watch.stop()
	} else if k.locks >= watchedMax {
		notify(k.watch.joined)
	}
}

func (w *lockWatch) interval() time.Duration {
	w.keeper.client.life.mutex.Lock()
	defer w.keeper.client.life.mutex.Unlock()
	return watchInterval + time.Duration(w.keeper.locks)*watchIntervalEach
}

func (w *lockWatch) run(ctx context.Context) {
	c := w.keeper.client
	// The watch chooses its own node. A node that lacks the route still serves all other calls.
	address, failures := c.Address(), 0
	var open *stream
	var opened time.Time
	var ended chan error
	for pause := watchAfter; sleep(ctx, pause) == nil; {
		var err error
		if request, hasNew := w.request(open == nil); hasNew {
			if open != nil {
				open.cancel()
			}
			opened, ended = time.Now(), make(chan error, 1)
			if open, err = c.openStream(ctx, request, address); err == nil {
				go w.read(open, ended)
			}
		}
		if err == nil {
			select {
			case <-ctx.Done():
			case <-w.joined:
			case err = <-ended:
				if time.Since(opened) > waitMax {
					failures = 0
				}
			}
		}
		if pause = w.interval() - time.Since(opened); pause < watchAfter {
			pause = watchAfter
		}
		if err != nil && ctx.Err() == nil {
			if !isOldNode(err) {
				c.log.debug(err, "the watch of locks at %s has ended", address)
			}
			failures++
			open, ended, address = nil, nil, c.nodes.after(address)
			pause += watchBackoff(failures/len(c.nodes.bases), err)
		}
	}
}

// watchBackoff returns the further pause after all nodes have failed this many times.
func watchBackoff(passes int, err error) time.Duration {
	switch {
	case passes == 0:
		return 0
	case !isOldNode(err):
		return wait(passes)
	case passes > 6:
		return oldNodePeriod
	}
	return time.Second << (passes - 1)
}

// request names the oldest locks. It returns false if the open stream has all of them.
func (w *lockWatch) request(isClosed bool) (request call, hasNew bool) {
	w.keeper.client.life.mutex.Lock()
	defer w.keeper.client.life.mutex.Unlock()
	select {
	case <-w.joined:
	default:
	}
	var locks []*kept
	now := clock()
	for _, l := range w.keeper.leases {
		if l.isLock && now.sub(l.heldSince) >= watchAfter {
			locks = append(locks, l)
		} else if l.isLock {
			notify(w.joined)
		}
	}
	sort.Slice(locks, func(i, j int) bool { return locks[i].heldSince < locks[j].heldSince })
	var list leaseList
	for index, l := range locks {
		if index == watchedMax || !list.add(l.wire, watchBytesMax) {
			break
		}
		hasNew = hasNew || isClosed || !l.isWatched
		l.isWatched = true
	}
	return list.call("/v1/leases:watch"), hasNew
}

func (w *lockWatch) read(open *stream, ended chan<- error) {
	defer open.close()
	for {
		message, err := open.next()
		if err != nil {
			ended <- err
			return
		}
		var failed leaseFailure
		if message.event == "failed" && json.Unmarshal([]byte(message.data), &failed) == nil {
			w.handleFailure(failed)
		}
	}
}

func (w *lockWatch) handleFailure(failed leaseFailure) {
	w.keeper.client.life.mutex.Lock()
	defer w.keeper.client.life.mutex.Unlock()
	if l, why := w.keeper.leases[failed.ID], failed.problem(); l != nil && isGone(why) {
		l.lose(why)
	}
}
