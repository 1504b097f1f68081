// The commands for leaders, jobs and mirrors.

package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	dui "github.com/buming/dui/clients/go"
)

var errWork = errors.New("the work fails, as it was told to")

func (p *player) lead(ctx context.Context, name string, ttl time.Duration, mode string) {
	err := p.client.Lead(ctx, name, func(ctx context.Context, leadership *dui.Leadership) error {
		released, release := context.WithCancel(context.Background())
		defer release()
		p.returns.Store(name, release)
		p.locks.Store(name, leadership.Lock)
		say("held", name, leadership.Token)
		defer say("idle", name)
		if mode == "fails" {
			return errWork
		}
		select {
		case <-released.Done():
			return nil
		case <-ctx.Done():
			say("stop", name)
		}
		if mode == "deaf" {
			<-released.Done()
			guarded := &dui.ConsistentOptions{Lock: leadership.Lock}
			if _, err := p.client.PutConsistent(context.Background(), name+".late", []byte("late"), guarded); err != nil {
				say("wrote", name, codeOf(err))
			} else {
				say("wrote", name, "yes")
			}
		}
		return nil
	}, &dui.LeadOptions{TTL: ttl})
	p.returns.Delete(name)
	if err != nil && !errors.Is(err, dui.ErrClosed) {
		fail(name, err)
		return
	}
	say("ended", name)
}

func (p *player) once(ctx context.Context, name string, cooldown, span time.Duration, fails bool) {
	ran, err := p.client.Once(ctx, name, cooldown, func(ctx context.Context, lock *dui.Lock) error {
		p.locks.Store(name, lock)
		say("held", name, lock.Token)
		select {
		case <-time.After(span):
		case <-ctx.Done():
			say("stop", name)
		}
		if fails {
			return errWork
		}
		return nil
	}, nil)
	if err != nil {
		fail(name, err)
		return
	}
	say("ran", name, yesOrNo(ran))
}

func (p *player) mirror(ctx context.Context, prefix string) {
	mirror, err := p.client.Mirror(ctx, prefix)
	if err != nil {
		fail(prefix, err)
		return
	}
	p.mirrors.Store(prefix, mirror)
	// The first state and the callbacks come from two goroutines. Each takes its snapshot under the
	// mutex, so the events keep their order.
	var telling sync.Mutex
	tell := func(dui.Snapshot) {
		telling.Lock()
		defer telling.Unlock()
		if ctx.Err() == nil {
			say("state", prefix, describe(mirror.Snapshot()))
		}
	}
	mirror.OnChange(tell)
	tell(dui.Snapshot{})
	<-ctx.Done()
	mirror.Close()
	telling.Lock()
	defer telling.Unlock()
	say("ended", prefix)
}

func (p *player) mirrorOf(prefix string) *dui.Mirror {
	mirror, has := p.mirrors.Load(prefix)
	if !has {
		fail(prefix, errors.New("the player has no mirror of this prefix"))
		return nil
	}
	return mirror.(*dui.Mirror)
}

func (p *player) await(prefix string, revision uint64) {
	mirror := p.mirrorOf(prefix)
	if mirror == nil {
		return
	}
	if err := mirror.WaitFor(context.Background(), revision); err != nil {
		fail(prefix, err)
		return
	}
	say("awaited", prefix, describe(mirror.Snapshot()))
}

func describe(snapshot dui.Snapshot) string {
	var pairs []string
	for _, entry := range snapshot.Entries() {
		pairs = append(pairs, entry.Key+"="+string(entry.Value))
	}
	return fmt.Sprint(snapshot.Revision, " ", strings.Join(pairs, ","))
}

func (p *player) pick(name string) {
	service, has := p.services.Load(name)
	if !has {
		mirror, err := p.client.MirrorService(context.Background(), name, "")
		if err != nil {
			fail(name, err)
			return
		}
		if service, has = p.services.LoadOrStore(name, mirror); has {
			mirror.Close()
		}
	}
	if instance := service.(*dui.ServiceMirror).Pick(); instance != nil {
		say("picked", name, instance.Port)
	} else {
		say("picked", name, "-")
	}
}
