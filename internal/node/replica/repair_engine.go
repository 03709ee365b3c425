package replica

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// All machines of a factory may share a damaged engine. Their replicas abandon them, the factory sets
// its files aside, and each machine is rebuilt. The old files may hold the only copy of a state, so
// they are removed only once every machine has caught up again.

// discardPause is the least time between two repairs of running engines, in case the device keeps
// damaging them.
const discardPause = 10 * time.Second

// engineRepair is the repair of a factory's engine. Snapshots loop.
type engineRepair struct {
	// opts are those of the group that found the damage, which is cause.
	opts  config.GroupOptions
	cause error
	// closed are the groups that can't be opened before the files are set aside.
	closed []raft.GroupID
	// discarded: the files are set aside. rebuilt are the groups that have caught up since.
	discarded bool
	rebuilt   []raft.GroupID
	checkAt   raft.Monotonic
}

// sharesEngine reports whether two groups have the same factory.
func sharesEngine(a, b *config.GroupOptions) bool {
	return a.ID == b.ID || (a.Factory != nil && reflect.ValueOf(a.Factory).Comparable() && a.Factory == b.Factory)
}

// replicasOn returns the open replicas that share a group's engine.
func (n *Runtime) replicasOn(opts *config.GroupOptions) []*Replica {
	return slices.DeleteFunc(slices.Clone(n.Replicas()), func(r *Replica) bool { return !sharesEngine(opts, &r.opts) })
}

// repairEngine reports whether err means that the replica's engine is damaged and the node repairs
// it. That requires another source for each state that the engine holds. Any goroutine.
func (r *Replica) repairEngine(err error) bool {
	if _, ok := r.opts.Factory.(statemachine.Discarder); !ok || !errors.Is(err, statemachine.ErrDamaged) || r.Failed() {
		return false
	}
	for _, other := range r.Node.replicasOn(&r.opts) {
		if other.snapshots.newestFull() < other.Ledger.BaseID().Index && !other.hasOtherVoter() {
			return false
		}
	}
	// In this order, the loop can't set the engine aside first and then take this for new damage.
	r.Node.snapshots.tell(engineDamaged{opts: r.opts, cause: err})
	r.abandonState(err)
	return true
}

// beginEngine returns the repair of a group's engine, which it begins if necessary.
func (x *repairer) beginEngine(opts config.GroupOptions, cause error) *engineRepair {
	x.engines = slices.DeleteFunc(x.engines,
		func(e *engineRepair) bool { return e.discarded && sharesEngine(&e.opts, &opts) })
	if e := x.pendingDiscard(&opts); e != nil {
		return e
	}
	e := &engineRepair{opts: opts, cause: cause}
	x.engines = append(x.engines, e)
	return e
}

// pendingDiscard returns the repair that is about to set a group's engine aside, or nil.
func (x *repairer) pendingDiscard(opts *config.GroupOptions) *engineRepair {
	for _, e := range x.engines {
		if !e.discarded && sharesEngine(&e.opts, opts) {
			return e
		}
	}
	return nil
}

// discardForOpening sets aside the engine of a group that is being opened. If other groups use that
// engine, it only begins to, and returns a *RepairingError. groupsMu is held.
func (x *repairer) discardForOpening(opts config.GroupOptions, cause error) error {
	n := x.node
	if len(n.replicasOn(&opts)) > 0 {
		x.begin(repairKey{group: opts.ID}, cause, nil)
		n.snapshots.tell(engineDamaged{opts: opts, cause: cause, closed: true})
		return &model.RepairingError{Err: cause}
	}
	if err := x.discardEngine(&opts, cause); err != nil {
		return errors.Join(cause, err)
	}
	n.snapshots.tell(engineDiscarded{opts: opts})
	return nil
}

// resumeEngine continues a repair that a restart has interrupted, so that the old files are removed.
func (x *repairer) resumeEngine(opts config.GroupOptions) {
	factory, ok := opts.Factory.(interface {
		statemachine.Discarder
		HasDiscarded() bool
	})
	if !ok || !factory.HasDiscarded() {
		return
	}
	x.node.snapshots.tell(engineDiscarded{opts: opts, interrupted: true})
}

func (x *repairer) discardEngine(opts *config.GroupOptions, cause error) error {
	x.node.Opts.Logger.Error("the engine is damaged; its files are set aside, and its states are rebuilt", "err", cause)
	if err := opts.Factory.(statemachine.Discarder).Discard(); err != nil {
		return fmt.Errorf("setting the damaged engine aside: %w", err)
	}
	return nil
}

// continueEngine does the work that is due in a repair, and reports whether the repair has ended.
func (x *repairer) continueEngine(e *engineRepair, now raft.Monotonic) (ended bool) {
	if now < e.checkAt {
		return false
	}
	e.checkAt = now.Add(repairPause)
	n := x.node
	if e.discarded {
		return x.finishEngine(e)
	}
	if now < x.nextDiscard || !n.groupsMu.TryLock() { // OpenGroup may be using the engine.
		return false
	}
	defer n.groupsMu.Unlock()
	replicas, inUse := n.replicasOn(&e.opts), false
	for _, r := range replicas {
		installing := r.snapshots.installing.Load()
		if lost := n.snapshots.lostMachineOf(r); !r.Failed() && (lost == nil || lost.filling || installing) {
			inUse = true
			r.abandonState(e.cause)
		}
	}
	if inUse {
		e.checkAt = now.Add(n.Opts.TickInterval)
		return false
	}
	for _, r := range replicas {
		n.snapshots.releaseMachine(r, r.snapshots.current.Load())
	}
	x.nextDiscard = now.Add(discardPause)
	if err := x.discardEngine(&e.opts, e.cause); err != nil {
		n.Opts.Logger.Error("the repair of the engine is tried again later", "err", err)
		return false
	}
	e.discarded = true
	for _, scope := range scopesOf(&e.opts)[2:] {
		n.scrubber.Damage.Forget(scope, "")
	}
	for _, id := range e.closed {
		x.end(repairKey{group: id})
	}
	return false
}

// finishEngine counts the machines that have caught up. Once all of the node's have, it removes the
// old files and reports true.
func (x *repairer) finishEngine(e *engineRepair) bool {
	n := x.node
	groups := n.records.HeldGroups()
	complete := true
	for _, g := range groups {
		switch r := n.Replica(g.ID); {
		case !g.Machine || slices.Contains(e.rebuilt, g.ID) || (r != nil && !sharesEngine(&e.opts, &r.opts)):
		case r == nil || r.snapshots.lostState.Load() != nil || !r.replay.done():
			complete = false
		default:
			e.rebuilt = append(e.rebuilt, g.ID)
			n.reportRepair(g, model.RepairedEngine)
		}
	}
	if !complete {
		return false
	}
	if err := e.opts.Factory.(statemachine.Discarder).RemoveDiscarded(); err != nil {
		n.Opts.Logger.Warn("the files of the damaged engine could not be removed", "err", err)
	}
	return true
}
