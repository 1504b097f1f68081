// The player of the Go client in the test of the contract.
//
// It reads one command a line, and never blocks on one. It prints one event a line: the time, the
// event, a name, and the rest. It uses the client as the manual does, and judges nothing.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/exec"
	"sort"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	dui "github.com/buming/dui/clients/go"
)

type player struct {
	client *dui.Client
	// By name: the *dui.Lock that was last held, and the context.CancelFunc of a wait or follower.
	locks, cancels sync.Map
	// By name: the context.CancelFunc that makes the work of lead return, the *dui.Mirror, and the
	// *dui.ServiceMirror.
	returns, mirrors, services sync.Map
	// The clients that hold instances. Only the goroutine that reads commands uses this.
	holders []*dui.Client
}

func main() {
	p := &player{client: connect()}
	say("ready", "-")
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		if words := strings.Fields(lines.Text()); len(words) >= 2 {
			p.start(words[0], words[1], words[2:])
		}
	}
}

func connect() *dui.Client {
	client, err := dui.FromEnv()
	if err != nil {
		log.Fatal(err)
	}
	return client.WithLog(func(report dui.Report) {
		if report.Warning {
			say("log", "-", report.Text)
		}
	})
}

func (p *player) start(command, name string, rest []string) {
	switch command {
	case "lock", "elect":
		go p.take(p.cancellable(name), command, name, rest)
	case "cancel":
		if cancel, has := p.cancels.Load(name); has {
			cancel.(context.CancelFunc)()
		}
	case "lead":
		go p.lead(p.cancellable(name), name, seconds(rest[0]), strings.Join(rest[1:], ""))
	case "once":
		go p.once(p.cancellable(name), name, seconds(rest[0]), seconds(rest[1]), len(rest) > 2)
	case "mirror":
		go p.mirror(p.cancellable(name), name)
	case "await":
		go p.await(name, uint64(number(rest[0])))
	case "age":
		if mirror := p.mirrorOf(name); mirror != nil {
			say("age", name, fmt.Sprintf("%.3f", mirror.Age().Seconds()))
		}
	case "pick":
		go p.pick(name)
	case "release":
		if end, leads := p.returns.Load(name); leads {
			end.(context.CancelFunc)()
		} else {
			go p.release(name)
		}
	case "tied":
		lock, has := p.locks.Load(name)
		say("tied", name, yesOrNo(has && lock.(*dui.Lock).IsTied()))
	case "check":
		lock, has := p.locks.Load(name)
		say("certain", name, yesOrNo(has && lock.(*dui.Lock).Err() == nil))
	case "many":
		go p.many(name, int(number(rest[0])), seconds(rest[1]))
	case "follow":
		go p.follow(p.cancellable(name), name)
	case "observe":
		go p.observe(p.cancellable(name), name)
	case "hold":
		first, _, _ := strings.Cut(os.Getenv("DUI_ADDR"), ",")
		os.Setenv("DUI_ADDR", first)
		client := connect()
		p.holders = append(p.holders, client)
		go hold(client, name)
	case "fork":
		go fork()
	case "close":
		go closeAll(append([]*dui.Client{p.client}, p.holders...))
	default:
		log.Fatalf("unknown command %q", command)
	}
}

func (p *player) cancellable(name string) context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	p.cancels.Store(name, cancel)
	return ctx
}

func (p *player) take(ctx context.Context, command, name string, rest []string) {
	options, isTry := &dui.LockOptions{TTL: seconds(rest[0])}, len(rest) > 1 && seconds(rest[1]) == 0
	if len(rest) > 1 && !(isTry && command == "lock") {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, seconds(rest[1]))
		defer cancel()
	}
	var lock *dui.Lock
	var err error
	switch {
	case command == "elect":
		var leadership *dui.Leadership
		if leadership, err = p.client.Campaign(ctx, name, []byte("player"), options); err == nil {
			lock = leadership.Lock
		}
	case isTry:
		if lock, err = p.client.TryLock(ctx, name, options); lock == nil && err == nil {
			err = &dui.Problem{Code: dui.CodeLockHeld, Detail: "the lock is not free"}
		}
	default:
		lock, err = p.client.Lock(ctx, name, options)
	}
	if err != nil {
		fail(name, err)
		return
	}
	p.locks.Store(name, lock)
	say("held", name, lock.Token)
	<-lock.Ending()
	say("stop", name)
	<-lock.Lost()
	say("lost", name)
}

