package kv

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/handle"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/host/hosted"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// DB returns a handle for the named store, wherever its replicas are. It does not block, needs no Close, and is cheap
// enough to call for each request.
//
// The handle uses this node's replica while that has caught up, and the client ports of the other nodes otherwise. A
// move of the store fails no call, repeats no write, and ends no watch, mirror, lock or worker; the exceptions are in
// docs/reference/known-limitations.md. Calls have the rights of embedded ones. In a cluster with users, that needs a
// secret or node certificates.
//
// If there is no such store, calls fail with ErrNoGroup. A handle stays with the store that it first reached, and fails
// for good once that is dropped, with an error that also matches ErrGroupDropped. Call DB again for a new store of the
// same name. A new handle's [Update] counts as one call: if the store is replaced before it commits, it runs again on
// the new one.
func (h *Host) DB(name string) DB { return h.router.DB(name) }

// EachStore calls run, on a goroutine of its own, for each store of which this node has a replica that has caught up.
// That includes the stores of HostOptions.Groups, and those that arrive later. db is as from [Host.DB]. Use EachStore
// to run workers; see docs/guides/tenants.md. A node can also serve stores that it doesn't hold, and requests don't
// wait for run.
//
// The context of run is canceled when the store leaves this node or is dropped, or the node is removed from the
// cluster, and its error is then ignored. Any other error, or a panic, is logged, and run is called again with backoff.
// After it has returned nil, it is called again only for a new replica. Calls for the same name never overlap.
//
// EachStore blocks until ctx is done or the host closes, and until all calls of run have returned. It returns ctx's
// error or ErrClosed. Close waits for it as for [Store.WhileOpen].
func (h *Host) EachStore(ctx context.Context, run func(ctx context.Context, name string, db DB) error) error {
	return h.router.EachStore(ctx, run)
}

// asReplica returns a copy of the store for the handles of Host.DB.
func (s *Store) asReplica(others remotes) *handle.Replica {
	r := &yieldingReplica{groupReplica: s.replica.(groupReplica), others: others}
	view := *s
	view.replica = r
	view.lendViews(s)
	return &handle.Replica{
		Store: &view, ID: uint64(s.group.ID()), Unable: r.unable, Guard: fault.NewAlarm(keepUpInterval, r.check).Guard,
	}
}

// remotes says whether calls can go to other nodes.
type remotes interface{ HasRemotes() bool }

// yieldInterval is how often a call that waits for a replica checks whether to go to another node.
const yieldInterval = 100 * time.Millisecond

var errRemoved = fmt.Errorf("%w: it is no longer a member of its group", ErrBehind)

// yieldingReplica fails a call that other nodes can serve, where a Store would wait. A replica that was removed from
// its group hears of no leader again, and stays open if its node is leaving the cluster.
type yieldingReplica struct {
	groupReplica
	others remotes
}

// check returns why calls that need the leader should go to another node, or nil.
func (r *yieldingReplica) check() error {
	err := cmp.Or(r.KeepingUp(), kvmachine.Readable(r.Group.Group))
	if err == nil && !hosted.IsMember(r.Group.Group) {
		err = errRemoved
	}
	if err == nil || !r.unable(err) {
		return nil
	}
	return err
}

// Serving also refuses the Local reads of a removed replica, which would not learn that its name has passed on.
func (r *yieldingReplica) Serving() error {
	if r.Removed() {
		return errRemoved
	}
	return r.groupReplica.Serving()
}

// replicaErrors say nothing about a request, or about the store's other replicas.
var replicaErrors = []error{ErrBehind, ErrNotReady, ErrStateLost, ErrNotAdmitted, ErrNotLeader, ErrClosed}

// unable is handle.Replica.Unable.
func (r *yieldingReplica) unable(err error) bool {
	if err == ErrNotFound {
		return false
	}
	if errors.Is(err, ErrGroupDropped) || hosted.IsDropped(r.Group.Group) {
		return true
	}
	_, failed := errors.AsType[*FailedError](err)
	ofReplica := failed || slices.ContainsFunc(replicaErrors, func(target error) bool { return errors.Is(err, target) })
	return ofReplica && r.others.HasRemotes()
}

func (r *yieldingReplica) propose(
	ctx context.Context, body []byte,
) (result statemachine.Result, timing request.Timing, err error) {
	if err := r.check(); err != nil {
		return result, timing, err
	}
	err = fault.Guard(ctx, yieldInterval, r.check, func(ctx context.Context) (err error) {
		result, timing, err = r.groupReplica.propose(ctx, body)
		return err
	})
	return result, timing, err
}

func (r *yieldingReplica) waitForReadLevel(ctx context.Context, level ReadLevel) error {
	if r.needsNoGuard(level) && kvmachine.WaitForReadLevel(ctx, r.Group.Group, level) == nil {
		return nil
	}
	if r.Removed() { // as in Serving, even if no other node can be asked
		return errRemoved
	}
	if err := r.check(); err != nil {
		return err
	}
	return fault.Guard(ctx, yieldInterval, r.check, func(ctx context.Context) error {
		return r.groupReplica.waitForReadLevel(ctx, level)
	})
}

// needsNoGuard reports whether one attempt to reach a level ends by itself, which saves most reads a context.
func (r *yieldingReplica) needsNoGuard(level ReadLevel) bool {
	if level != Linearizable {
		if d := kvmachine.DemandOf(r.Group.Group, level); !d.Round {
			// What is applied can be read in any outage. A removed replica would return the same data for ever.
			return !d.Again && d.Index <= r.Applied() && !r.Removed()
		}
	}
	return r.KeepingUp() == nil // A read round fails without a leader.
}
