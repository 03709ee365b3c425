package kvmachine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/backup/revisions"
	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// WaitForReadLevel blocks until the group's machine on this node is new enough for a read of a
// level. Unlike a Store it does not wait for an election. Errors: as node.Group.Read, ErrNotReady
// and model.ErrRestored. REQUIRES: the level is valid, and the group was opened with a Factory.
func WaitForReadLevel(ctx context.Context, group *replica.Group, level model.ReadLevel) error {
	if err := group.Serving(); err != nil {
		return err
	}
	for {
		d := DemandOf(group, level)
		if d.Round {
			_, err := group.Read(ctx)
			return err
		}
		err := ctx.Err()
		switch {
		case level.Kind == kvop.LevelAtLeastIndex && d.Index > group.Applied():
			err = awaitIndex(ctx, group, d.Index)
		case level.Kind == kvop.LevelMaxStaleness && d.Index > group.Applied():
			_, err = group.Fresh(ctx, kvop.Staleness(level)) // Unlike WaitApplied, it ends if the replica is cut off.
		case d.Index > 0:
			err = group.WaitApplied(ctx, d.Index)
		}
		if d.Again && errors.Is(err, context.DeadlineExceeded) {
			return fmt.Errorf("waiting for revision %d, while this replica is at revision %d: %w",
				level.Bound, revisionOf(group), err)
		}
		if err != nil {
			return err
		}
		if !d.Again {
			return cmp.Or(group.WaitReplayed(ctx), checkRevisionKept(group, level))
		}
	}
}

// checkRevisionKept fails if a restore has skipped the revision that a level has waited for.
func checkRevisionKept(group *replica.Group, level model.ReadLevel) error {
	if level.Kind == kvop.LevelAtLeastRevision && Runs(group) && Gaps(Of(group)).Has(model.Revision(level.Bound)) {
		return revisions.Lost("level", fmt.Sprintf("revision %d", level.Bound))
	}
	return nil
}

// StopsRead reports whether a result of WaitForReadLevel ends a read of a revision. A read of the very
// revision that was lost goes on to fail with model.ErrCompacted, after which transactions start again.
func StopsRead(err error, level model.ReadLevel, revision model.Revision) bool {
	return err != nil && (level != model.AtLeastRevision(revision) || !errors.Is(err, model.ErrRestored))
}

// lostIndexInterval is how often a read that waits for an index checks whether that was lost.
const lostIndexInterval = time.Second

// awaitIndex waits for an index that a client has seen. A restored store may never reach it, so it
// fails with model.ErrRestored if the leader confirms that the index is not committed.
func awaitIndex(ctx context.Context, group *replica.Group, index node.Index) error {
	for confirm := false; ; confirm = len(Gaps(Of(group))) > 0 {
		wait, cancel := context.WithTimeout(ctx, lostIndexInterval)
		if confirm {
			if _, err := group.Read(wait); err == nil && group.Applied() < index {
				cancel()
				return revisions.Lost("level", fmt.Sprintf("index %d", index))
			}
		}
		err := group.WaitApplied(wait, index)
		cancel()
		if !errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil {
			return err
		}
	}
}

// Demand is what a read has to wait for; the zero value is nothing.
type Demand struct {
	// Round is true if a round of messages must confirm the leader (node.Group.Read).
	Round bool
	// Index, if not 0, must be applied first (node.Group.WaitApplied). If Again is set, call
	// DemandOf again afterwards.
	Index node.Index
	Again bool
}

// DemandOf returns what a read of a level has to wait for on this node. It does not block. Most
// callers use WaitForReadLevel. REQUIRES: as in WaitForReadLevel.
func DemandOf(group *replica.Group, level model.ReadLevel) Demand {
	switch level.Kind {
	case kvop.LevelLocal:
		return Demand{}
	case kvop.LevelAtLeastIndex:
		return Demand{Index: node.Index(level.Bound)}
	case kvop.LevelAtLeastRevision:
		return demandRevision(group, model.Revision(level.Bound))
	case kvop.LevelMaxStaleness:
		if index, ok := group.FreshIndex(kvop.Staleness(level)); ok {
			return Demand{Index: index}
		}
	case kvop.LevelLease:
		if index, ok := group.LeaseRead(); ok {
			return Demand{Index: index}
		}
	}
	return Demand{Round: true}
}

// demandRevision is DemandOf for a revision. Any entry may be the one that reaches it, because
// a restore skips revisions.
func demandRevision(group *replica.Group, revision model.Revision) Demand {
	applied := group.Applied() // read before the revision, so that the revision is at least as new
	if revisionOf(group) >= revision {
		return Demand{}
	}
	return Demand{Index: applied + 1, Again: true}
}

func revisionOf(group *replica.Group) model.Revision {
	return group.Machine().(interface{ Revision() model.Revision }).Revision()
}

// AccessOf returns the access state that a replica of a key-value group has applied, for checking
// requests without a copy. The state is shared and must not be modified. It does not block.
func AccessOf(group *replica.Group) *access.State { return Of(group).Access() }

// Revisions returns the oldest readable and the newest revision of this node's replica of a
// key-value group. compacted is 0 before the first compaction. REQUIRES: the group was opened with
// a Factory.
func Revisions(group *replica.Group) (compacted, newest model.Revision) {
	m := Of(group)
	return m.Compacted(), m.Revision()
}

// Of returns the current machine of a key-value group. A snapshot from the leader replaces it.
// REQUIRES: Runs(group).
func Of(group *replica.Group) *Machine { return group.Machine().(embedder).base() }

// Runs reports whether group is a key-value group.
func Runs(group *replica.Group) bool {
	_, ok := group.Machine().(embedder)
	return ok
}

// embedder is a Machine or a type that embeds one.
type embedder interface{ base() *Machine }

func (m *Machine) base() *Machine { return m }

// Replica is what a reader needs of a key-value group.
type Replica interface {
	// Current returns the current machine.
	Current() *Machine
	// Serving returns why the replica can't serve reads, or nil.
	Serving() error
	// Fail stops the replica because its machine has failed, and returns an error that says so.
	Fail(cause error) error
}

// Group is the Replica of a running group.
type Group struct{ *replica.Group }

// Current implements Replica.
func (g Group) Current() *Machine { return Of(g.Group) }

// Read reads from the current machine, and again from its successor if a snapshot replaced it
// meanwhile. A machine that has failed stops the replica: others can serve the same state.
func Read[T any](r Replica, ask func(*Machine) (T, error)) (T, error) {
	return ReadContext(context.Background(), r, ask)
}

// ReadContext is Read with a context, which ends the wait for the successor of an unloaded machine.
func ReadContext[T any](ctx context.Context, r Replica, ask func(*Machine) (T, error)) (T, error) {
	for {
		m := r.Current()
		result, err := ask(m)
		if errors.Is(err, statemachine.ErrClosed) {
			if err := m.awaitSuccessor(ctx, r); err != nil {
				return result, err
			}
			if r.Current() != m {
				continue
			}
			err = cmp.Or(r.Serving(), node.ErrClosed)
		}
		if errors.Is(err, statemachine.ErrFailed) {
			err = r.Fail(err)
		}
		return result, err
	}
}
