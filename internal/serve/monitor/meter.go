package monitor

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/node"
)

// Meter counts the requests, transactions and jobs of one store. It is safe for concurrent use. A nil Meter counts
// nothing.
type Meter struct {
	monitor *Monitor
	id      node.GroupID
	// account is nil while the store is idle. It changes under replicaSet.mu.
	account atomic.Pointer[account]
}

// account has the counts behind the series of one store, or of all stores beyond the limit.
type account struct {
	shards [1 << shardBits]struct {
		lanes        [len(accessNames)]lane
		transactions [len(txnOutcomes)]atomic.Uint64
		_            [64]byte // keeps the next shard off the last cache line
	}

	// replicaSet.mu guards the rest.
	consumers map[string]*consumerAccount
	use       lastUse
}

const (
	// maxMeteredStores is how many stores of a node have series of their own.
	maxMeteredStores = 100
	// otherStores labels the sum of all other stores.
	otherStores = "(other)"
	// keepIdle is how long unchanged series stay. They then make room for others.
	keepIdle = time.Hour
)

// accounts are those of a node. replicaSet.mu guards them, so that no account outlives its replica.
type accounts struct {
	// stores and consumers count those that have series of their own.
	stores, consumers int
	// other is nil unless too many stores are in use, or recently were.
	other *account
}

// NewMeter returns a meter for the store with an ID. It counts while the monitor has that group.
func (m *Monitor) NewMeter(id node.GroupID) *Meter { return &Meter{monitor: m, id: id} }

// MeterOf returns a meter that the callers share, or nil if the monitor has no such group.
func (m *Monitor) MeterOf(group string) *Meter {
	if r := m.replicas.named(group); r != nil {
		return r.shared
	}
	return nil
}

// open returns the store's account, or nil.
func (t *Meter) open() *account {
	if t == nil {
		return nil
	}
	if a := t.account.Load(); a != nil {
		return a
	}
	return t.wake()
}

func (t *Meter) wake() *account {
	t.monitor.replicas.mu.Lock()
	defer t.monitor.replicas.mu.Unlock()
	return t.assign()
}

// assign returns the store's account, which it chooses if there is none. It returns nil for a store that the node
// doesn't have, whose late calls would otherwise take a place for ever. REQUIRES: replicaSet.mu.
func (t *Meter) assign() *account {
	if a := t.account.Load(); a != nil {
		return a
	}
	s := &t.monitor.replicas
	i := slices.IndexFunc(s.ordered, func(r *observed) bool { return r.group.Load().ID == t.id })
	if i < 0 {
		return nil
	}
	r := s.ordered[i]
	switch {
	case r.account != nil:
	case s.accounts.stores < maxMeteredStores && r.group.Load().Name != otherStores:
		r.account = new(account)
		s.accounts.stores++
	default:
		if s.accounts.other == nil {
			s.accounts.other = new(account)
		}
		r.account = s.accounts.other
	}
	r.meters = append(r.meters, t)
	t.account.Store(r.account)
	return r.account
}

// closeAccount ends the series of a replica. Its next request opens an account again. REQUIRES: mu.
func (s *replicaSet) closeAccount(r *observed) {
	for _, t := range r.meters {
		t.account.Store(nil)
	}
	if a := r.account; a != nil && a != s.accounts.other {
		s.accounts.stores--
		for name := range a.consumers {
			s.accounts.removeConsumer(a, name)
		}
	}
	r.account = nil
	r.meters = nil
}

// lastUse tells how long a count has not changed.
type lastUse struct {
	count uint64
	at    time.Time
}

// isIdle notes the present count, and reports whether it has been the same for keepIdle.
func (u *lastUse) isIdle(count uint64, now time.Time) bool {
	if count != u.count || u.at.IsZero() {
		*u = lastUse{count, now}
	}
	return now.Sub(u.at) >= keepIdle
}

// storeUsage is an account at the time of a scrape.
type storeUsage struct {
	group        string
	requests     [len(accessNames)][len(requestOutcomes)]uint64
	latencies    [len(accessNames)]histogram
	transactions [len(txnOutcomes)]uint64
	consumers    map[string]*consumerAccount
	// idle is set if nothing has changed for keepIdle.
	idle bool
}

// usage reads the accounts, and closes the idle ones.
func (s *replicaSet) usage() (all []*storeUsage) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	for _, r := range s.ordered {
		if r.account == nil || r.account == s.accounts.other {
			continue
		}
		u := s.accounts.read(r.account, r.group.Load().Name, now)
		if u.idle {
			s.closeAccount(r)
		} else {
			all = append(all, u)
		}
	}
	if s.accounts.other == nil {
		return all
	}
	other := s.accounts.other
	u := s.accounts.read(other, otherStores, now)
	for _, r := range s.ordered {
		if r.account == other && (u.idle || s.accounts.stores < maxMeteredStores) {
			s.closeAccount(r) // Its next request may get it an account of its own.
		}
	}
	if u.idle {
		s.accounts.other = nil
		return all
	}
	return append(all, u)
}

// read adds up the shards of an account, and removes its idle consumers.
func (all *accounts) read(a *account, group string, now time.Time) *storeUsage {
	u := &storeUsage{group: group, consumers: map[string]*consumerAccount{}}
	var requests uint64
	for i := range a.shards {
		shard := &a.shards[i]
		for access := range shard.lanes {
			l := &shard.lanes[access]
			for outcome := range l.outcomes {
				n := l.count(outcome)
				u.requests[access][outcome] += n
				requests += n
			}
			u.latencies[access].merge(&l.latency)
		}
		for outcome := range shard.transactions {
			u.transactions[outcome] += shard.transactions[outcome].Load()
		}
	}
	for name, c := range a.consumers {
		if c.use.isIdle(c.total(), now) {
			all.removeConsumer(a, name)
		} else {
			u.consumers[name] = c
		}
	}
	u.idle = a.use.isIdle(requests, now) && len(u.consumers) == 0
	return u
}

// ofUsage returns a family with series for each store that is in use.
func ofUsage(name, labels, help string, collect func(*scrape, *storeUsage)) family {
	return metric(name, "group "+labels, help, func(at *scrape) {
		for _, u := range at.usage {
			collect(at, u)
		}
	})
}
