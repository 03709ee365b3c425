package kvtest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// stopGrace is how long a node stays open for a service that is asked to stop.
	stopGrace = 10 * time.Second
	// restartDelay is the pause before a service that has failed runs again.
	restartDelay = time.Second
)

// RunService runs your service on every running node, and on every node that starts later, also during
// [Cluster.RunFaults]. It calls run on a goroutine of its own for each start of node i, and does not wait for it, so
// run may block while there is no majority. The handles of the node, such as c.Store(i), are valid until run returns.
//
// run serves until ctx ends. It passes to ready what the test needs to call the service, such as an http.Handler.
// [Services.Pick] returns that value until the context that was passed with it ends, or ctx does. So a service that is
// active on only one node passes the context of its leadership.
//
// [Cluster.Stop] cancels ctx, and closes the node once run has returned, or after ten seconds. [Cluster.Crash] first
// cuts the node's power, so the service can write nothing more through that node. The test fails if run has not
// returned a minute after its node has closed.
//
// If run returns an error before ctx ends, the error is logged, and run is called again after a second, as a supervisor
// would restart it. If it returns nil that early, the test fails.
func (c *Cluster) RunService[S any](
	run func(ctx context.Context, i int, ready func(context.Context, S)) error,
) *Services[S] {
	c.t.Helper()
	if run == nil {
		c.t.Fatalf("kvtest: RunService: expected a function, found nil")
	}
	s := &Services[S]{random: rand.New(rand.NewPCG(c.opts.Seed, 1)), added: make(chan struct{})}
	start := func(ctx context.Context, m *member, p *serviceProcess) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		return run(ctx, m.index, func(until context.Context, value S) {
			ended := func() bool { return p.ending.Load() || ctx.Err() != nil || until.Err() != nil }
			s.add(readyService[S]{node: m.index, value: value, ended: ended})
		})
	}
	c.services = append(c.services, start)
	for i := range c.Size() {
		if m := c.member(i); m.running {
			c.startService(m, start)
		}
	}
	return s
}

// Services are the instances of a service that [Cluster.RunService] runs. It is safe for concurrent use.
type Services[S any] struct {
	mu     sync.Mutex
	random *rand.Rand
	ready  []readyService[S]
	// added is closed and replaced when an instance becomes ready.
	added chan struct{}
}

// readyService is one call of a service's function ready.
type readyService[S any] struct {
	node  int
	value S
	ended func() bool
}

// Pick returns a random instance that is ready, as a load balancer would. If nodes are given, it chooses among those.
// It waits until there is one, and fails only if ctx ends first. The instance can stop at any time, so call Pick for
// each request.
func (s *Services[S]) Pick(ctx context.Context, nodes ...int) (S, error) {
	for {
		value, added := s.tryPick(nodes)
		if added == nil {
			return value, nil
		}
		select {
		case <-added:
		case <-ctx.Done():
			return value, fmt.Errorf("kvtest: no instance of the service has become ready: %w", ctx.Err())
		}
	}
}

// tryPick returns an instance, or else a channel that is closed when there may be one.
func (s *Services[S]) tryPick(nodes []int) (value S, added <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ready = slices.DeleteFunc(s.ready, func(r readyService[S]) bool { return r.ended() })
	var candidates []S
	for _, r := range s.ready {
		if len(nodes) == 0 || slices.Contains(nodes, r.node) {
			candidates = append(candidates, r.value)
		}
	}
	if len(candidates) == 0 {
		return value, s.added
	}
	return candidates[s.random.IntN(len(candidates))], nil
}

func (s *Services[S]) add(r readyService[S]) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ready = append(s.ready, r)
	close(s.added)
	s.added = make(chan struct{})
}

// serviceFunc runs a service once.
type serviceFunc func(context.Context, *member, *serviceProcess) error

// serviceProcess is a service on one node, from the node's start to its stop.
type serviceProcess struct {
	// ending is set before the node stops or crashes. The service's errors are expected from then on.
	ending atomic.Bool
	cancel context.CancelFunc
	done   chan struct{}
}

func (c *Cluster) startService(m *member, run serviceFunc) {
	ctx, cancel := context.WithCancel(context.Background())
	p := &serviceProcess{cancel: cancel, done: make(chan struct{})}
	m.services = append(m.services, p)
	go func() {
		defer close(p.done)
		for !p.ending.Load() {
			err := run(ctx, m, p)
			switch {
			case p.ending.Load():
				return
			case err == nil:
				c.t.Errorf("kvtest: the service on node %d returned nil; expected it to run until its context ends", m.index)
				return
			}
			c.t.Logf("kvtest: the service on node %d failed, and restarts in %v: %v", m.index, restartDelay, err)
			select {
			case <-time.After(restartDelay):
			case <-ctx.Done():
			}
		}
	}()
}

// withdrawServices hides the node's services from Pick, without telling them.
func (m *member) withdrawServices() {
	for _, p := range m.services {
		p.ending.Store(true)
	}
}

func (m *member) cancelServices() {
	for _, p := range m.services {
		p.cancel()
	}
}

// awaitServices reports whether the node's services return within a time.
func (m *member) awaitServices(limit time.Duration) bool {
	timeout := time.NewTimer(limit)
	defer timeout.Stop()
	for _, p := range m.services {
		select {
		case <-p.done:
		case <-timeout.C:
			return false
		}
	}
	return true
}

// reapServices waits for the services of a closed node, so that none of them overlaps the node's next start.
func (c *Cluster) reapServices(m *member) {
	if !m.awaitServices(waitLimit) {
		// Not Fatalf, because StopReplicas calls this on other goroutines.
		c.t.Errorf("kvtest: the service on node %d still runs %v after its node has closed; "+
			"expected it to return when its context ends", m.index, waitLimit)
	}
	m.services = nil
}