func (p *player) release(name string) {
	lock, has := p.locks.Load(name)
	if !has {
		fail(name, errors.New("the player has never held this lock"))
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	for range [2]struct{}{} {
		if err := lock.(*dui.Lock).Release(ctx); err != nil {
			fail(name, err)
			return
		}
	}
	say("released", name)
}

func (p *player) many(prefix string, count int, ttl time.Duration) {
	var taking sync.WaitGroup
	var held atomic.Int64
	for index := 0; index < count; index++ {
		taking.Add(1)
		go func(name string) {
			lock, err := p.client.Lock(context.Background(), name, &dui.LockOptions{TTL: ttl})
			if err != nil {
				fail(name, err)
				taking.Done()
				return
			}
			p.locks.Store(name, lock)
			held.Add(1)
			taking.Done()
			<-lock.Lost()
			say("lost", name)
		}(prefix + strconv.Itoa(index))
	}
	taking.Wait()
	say("held", prefix, held.Load())
}

// goesOn returns the argument failed of a follower.
func goesOn(name string) func(error) bool {
	return func(err error) bool {
		if dui.MayPass(err) {
			say("behind", name)
		} else {
			fail(name, err)
		}
		return dui.MayPass(err)
	}
}

func (p *player) follow(ctx context.Context, prefix string) {
	state := map[string]string{}
	for updates := range p.client.FollowRevisions(ctx, prefix, goesOn(prefix)) {
		for _, update := range updates {
			if update.Change == dui.Put {
				state[update.Item.Key] = string(update.Item.Value)
			} else {
				delete(state, update.Item.Key)
			}
		}
		var pairs []string
		for key := range state {
			pairs = append(pairs, key)
		}
		sort.Strings(pairs)
		for index, key := range pairs {
			pairs[index] += "=" + state[key]
		}
		say("state", prefix, strings.Join(pairs, ","))
	}
	say("ended", prefix)
}

func (p *player) observe(ctx context.Context, name string) {
	for leader := range p.client.Observe(ctx, name, goesOn(name)) {
		if leader == nil {
			say("leader", name, "-")
		} else {
			say("leader", name, leader.Token)
		}
	}
	say("ended", name)
}

func hold(client *dui.Client, name string) {
	if _, err := client.KeepInstance(context.Background(), dui.Registration{Name: name, Port: 80}); err != nil {
		fail(name, err)
		return
	}
	say("held", name, 0)
}

func fork() {
	if err := exec.Command("true").Run(); err != nil {
		fail("-", err)
		return
	}
	say("forked", "-")
}

func closeAll(clients []*dui.Client) {
	for _, client := range clients {
		// The client warns of each release that has failed.
		_ = client.Close()
	}
	say("closed", "-")
}

var output sync.Mutex

func say(words ...any) {
	output.Lock()
	defer output.Unlock()
	now := time.Now().UnixMicro()
	line := strings.ReplaceAll(strings.TrimSpace(fmt.Sprintln(words...)), "\n", " ")
	fmt.Printf("%d.%06d %s\n", now/1e6, now%1e6, line)
}

func fail(name string, err error) { say("failed", name, codeOf(err), err) }

func codeOf(err error) string {
	if errors.Is(err, context.Canceled) {
		return "cancelled"
	}
	if code := dui.CodeOf(err); code != "" {
		return string(code)
	}
	return "-"
}

func yesOrNo(is bool) string {
	if is {
		return "yes"
	}
	return "no"
}

func number(text string) float64 {
	value, err := strconv.ParseFloat(text, 64)
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func seconds(text string) time.Duration { return time.Duration(number(text) * float64(time.Second)) }
