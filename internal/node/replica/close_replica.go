package replica

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/loop"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// closeState tracks the closing of a replica (docs/internals/threads.md, "Closing one replica"). Any goroutine.
type closeState struct {
	// requested is set by CloseReplica, after the replica has stopped.
	requested atomic.Bool
	// stateRemains is set, before the closing ends, if only a lack of space has kept the machine from being dropped.
	stateRemains bool

	mu sync.Mutex
	// begun: CloseReplica or StopAll has begun to close the replica. ended: err is the outcome.
	begun, ended bool
	err          error
	waiting      []func(error)
}

// begin reports whether the caller is the first to close the replica.
func (c *closeState) begin() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	first := !c.begun
	c.begun = true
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

// CloseReplica stops an open replica for good, and frees its resources. It does not block. done is
// called once, on any goroutine, when no loop uses the replica any more, its ledger and machines are
// closed, and its machines' stored state is dropped (Factory.Drop of every epoch).
//
// done must not block. If it gets an error, the group's directory must stay, as the journal may still
// refer to it. The error is ErrClosed if StopAll closed the replica first. Repeated calls get the
// outcome of the first.
func (n *Runtime) CloseReplica(r *Replica, reason error, done func(error)) {
	first := r.closing.begin()
	r.closing.notify(done)
	if !first {
		return
	}
	r.stopQuietly(reason)
	r.closing.requested.Store(true)

	// A turn that began earlier may still use the replica, and queue work for the snapshots loop. So
	// that loop comes last.
	steps := []struct {
		loop   *loop.Loop
		forget func()
	}{
		{r.raftLoop.loop, func() { r.raftLoop.forget(r) }},
		{n.syncer.Loop, r.writes.Discard},
		{n.applier.work.of(r).Loop, r.apply.closeReader},
		{n.provisioner.loop, func() {}},
		{n.scrubber.Loop, func() { n.scrubber.Forget(n.scopesOnlyOf(r)) }},
	}
	var finished atomic.Int32
	for _, step := range steps {
		step.loop.BetweenTurns(func() {
			step.forget()
			if int(finished.Add(1)) == len(steps) {
				n.snapshots.tell(releaseReplica{r})
			}
		})
	}
}

// stopQuietly is fail without the log line and Hooks.Failed. It adds reason to an earlier failure.
func (r *Replica) stopQuietly(reason error) {
	f := &model.FailedError{Group: r.opts.Name, Err: reason}
	if !r.Failure.CompareAndSwap(nil, f) {
		f.Err = fmt.Errorf("%w; it had stopped before: %w", reason, r.Failure.Load().Err)
		r.Failure.Store(f)
		r.roles.fail(f)
		return
	}
	r.failWaiters(f)
	r.notifyRoleChange(r.roles.fail(f))
}

// ClosedError returns the replica's *FailedError once CloseReplica was called, and nil before.
func (r *Replica) ClosedError() error {
	if r.closing.requested.Load() {
		return r.Failure.Load()
	}
	return nil
}

// forget answers a stopped replica's callers, and drops its timers and messages. Raft loop.
func (o *raftLoop) forget(r *Replica) {
	r.driver.turn()
	r.driver.active = false
	o.active = slices.DeleteFunc(o.active, func(d *driver) bool { return d == r.driver })
	clear(r.inbox.take())
}

// forget ends a closing replica's snapshots, transfers, installations and repairs. Snapshots loop.
func (m *snapshots) forget(r *Replica) {
	id := r.opts.ID
	m.offers.Cancel(id, "the group is stopping")
	m.fetches.Stop(id)
	// The outcomes of transfers name only the group, and must not reach its next replica.
	m.runTransfers(m.node.Opts.Clock.Monotonic())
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

// release ends CloseReplica. The replica leaves the group table last, so that OpenGroup can't open
// its files meanwhile. Snapshots loop, or Close.
func (r *Replica) release() {
	n := r.Node
	r.ownApplier.stop()
	r.apply.closeReader()
	machineErr := r.machines.closeAll()
	logErr := errors.Join(r.Ledger.Close(), n.files.Release(n.GroupDir(r.opts.ID)))
	machineErr = errors.Join(machineErr, r.machines.dropAll())
	r.closing.stateRemains = logErr == nil && errors.Is(machineErr, statemachine.ErrNoSpace)
	err := errors.Join(machineErr, logErr)
	if err != nil {
		err = fmt.Errorf("node: closing group %q: %w", r.opts.Name, err)
	}
	n.changeGroups(func(byID map[raft.GroupID]*Replica) { delete(byID, r.opts.ID) })
	r.closing.end(err)
}

// closeWithNode closes the replica, or completes a CloseReplica. Every loop has ended.
func (r *Replica) closeWithNode() error {
	if !r.closing.begin() {
		r.release()
		return nil
	}
	defer r.closing.end(config.ErrClosed)
	return r.close()
}

// dropAll drops the stored state of every epoch. REQUIRES: the machines are closed.
func (ms *machineSet) dropAll() error {
	if ms.factory == nil {
		return nil
	}
	current := ms.place(ms.ledger.EngineEpoch())
	_, err := ms.dropOtherEpochs(ms.r.Node.GroupDir(ms.r.opts.ID), current)
	return errors.Join(err, ms.factory.Drop(current))
}

// isMarkedDropped reports whether the controller has begun to delete the files of a replica that is being opened.
func (r *Replica) isMarkedDropped() bool {
	n := r.Node
	names, _ := n.Opts.FS.List(n.GroupDir(r.opts.ID)) // Opening the log reports any error.
	return slices.Contains(names, datadir.DroppedFile) && slices.Contains(n.records.HeldGroups(), r.opts.HeldGroup())
}

// dropRemainingState drops what the machine of such a replica may have kept for lack of space.
func (r *Replica) dropRemainingState() {
	if r.opts.Factory == nil {
		return
	}
	machines := machineSet{r: r, factory: r.opts.Factory}
	epochs, err := r.opts.Factory.Epochs(uint64(r.opts.ID), r.Node.GroupDir(r.opts.ID))
	for _, epoch := range epochs {
		err = errors.Join(err, r.opts.Factory.Drop(machines.place(epoch)))
	}
	if err != nil {
		r.Log.Warn("the state of the dropped group could not be deleted", "err", err)
	}
}

// StateRemains reports whether only a lack of space has kept CloseReplica from dropping the state.
func (r *Replica) StateRemains() bool { return r.closing.stateRemains }

// DropState tries again to drop the state of a closed replica.
func (r *Replica) DropState() error { return r.machines.dropAll() }
