package node

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// closeState tracks the closing of a replica (docs/internals/threads.md, "Closing one replica"). Any goroutine.
type closeState struct {
	// requested is set by closeReplica, after the replica has stopped.
	requested atomic.Bool
	// stateRemains is set, before the closing ends, if only a lack of space has kept the machine from being dropped.
	stateRemains bool

	mu sync.Mutex
	// claimed: closeReplica or Node.Close has begun to close the replica. ended: err is the outcome.
	claimed, ended bool
	err            error
	waiting        []func(error)
}

// claim reports whether the caller is the first to close the replica.
func (c *closeState) claim() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	first := !c.claimed
	c.claimed = true
	return first
}

// notify calls done with the outcome, once there is one.
func (c *closeState) notify(done func(error)) {
	c.mu.Lock()
	ended, err := c.ended, c.err
	if !ended {
		c.waiting = append(c.waiting, done)
	}
	c.mu.Unlock()
	if ended {
		done(err)
	}
}

func (c *closeState) end(err error) {
	c.mu.Lock()
	waiting := c.waiting
	c.waiting = nil
	c.ended = true
	c.err = err
	c.mu.Unlock()
	for _, done := range waiting {
		done(err)
	}
}

// closeReplica stops an open replica for good, and frees its resources. It does not block. done is
// called once, on any goroutine, when no loop uses the replica any more, its ledger and machines are
// closed, and its machines' stored state is dropped (Factory.Drop of every epoch).
//
// done must not block. If it gets an error, the group's directory must stay, as the journal may still
// refer to it. The error is ErrClosed if Node.Close closed the replica first. Repeated calls get the
// outcome of the first.
func (n *Node) closeReplica(r *replica, reason error, done func(error)) {
	first := r.closing.claim()
	r.closing.notify(done)
	if !first {
		return
	}
	r.stopQuietly(reason)
	r.closing.requested.Store(true)

	// A turn that began earlier may still use the replica, and queue work for the snapshots loop. So
	// that loop comes last.
	steps := []struct {
		loop   *Loop
		forget func()
	}{
		{r.owner.loop, func() { r.owner.forget(r) }},
		{n.syncer.loop, func() { clear(r.writes.take()) }},
		{n.applier.work.of(r).loop, r.apply.closeReader},
		{n.provisioner.loop, func() {}},
		{n.scrubber.loop, func() { n.scrubber.forget(r) }},
	}
	var finished atomic.Int32
	for _, step := range steps {
		step.loop.betweenTurns(func() {
			step.forget()
			if int(finished.Add(1)) == len(steps) {
				n.snapshots.runOnLoop(func() {
					n.snapshots.forget(r)
					r.release()
				})
			}
		})
	}
}

// stopQuietly is fail without the log line and Hooks.Failed. It adds reason to an earlier failure.
func (r *replica) stopQuietly(reason error) {
	f := &FailedError{Group: r.opts.Name, Err: reason}
	if !r.failure.CompareAndSwap(nil, f) {
		f.Err = fmt.Errorf("%w; it had stopped before: %w", reason, r.failure.Load().Err)
		r.failure.Store(f)
		r.roles.fail(f)
		return
	}
	r.failWaiters(f)
	r.notifyRoleChange(r.roles.fail(f))
}

// closedError returns the replica's *FailedError once closeReplica was called, and nil before.
func (r *replica) closedError() error {
	if r.closing.requested.Load() {
		return r.failure.Load()
	}
	return nil
}

// forget answers a stopped replica's callers, and drops its timers and messages. Owner.
func (o *owner) forget(r *replica) {
	r.driver.turn()
	r.driver.active = false
	o.active = slices.DeleteFunc(o.active, func(d *driver) bool { return d == r.driver })
	clear(r.inbox.take())
}

