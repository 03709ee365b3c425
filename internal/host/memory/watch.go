package memory

import (
	"context"
	"errors"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/memlimit"
	"github.com/ledgerkv/ledgerkv/internal/host/hosted"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
)

const (
	// memoryInterval is the longest time between two checks of the stores' memory.
	memoryInterval = time.Second
	// memorySteps is how many checks there are while the stores write as much as their memory holds.
	memorySteps = 256
)

// Watch keeps the stores' history within the memory, and their records of it up to date. It blocks until
// ctx ends.
func (a *Account) Watch(ctx context.Context, n *instance.Node, groups *hosted.List) {
	timer := time.NewTimer(clock.UntilShared(memoryInterval))
	defer timer.Stop()
	watched := map[hosted.Store]*watchedStore{}
	limits := a.readLimits()
	for readAt := time.Now(); ; {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
			timer.Reset(clock.UntilShared(memoryInterval))
		case <-a.meter.Changed():
		}
		if time.Since(readAt) >= memlimit.Interval {
			limits = a.readLimits()
			readAt = time.Now()
		}
		a.replan(limits)
		open := make(map[hosted.Store]*watchedStore, len(watched))
		for _, g := range groups.All() {
			if g.Replica != nil {
				a.ShareTail(g.Replica) // A repair opens the log anew.
			}
			if g.Store == nil || hosted.IsDropped(g.Replica) {
				continue
			}
			if errors.Is(g.Store.Group().Serving(), node.ErrNotAdmitted) {
				continue
			}
			w := watched[g.Store]
			if w == nil {
				w = &watchedStore{account: a, node: n, store: g.Store}
			}
			open[g.Store] = w
			w.trimHistory(ctx)
			w.recordShortage(ctx)
			w.endPassingShortages(ctx)
			w.endDepartedShortages(ctx)
		}
		watched = open
	}
}

// watchedStore is what Watch remembers of a store.
type watchedStore struct {
	account *Account
	node    *instance.Node
	store   hosted.Store
	// marks are of machine, oldest first.
	machine *kvmachine.Machine
	marks   []memoryMark
	// The last proposals. Each is repeated after memoryRetry if it has had no effect.
	compaction model.Revision
	shortage   shortageRecord
	// compactedAt and recordedAt are their times.
	compactedAt, recordedAt time.Time
	// passingSince is since when a member has had a shortage that a compaction would end, or zero.
	passingSince time.Time
	// departedAt is when the leader last looked for the records of departed members.
	departedAt time.Time
	// loggedAt is when a compaction was last logged.
	loggedAt time.Time
}

const memoryRetry = 200 * time.Millisecond

// propose submits an entry without waiting, so that a store without a leader does not delay the others.
func (w *watchedStore) propose(ctx context.Context, entry []byte) {
	// A failure is retried.
	_, _ = w.store.Group().Append(ctx, replica.AppendOptions{Forward: true, Async: true}, entry)
}
