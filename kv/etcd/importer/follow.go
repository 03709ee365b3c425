package importer

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// The limits of a backlog, in revisions and in bytes. Further revisions wait in etcd's history.
const (
	maxBacklog      = 1 << 18
	maxBacklogBytes = 64 << 20
)

// backlog holds the revisions that were received and are not yet written, for one sender.
type backlog struct {
	revisions chan []*mvccpb.Event
	bytes     atomic.Int64
}

// put adds the events of a revision. It waits while the backlog is full.
func (b *backlog) put(ctx context.Context, events []*mvccpb.Event) error {
	for b.bytes.Load() >= maxBacklogBytes {
		if err := clock.Sleep(ctx, retryPause); err != nil {
			return err
		}
	}
	select {
	case b.revisions <- events:
		b.bytes.Add(sizeOf(events))
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// sizeOf estimates the memory of events.
func sizeOf(events []*mvccpb.Event) (bytes int64) {
	const eventBytes = 200
	for _, e := range events {
		bytes += int64(eventBytes + len(e.Kv.Key) + len(e.Kv.Value))
	}
	return bytes
}

// Follow makes an initial copy, as FromEtcd does. It then copies each new etcd revision as one
// revision of the store. An etcd revision that changes more than 16,383 keys, or more than 1
// MiB of keys and values, may become several revisions. If etcd becomes unreachable after the
// initial copy, Follow waits until etcd is reachable again.
//
// Follow runs until ctx is done, and then returns ctx's error. It also returns the last etcd
// revision that was copied, or 0 if the initial copy is incomplete. Follow fails with
// model.ErrCompacted if etcd has compacted changes that Follow has not read yet. It fails with
// model.ErrLeaseNotFound if a copied lease expires in the store. A lease can expire if Follow can't
// reach the store for longer than the lease's TTL.
//
// When ctx is done, Follow copies etcd's newest leases, users and roles before it returns. That takes
// at least one request to etcd for each user and role. Follow skips this step if the initial copy is
// incomplete. If etcd has changes that were not copied, or can't be asked, the error also wraps
// ErrIncomplete, and goes to Options.Warn too. Don't move clients to the store then.
//
// Stop Follow before clients move to the store. It fails at the first write in the store that it did not make, and
// leaves that write in place. Until it has copied everything, it keeps the key "@import/etcd" in the store. That
// makes a later import fail too, even with Options.Overwrite, if another client has written.
func Follow(ctx context.Context, from *Etcd, to Store, opts Options) (revision int64, err error) {
	f := &follower{from: from, backlog: &backlog{revisions: make(chan []*mvccpb.Event, maxBacklog)}}
	err = withWriter(ctx, to, opts, func(ctx context.Context, w *writer) error {
		f.writer = w
		w.follows = true
		c, err := readOther(ctx, from, w)
		if err != nil {
			return err
		}
		defer c.close()
		// The watch begins now: the etcd may compact its history before the copy is written.
		return runUntilFirstReturns(ctx,
			func(ctx context.Context) error { return from.watch(ctx, c.revision, f.backlog) },
			func(ctx context.Context) error { return f.run(ctx, c) })
	})
	if f.incomplete != nil {
		f.warn(f.incomplete)
		err = fmt.Errorf("%w (%w)", f.incomplete, err)
	}
	return f.revision, err
}

// follower keeps a store in sync with an etcd cluster.
type follower struct {
	*writer
	from    *Etcd
	backlog *backlog

	// revision is the last one written, reported the last one given to Options.Reached. Owned by run.
	revision, reported int64
	// incomplete wraps ErrIncomplete, if finish could not confirm that the store has everything.
	incomplete error
}

func (f *follower) run(ctx context.Context, c *content) error {
	initial := c.accounts
	c.accounts = initial.onlyRoot()
	if err := f.copy(ctx, c); err != nil {
		return err
	}
	c.close()
	f.revision = c.revision
	f.accounts = func() accounts { return f.finish(context.WithoutCancel(ctx), initial) }
	f.report()
	tick := time.NewTimer(time.Second)
	defer tick.Stop()
	for {
		var err error
		select {
		case events := <-f.backlog.revisions:
			err = f.copyRevision(ctx, events)
		case <-tick.C:
			err = f.retry(func() error { return f.upkeep(ctx) })
			f.report()
			tick.Reset(time.Second)
		case <-ctx.Done():
			err = ctx.Err()
		}
		if err != nil {
			return err
		}
	}
}

// upkeep does the work that no event of etcd starts.
func (f *follower) upkeep(ctx context.Context) error {
	if err := f.renewLogin(ctx); err != nil {
		return err
	}
	if err := f.checkUnchanged(ctx); err != nil {
		return err
	}
	return f.syncLeases(ctx)
}

func (f *follower) report() {
	f.warnOfSize()
	if f.opts.Reached != nil && f.revision != f.reported {
		f.reported = f.revision
		f.opts.Reached(f.revision)
	}
}

// retry repeats do for as long as etcd is unreachable.
func (f *follower) retry(do func() error) error {
	for {
		err := do()
		if !temporary(err) {
			return err
		}
		if f.opts.Waiting != nil {
			f.opts.Waiting(err)
		}
	}
}

// finish catches up with the changes that no watch shows: it copies the latest leases, and returns
// the latest accounts. If etcd does not answer, it returns the initial accounts. Each request for
// the accounts has its own timeout, because there is one request for every user and role.
func (f *follower) finish(ctx context.Context, initial accounts) accounts {
	// The leases are renewed meanwhile.
	renewing, stop := context.WithCancel(ctx)
	var keeper sync.WaitGroup
	// The last renewal reports a lost lease.
	keeper.Go(func() { _ = fault.Call(func() error { return f.leases.Run(renewing) }) })
	defer keeper.Wait()
	defer stop()
	newest, err := f.from.accounts(ctx)
	if err != nil {
		f.warn(fmt.Errorf("changes to etcd's users and roles since the start of the import were not copied: %w", err))
		newest = initial
	}
	if !temporary(err) { // Don't wait a second time for an unreachable etcd.
		limited, cancel := context.WithTimeout(ctx, closeTimeout)
		defer cancel()
		err = f.confirm(limited)
	}
	if err != nil {
		f.incomplete = fmt.Errorf("carried over up to revision %d, but %w: %w", f.revision, ErrIncomplete, fault.Reason(err))
	}
	return newest
}

// confirm copies the latest leases, and fails unless the store has etcd's latest revision and nothing else.
func (f *follower) confirm(ctx context.Context) error {
	// This read is linearizable, so the member then also knows the latest leases.
	newest, err := f.from.latestRevision(ctx)
	if err == nil {
		err = f.syncLeases(ctx)
	}
	switch {
	case err != nil:
		return fmt.Errorf("can't tell whether that is the last: %w", err)
	case newest != f.revision:
		return fmt.Errorf("the etcd is at %d: the store lacks the changes in between", newest)
	}
	return f.removeMark(ctx)
}

// copyRevision writes the events of a revision, and in the same batch some of those queued after it.
func (f *follower) copyRevision(ctx context.Context, events []*mvccpb.Event) error {
	for waiting := min(len(f.backlog.revisions), batchOps/2-1); ; waiting-- {
		for _, e := range events {
			if err := checkItem(e.Kv.Key, int64(len(e.Kv.Value))); err != nil {
				return err
			}
			if err := f.retry(func() error { return f.copyLease(ctx, model.LeaseID(e.Kv.Lease)) }); err != nil {
				return err
			}
		}
		if err := f.add(ctx, opsOf(events)); err != nil {
			return err
		}
		f.backlog.bytes.Add(-sizeOf(events))
		if waiting == 0 {
			break
		}
		events = <-f.backlog.revisions
	}
	if err := f.flush(ctx); err != nil {
		return err
	}
	f.revision = events[0].Kv.ModRevision
	return nil
}

func (f *follower) copyLease(ctx context.Context, id model.LeaseID) error {
	if id == 0 || f.leases.Has(id) {
		return nil
	}
	seconds, err := f.from.grantedTTL(ctx, id)
	if err != nil {
		return err
	}
	return f.leases.Grant(ctx, id, leaseTTL(seconds))
}

// syncLeases copies grants and revocations, which no watch shows.
func (f *follower) syncLeases(ctx context.Context) error {
	live, err := f.from.leases(ctx)
	if err != nil {
		return err
	}
	for id := range live {
		if err := f.copyLease(ctx, id); err != nil {
			return err
		}
	}
	for _, id := range f.leases.IDs() {
		if live[id] {
			continue
		}
		if err := f.release(ctx, id); err != nil {
			return err
		}
	}
	return nil
}

// release revokes a lease unless it has keys: only etcd's events may delete those.
func (f *follower) release(ctx context.Context, id model.LeaseID) error {
	status, err := f.store.LeaseStatus(ctx, id)
	if err != nil || len(status.Keys) > 0 {
		return err
	}
	f.leases.Forget(id)
	_ = f.store.Revoke(ctx, id) // otherwise it expires
	return nil
}