// forget drops the targets that only a closing replica needs. Scrubber.
func (s *scrubber) forget(r *replica) {
	unused := scopesOf(&r.opts)[1:] // the first is the node's
	for _, other := range s.node.replicas() {
		if !other.closing.requested.Load() {
			used := scopesOf(&other.opts)
			unused = slices.DeleteFunc(unused, func(scope scrubScope) bool { return slices.Contains(used, scope) })
		}
	}
	isUnused := func(t *scrubTarget) bool { return slices.Contains(unused, t.scope) }
	s.reading = slices.DeleteFunc(s.reading, isUnused)
	s.waiting = slices.DeleteFunc(s.waiting, isUnused)
	s.known.Store(nil)
	s.damage.mu.Lock()
	defer s.damage.mu.Unlock()
	for _, scope := range unused {
		delete(s.damage.places, scope)
	}
}

// forget ends a closing replica's snapshots, transfers, installations and repairs. Snapshots loop.
func (m *snapshots) forget(r *replica) {
	id := r.opts.ID
	m.offers.Cancel(id, "the group is stopping")
	m.fetches.Stop(id)
	// The outcomes of transfers name only the group, and must not reach its next replica.
	m.runTransfers(m.node.opts.Clock.Monotonic())
	m.inProgress = slices.DeleteFunc(m.inProgress, func(k *snapshotInProgress) bool {
		if k.replica == r {
			k.release()
		}
		return k.replica == r
	})
	m.installations = slices.DeleteFunc(m.installations, func(f *installation) bool {
		if f.replica == r {
			f.stop()
		}
		return f.replica == r
	})
	m.repairs.abandonLogs(id)
	m.lostMachines = slices.DeleteFunc(m.lostMachines, func(l *lostMachine) bool { return l.replica == r })
	m.sentSnapshots = slices.DeleteFunc(m.sentSnapshots, func(s sentSnapshot) bool { return s.group == id })
	m.delayedReports = slices.DeleteFunc(m.delayedReports, func(d delayedReport) bool { return d.replica == r })
}

// release ends closeReplica. The replica leaves the group table last, so that OpenGroup can't open
// its files meanwhile. Snapshots loop, or Close.
func (r *replica) release() {
	n := r.node
	r.ownApplier.stop()
	r.apply.closeReader()
	machineErr := r.machines.closeAll()
	logErr := errors.Join(r.ledger.Close(), n.files.Release(n.groupDir(r.opts.ID)))
	machineErr = errors.Join(machineErr, r.machines.dropAll())
	r.closing.stateRemains = logErr == nil && errors.Is(machineErr, statemachine.ErrNoSpace)
	err := errors.Join(machineErr, logErr)
	if err != nil {
		err = fmt.Errorf("node: closing group %q: %w", r.opts.Name, err)
	}
	n.changeGroups(func(byID map[GroupID]*replica) { delete(byID, r.opts.ID) })
	r.closing.end(err)
}

// closeWithNode closes the replica, or completes a closeReplica. Every loop has ended.
func (r *replica) closeWithNode() error {
	if !r.closing.claim() {
		r.release()
		return nil
	}
	defer r.closing.end(ErrClosed)
	return r.close()
}

// dropAll drops the stored state of every epoch. REQUIRES: the machines are closed.
func (ms *machineSet) dropAll() error {
	if ms.factory == nil {
		return nil
	}
	current := ms.place(ms.ledger.EngineEpoch())
	_, err := ms.dropOtherEpochs(ms.r.node.groupDir(ms.r.opts.ID), current)
	return errors.Join(err, ms.factory.Drop(current))
}

// changeGroups replaces the group table with a changed copy. It needs no lock, and may call change
// more than once.
func (n *Node) changeGroups(change func(byID map[GroupID]*replica)) {
	for {
		old := n.groups.Load()
		next := &groupTable{byID: map[GroupID]*replica{}, owned: make([][]*replica, len(n.owners))}
		maps.Copy(next.byID, old.byID)
		change(next.byID)
		for _, id := range slices.Sorted(maps.Keys(next.byID)) {
			r := next.byID[id]
			i := slices.Index(n.owners, r.owner)
			next.order = append(next.order, r)
			if id != catalog.GroupID {
				next.data = append(next.data, r)
			}
			next.owned[i] = append(next.owned[i], r)
		}
		if n.groups.CompareAndSwap(old, next) {
			n.peers.loop.notify()
			n.catalog.loop.notify()
			return
		}
	}
}
