package lookup

import (
	"context"
	"errors"
	"maps"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// Prompt is how long a lookup may take before callers continue with the previous result.
	Prompt = 100 * time.Millisecond
	// Failover is long enough for a lookup that passes two dead name servers, or whose AAAA queries are dropped.
	Failover = 12 * time.Second
	// limit ends a lookup. It allows for two dead name servers with each of five search domains.
	limit = time.Minute
	// keep is for how long a result is remembered if nobody asks for its name.
	keep = time.Minute
)

// ErrPending is in the *net.DNSError for a name whose lookup is running, and that has no earlier result.
var ErrPending = errors.New("DNS has not answered yet")

// System asks net.DefaultResolver for the IP addresses of hosts. Like that resolver, it belongs to the process: it is
// never closed. Its lookups end by themselves, or with the last client or node that holds it.
var System = &Table{Resolve: resolveHost}

func resolveHost(ctx context.Context, host string) (found []string, err error) {
	ips, err := net.DefaultResolver.LookupIPAddr(ctx, host)
	for _, ip := range ips {
		found = append(found, ip.String())
	}
	return found, err
}

// Result is the outcome of a lookup.
type Result struct {
	// Addresses is shared with other callers, and must not be changed.
	Addresses []string
	Err       error
	// Took is how long the lookup took, or how long its successor has been running if that is longer.
	Took time.Duration
}

// Table runs at most one lookup for each name. Its methods are safe for concurrent use.
type Table struct {
	// Resolve looks a name up. It must return when its context ends.
	Resolve func(ctx context.Context, name string) ([]string, error)

	running sync.WaitGroup

	mu      sync.Mutex
	latest  map[string]*attempt
	sweptAt time.Time
	closed  bool
	holders int
}

// attempt is one lookup.
type attempt struct {
	began  time.Time
	cancel context.CancelFunc
	// waiting counts the calls that use the attempt.
	waiting atomic.Int32
	// previous is the result of the lookup before, or has ErrPending.
	previous Result
	// result is set, under Table.mu, before done is closed. Until then, ended is zero.
	result Result
	ended  time.Time
	done   chan struct{}
}

// Poll starts a lookup unless one is running, and waits until that is as old as patience, or ctx ends. It then returns
// the previous result instead. If the previous lookup was slow too, it does not wait.
func (t *Table) Poll(ctx context.Context, name string, patience time.Duration) Result {
	a := t.start(name)
	defer a.waiting.Add(-1)
	return a.poll(ctx, patience)
}

// Await is Poll for a caller that can do nothing without an address. If the previous lookup found none, it waits
// for the running one until ctx ends.
func (t *Table) Await(ctx context.Context, name string) Result {
	a := t.start(name)
	defer a.waiting.Add(-1)
	if r := a.poll(ctx, Prompt); r.Err == nil {
		return r
	}
	select {
	case <-a.done:
	case <-ctx.Done():
	}
	return a.current()
}

// Hold registers a user of the table, and returns a function that ends that use. When the last use ends, the lookups
// for which nobody waits are canceled and forgotten, so that no goroutine outlives the program's clients and nodes.
func (t *Table) Hold() (release func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.holders++
	return sync.OnceFunc(func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.holders--
		if t.holders > 0 {
			return
		}
		for name, a := range t.latest {
			if a.ended.IsZero() && a.waiting.Load() == 0 {
				a.cancel()
				delete(t.latest, name)
			}
		}
	})
}

// Close ends the running lookups, and waits for them. Later ones fail.
func (t *Table) Close() {
	t.mu.Lock()
	t.closed = true
	for _, a := range t.latest {
		a.cancel()
	}
	t.mu.Unlock()
	t.running.Wait()
}

// start returns the running lookup of a name, which may be new. It counts the caller as waiting.
func (t *Table) start(name string) *attempt {
	t.mu.Lock()
	defer t.mu.Unlock()
	last := t.latest[name]
	if last != nil && last.ended.IsZero() {
		last.waiting.Add(1)
		return last
	}
	a := &attempt{began: time.Now(), done: make(chan struct{})}
	a.waiting.Add(1)
	if t.closed {
		a.result.Err = net.ErrClosed
		close(a.done)
		return a
	}
	a.previous.Err = &net.DNSError{
		UnwrapErr: ErrPending, Err: ErrPending.Error(), Name: name, IsTimeout: true, IsTemporary: true,
	}
	if last != nil && !last.isExpired() {
		a.previous = last.result
	}
	t.remember(name, a)
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	a.cancel = cancel
	t.running.Go(func() {
		defer cancel()
		addresses, err := t.Resolve(ctx, name)
		t.mu.Lock()
		defer t.mu.Unlock()
		a.ended = time.Now()
		a.result = Result{Addresses: addresses, Err: err, Took: a.ended.Sub(a.began)}
		close(a.done)
	})
	return a
}

// remember records a lookup, and now and then drops the expired ones. t.mu is held.
func (t *Table) remember(name string, a *attempt) {
	if t.latest == nil {
		t.latest = map[string]*attempt{}
	}
	if time.Since(t.sweptAt) >= keep {
		maps.DeleteFunc(t.latest, func(_ string, old *attempt) bool { return old.isExpired() })
		t.sweptAt = time.Now()
	}
	t.latest[name] = a
}

// isExpired reports whether the result is too old to be used. Table.mu is held.
func (a *attempt) isExpired() bool { return !a.ended.IsZero() && time.Since(a.ended) >= keep }

func (a *attempt) poll(ctx context.Context, patience time.Duration) Result {
	if a.previous.Took <= Prompt {
		timer := time.NewTimer(patience - time.Since(a.began))
		defer timer.Stop()
		select {
		case <-a.done:
		case <-timer.C:
		case <-ctx.Done():
		}
	}
	return a.current()
}

// current returns the result if the lookup has ended, and otherwise the previous one.
func (a *attempt) current() Result {
	select {
	case <-a.done:
		return a.result
	default:
		r := a.previous
		r.Took = max(r.Took, time.Since(a.began))
		return r
	}
}
