// Mirror probe: the proof that a mirror was current at some time.
//
// A quiet watch proves nothing, because its node may be cut off. So the mirror asks the leader for
// the number of entries, and for the revision of the newest one. Any put since the mirror's revision
// would raise the second number, and deletions alone would lower the first.

package dui

import (
	"net/http"
	"net/url"
	"time"
)

const (
	// The time between two probes, and more for each entry, because the leader looks at all of them.
	probeInterval, probeIntervalEach = 5 * time.Second, time.Millisecond
	// WaitFor gives the watch this long before it asks for a probe.
	probeAfter = 100 * time.Millisecond
)

type probe struct {
	Count    int    `json:"count"`
	Newest   uint64 `json:"newest_revision"`
	Revision uint64 `json:"revision"`
	sent     instant
}

func (m *Mirror) keepProbing() {
	for failures := 0; m.ctx.Err() == nil; {
		m.mutex.Lock()
		pause := probeInterval + time.Duration(len(m.state.entries))*probeIntervalEach
		m.mutex.Unlock()
		if failures > 0 {
			pause = growingWait(failures, probeAfter, pause)
		}
		timer := time.NewTimer(pause)
		select {
		case <-timer.C:
		case <-m.probeWanted:
		case <-m.ctx.Done():
		}
		timer.Stop()
		err := m.sendProbe()
		if failures++; err == nil {
			failures = 0
		}
		if m.ctx.Err() == nil {
			m.note(&m.probeErr, err)
		}
	}
}

func (m *Mirror) sendProbe() error {
	m.mutex.Lock()
	isFollowing, listings, before := m.isFollowing, m.listings, m.state.Revision
	m.mutex.Unlock()
	if !isFollowing {
		return nil
	}
	c, sent := m.client, clock()
	path := withQuery("/v1/consistent:count", url.Values{"prefix": {m.prefix}, "newest": {"true"}})
	_, limit := c.poll(0, c.timeout+margin)
	answer, err := do[probe](m.ctx, c, call{method: http.MethodGet, path: path, follows: true}, limit)
	if CodeOf(err) == CodeBadParameter {
		// An older node cannot give the proof.
		return nil
	}
	m.mutex.Lock()
	defer m.mutex.Unlock()
	// The answer must not meet another listing, which may be older or of another cluster. An answer
	// below the mirror's earlier revision comes from a new cluster that the watch has yet to notice.
	if err == nil && m.isFollowing && m.listings == listings && answer.Revision >= before {
		answer.sent, m.probe = sent, &answer
		m.checkProbe()
	}
	return err
}

// checkProbe counts the latest probe if the copy has reached it. The caller holds the mutex.
func (m *Mirror) checkProbe() {
	p := m.probe
	if p == nil {
		return
	}
	if m.state.Revision < p.Revision {
		if m.state.Revision < p.Newest || len(m.state.entries) != p.Count || m.newest() != p.Newest {
			return
		}
		m.moveTo(p.Revision)
	}
	m.currentAt, m.probe = p.sent, nil
}

func (m *Mirror) newest() (revision uint64) {
	for _, entry := range m.state.entries {
		if entry.Revision > revision {
			revision = entry.Revision
		}
	}
	return revision
}
