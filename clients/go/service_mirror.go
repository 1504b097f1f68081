// Service mirror: a copy in memory of the healthy instances of one service.

package dui

import (
	"context"
	"fmt"
	"math/rand"
	"net/http"
)

// ServiceMirror is a live list of healthy instances; see Client.MirrorService. Many goroutines can
// use it at the same time. Do not change the maps and slices of its instances.
type ServiceMirror struct {
	mirroring
	instances []Instance
	random    *rand.Rand
}

// MirrorService returns a copy in memory of the healthy instances of a service. If tag is not empty,
// it has only the instances with this tag. It is loaded, and it ends, as with Mirror.
func (c *Client) MirrorService(ctx context.Context, name, tag string) (*ServiceMirror, error) {
	if name == "" {
		// The query would select all services.
		return nil, &Problem{Status: http.StatusBadRequest, Code: CodeBadService, Detail: "the name of the service is empty"}
	}
	m := &ServiceMirror{random: rand.New(rand.NewSource(int64(chance() * (1 << 53))))}
	known := &knownInstances{selected: ServiceQuery{Name: name, Tag: tag, Healthy: true}}
	err := m.begin(ctx, c, fmt.Sprintf("the mirror of the service %q", name), func(f *follower) {
		updates, isAnswered := known.ask(f)
		if !isAnswered {
			// The next request does not wait, so the end of the outage shows at once.
			known.selected.After = 0
			return
		}
		m.mutex.Lock()
		defer m.mutex.Unlock()
		m.instances = known.list
		m.setLoaded(clock())
		if len(updates) > 0 {
			m.announce()
		}
	})
	if err != nil {
		return nil, err
	}
	return m, nil
}

// Instances returns the healthy instances. It makes no request.
func (m *ServiceMirror) Instances() []Instance {
	m.mutex.Lock()
	defer m.mutex.Unlock()
	return append([]Instance(nil), m.instances...)
}

// Pick returns a healthy instance at random, by weight, or nil if there is none. It makes no request.
// An instance with the weight 0 is picked only if all have that weight.
func (m *ServiceMirror) Pick() *Instance {
	m.mutex.Lock()
	defer m.mutex.Unlock()
	if len(m.instances) == 0 {
		return nil
	}
	var total int64
	for index := range m.instances {
		total += int64(m.instances[index].Weight)
	}
	index := 0
	if total == 0 {
		index = m.random.Intn(len(m.instances))
	} else {
		for rest := m.random.Int63n(total); rest >= int64(m.instances[index].Weight); index++ {
			rest -= int64(m.instances[index].Weight)
		}
	}
	picked := m.instances[index]
	return &picked
}

// OnChange calls back with the healthy instances after each later change; see Mirror.OnChange.
func (m *ServiceMirror) OnChange(callback func([]Instance)) {
	m.listen(func() { callback(m.Instances()) })
}
