// Clock: the time by which a lease is certain.
//
// The wall clock can jump, and the monotonic clock of Go stops while the machine sleeps. With
// either one, a holder could trust a lease that has ended. Linux has a clock without both faults.

package dui

import "time"

// instant is a reading of clock. Only differences between readings have a meaning.
type instant time.Duration

func (i instant) add(span time.Duration) instant { return i + instant(span) }

func (i instant) sub(earlier instant) time.Duration { return time.Duration(i - earlier) }

var processStart = time.Now()

func monotonic() instant { return instant(time.Since(processStart)) }
