// Report: how a client tells the program what happens in the background.

package dui

import (
	"fmt"
	"log"
	"sync"
	"time"
)

// One outage can end thousands of locks. So a period has only a few warnings of one kind.
const (
	warningsMax   = 10
	warningPeriod = 10 * time.Second
)

// Report is something that a client has noticed; see WithLog. It contains no secret.
type Report struct {
	// Warning is true if people should know: a lock or a lease is ending or lost, a release has
	// failed, a key blocks a wait, a follower or a mirror is behind or refused, or the program's
	// work fails or does not stop. It is false for retries.
	Warning bool
	// Text is one line for people. It ends with the text of Err.
	Text string
	// Err is the cause.
	Err error

	// Without a private field, a further field would break programs.
	_ struct{}
}

// WithLog returns a client that passes all its reports to hook. The two clients share their
// connections. By default, or if hook is nil, a client prints only warnings, with package log.
//
// Several goroutines can call hook at the same time. After 10 warnings of one kind within 10 s,
// further ones arrive with Warning false.
func (c *Client) WithLog(hook func(Report)) *Client {
	other := *c
	other.log = &reporter{hook: hook}
	return &other
}

type reporter struct {
	hook  func(Report)
	mutex sync.Mutex
	// The key is the format of a warning.
	periods map[string]period
}

type period struct {
	ends     instant
	warnings int
}

// warn and debug call the program's hook, so the caller must hold no mutex.
func (r *reporter) warn(err error, format string, values ...any) {
	text, count := fmt.Sprintf(format, values...), r.count(format)
	if count == warningsMax {
		text += " (further warnings of this kind are left out for some seconds)"
	}
	report := Report{Warning: count <= warningsMax, Text: text + ": " + err.Error(), Err: err}
	if r.hook != nil {
		r.hook(report)
	} else if report.Warning {
		log.Print("dui: ", report.Text)
	}
}

func (r *reporter) debug(err error, format string, values ...any) {
	if r.hook != nil {
		r.hook(Report{Text: fmt.Sprintf(format, values...) + ": " + err.Error(), Err: err})
	}
}

// count returns the number of this warning in the present period of its kind.
func (r *reporter) count(kind string) int {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	if r.periods == nil {
		r.periods = map[string]period{}
	}
	present := r.periods[kind]
	if now := clock(); now >= present.ends {
		present = period{ends: now.add(warningPeriod)}
	}
	present.warnings++
	r.periods[kind] = present
	return present.warnings
}
