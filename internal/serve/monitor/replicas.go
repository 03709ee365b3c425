package monitor

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/node"
)

// Group is a group of the node. While it is being opened, Group and Err are both nil.
type Group struct {
	ID    node.GroupID
	Name  string
	Group *replica.Group
	// Err is why the group could not be opened.
	Err error
}

func (g *Group) opening() bool { return g.Group == nil && g.Err == nil }

// dropped reports whether the replica has ended because its group was dropped or has moved.
func (g *Group) dropped() bool {
	return errors.Is(g.Err, node.ErrGroupDropped) ||
		(g.Group != nil && errors.Is(g.Group.Role().Err, node.ErrGroupDropped))
}

// observed is this node's part of a group.
type observed struct {
	// group is replaced by the result of opening it, and again after a repair.
	group atomic.Pointer[Group]
	// late is set if the replica was added after the node had started.
	late bool
	// empty is set if the replica is new on this node; see startsAnew.
	empty atomic.Bool
	// notBegun is set once the group was seen not to have begun; see beginsLater.
	notBegun atomic.Bool
	// caughtUp is set once the replica has applied what was committed when it was opened.
	caughtUp  atomic.Bool
	consumers sharedCall[ConsumerSummary]
	// movingSince is since when the replica has failed its checks because it moves, or nil.
	movingSince atomic.Pointer[time.Time]

	// shared is the result of MeterOf.
	shared *Meter
	// account is nil while the store is idle, and meters are those that count in it. replicaSet.mu guards both.
	account *account
	meters  []*Meter
}

// replicaSet holds the node's replicas. Requests look them up without a lock.
type replicaSet struct {
	byName sync.Map // of *replica
	// mu orders the changes. ordered is only appended to or replaced, so readers can keep it.
	mu      sync.Mutex
	ordered []*observed

	accounts accounts
}

// all returns the replicas in the order in which they were added.
func (s *replicaSet) all() []*observed {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.ordered
}

// named returns the replica of a group, or nil.
func (s *replicaSet) named(group string) *observed {
	found, _ := s.byName.Load(group)
	r, _ := found.(*observed)
	return r
}

// remove forgets a replica. mu is held.
func (s *replicaSet) remove(r *observed) {
	s.closeAccount(r)
	s.byName.Delete(r.group.Load().Name)
	s.ordered = slices.DeleteFunc(slices.Clone(s.ordered), func(x *observed) bool { return x == r })
}

// delaysStart reports whether the node's start is still waiting for the replica to be opened.
func (r *observed) delaysStart() bool { return !r.late && r.group.Load().opening() }

// SetGroup adds a group, or records the result of opening it. It replaces another group of the same name.
func (m *Monitor) SetGroup(g Group) {
	s := &m.replicas
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.named(g.Name)
	if r != nil && r.group.Load().ID != g.ID {
		s.remove(r)
		r = nil
	}
	if r == nil {
		r = &observed{late: m.node.Load() != nil && !slices.ContainsFunc(s.ordered, (*observed).delaysStart)}
		r.shared = m.NewMeter(g.ID)
		s.ordered = append(s.ordered, r)
	}
	r.empty.Store(g.Group != nil && m.startsAnew(r, g.Group))
	r.group.Store(&g)
	s.byName.Store(g.Name, r)
	if g.Group != nil {
		m.run(func() { m.awaitCaughtUp(r, g.Group) })
	}
}

// RemoveGroup ends the checks and metrics of a group that has left the node. It ignores an unknown ID.
func (m *Monitor) RemoveGroup(id node.GroupID) {
	s := &m.replicas
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := slices.IndexFunc(s.ordered, func(r *observed) bool { return r.group.Load().ID == id }); i >= 0 {
		s.remove(s.ordered[i])
	}
	m.groups.Delete(id)
}

// ResetGroups returns to the groups of the options, none of them open or caught up, for a node that starts over.
func (m *Monitor) ResetGroups() {
	s := &m.replicas
	s.mu.Lock()
	defer s.mu.Unlock()
	before := s.ordered
	s.ordered = nil
	for _, g := range m.opts.Groups {
		r := &observed{shared: m.NewMeter(g.ID)}
		r.group.Store(&Group{ID: g.ID, Name: g.Name})
		s.ordered = append(s.ordered, r)
		s.byName.Store(g.Name, r)
	}
	for _, r := range before {
		s.closeAccount(r)
		if g := r.group.Load(); s.byName.CompareAndDelete(g.Name, r) {
			m.groups.Delete(g.ID)
		}
	}
}

// Has reports whether the monitor knows a group.
func (m *Monitor) Has(group string) bool { return m.replicas.named(group) != nil }

// CaughtUp reports whether a group's replica has applied what was committed when it was opened.
func (m *Monitor) CaughtUp(group string) bool {
	r := m.replicas.named(group)
	return r != nil && r.caughtUp.Load()
}

// catchUpRetry is the longest pause after a failed attempt to catch up.
const catchUpRetry = 100 * time.Millisecond

// awaitCaughtUp waits for a linearizable read to succeed. A follower that was down has no other way
// to learn how far behind it is.
func (m *Monitor) awaitCaughtUp(r *observed, g *replica.Group) {
	for role := g.Role(); role.Err == nil && m.ctx.Err() == nil; role = g.Role() {
		if _, err := g.Read(m.ctx); err == nil {
			r.caughtUp.Store(true)
			return
		}
		pause, cancel := context.WithTimeout(m.ctx, catchUpRetry)
		if _, err := g.AwaitRole(pause, role.Seq); err != nil {
			<-pause.Done() // a closed node fails at once
		}
		cancel()
	}
}
