package kv

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/backup/revisions"
	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/scan/paging"
	"github.com/ledgerkv/ledgerkv/internal/api/streams/openbatch"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/base/outcome"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/internal/store/streamread"
)

// WaitStreams blocks until one of opts.Cursors has something to read, or for opts.Wait, and reports
// which cursors are ready. With opts.MaxBytes, it also returns their messages, and can fail as ReadStream does.
// A deleted stream does not fail the call; see [StreamCursor]. The wait continues through a change of leader and
// the installation of a snapshot. If opts.Wait has passed, and the replica can't serve opts.Level because it is
// behind, the call fails with [ErrBehind].
//
// A call takes time in proportion to its cursors when it begins and ends, and none while it waits.
// It fails with ErrRestored if opts.Seen was lost. See docs/guides/broker.md.
func (s *Store) WaitStreams(ctx context.Context, opts StreamWaitOptions) (_ StreamWaitResult, err error) {
	var c call
	s.beginRead(ctx, &c, rpc.VerbWaitStreams)
	defer s.end(&c, nil, &err)
	c.own.Waits = opts.Wait > 0
	if err := kvop.ValidateStreamWait(opts); err != nil {
		return StreamWaitResult{}, err
	}
	name := func(i int) string { return opts.Cursors[i].Stream }
	steps, err := openbatch.BeforeWait(ctx, s.identify(), len(opts.Cursors), name, opts.Wait > 0)
	if err != nil {
		return StreamWaitResult{}, err
	}
	began := time.Now()
	if err := s.awaitPollLevel(ctx, &c, opts.Level, began, opts.Wait); err != nil {
		return StreamWaitResult{}, err
	}
	for {
		result, err := s.awaitCursors(ctx, opts, steps.Limit(opts.Wait-time.Since(began)))
		if err != nil {
			return StreamWaitResult{}, err
		}
		if len(result.Ready) > 0 || opts.Wait == 0 {
			result.Fetched, err = s.fetch(ctx, c.hold, opts, result.Ready)
			if err != nil {
				return StreamWaitResult{}, err
			}
			for _, f := range result.Fetched {
				s.nameStore(f.Messages)
			}
			return result, nil
		}
		err = cmp.Or(ctx.Err(), steps.Err(), s.awaitPollLevel(ctx, &c, AtLeastIndex(1), began, opts.Wait))
		if err != nil {
			return StreamWaitResult{}, err
		}
		if time.Since(began) >= opts.Wait {
			return result, nil
		}
	}
}

// fetch reads at the ready cursors. All pages count against hold, which may be nil.
func (s *Store) fetch(
	ctx context.Context, hold *budget.Hold, opts StreamWaitOptions, ready []int,
) ([]StreamFetch, error) {
	opts.MaxBytes = min(opts.MaxBytes, hold.PageBytes())
	log := streamread.Log(ctx, s.group)
	memory := &budget.Shared{Hold: hold}
	return paging.Fetch(opts, ready, func(name string, opts StreamReadOptions, alone bool) (StreamPage, error) {
		if err := ctx.Err(); err != nil { // A fetch can take thousands of reads from the disk.
			return StreamPage{}, err
		}
		readPage := func() (StreamPage, error) { return streamread.Page(s.replica, log, memory, name, opts) }
		if alone {
			return budget.Read(ctx, hold, readPage)
		}
		// A fetch that holds pages ends instead of waiting for memory, since two of them could wait for each other.
		page, err := readPage()
		if err == nil && len(page.Messages) == 0 && opts.Offset < page.Info.Next {
			return StreamPage{}, ErrBusy
		}
		return page, err
	})
}

// pollCheckInterval is how often a long poll that waits for its read level checks the replica.
const pollCheckInterval = 250 * time.Millisecond

// awaitPollLevel waits for the read level of a call that may be a long poll. It gives up only if the poll's time has
// passed and the replica is behind: an election must not fail a short poll, nor a short outage a long one.
func (s *Store) awaitPollLevel(
	ctx context.Context, c *call, level ReadLevel, began time.Time, wait time.Duration,
) error {
	await := func(ctx context.Context) error { return s.waitForReadLevelTimed(ctx, c, level) }
	if wait == 0 || level == Local || outcome.IsPatient(ctx) {
		return await(ctx)
	}
	overdue := func() error {
		if time.Since(began) < wait {
			return nil
		}
		return s.group.KeepingUp()
	}
	return fault.Guard(ctx, pollCheckInterval, overdue, await)
}

// awaitCursors waits for a ready cursor. It can return without one before the timeout.
func (s *Store) awaitCursors(
	ctx context.Context, opts StreamWaitOptions, timeout time.Duration,
) (StreamWaitResult, error) {
	wait, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	stop := s.behind.Listen(func(error) { cancel() }) // A replica that has stopped wakes no reader.
	defer stop()
	if err := s.replica.Serving(); err != nil {
		return StreamWaitResult{}, err
	}
	return kvmachine.ReadContext(ctx, s.replica, func(m *kvmachine.Machine) (StreamWaitResult, error) {
		if kvmachine.Gaps(m).Has(opts.Seen) {
			what := fmt.Sprintf("revision %d, at which the streams were read,", opts.Seen)
			return StreamWaitResult{}, revisions.Lost("seen", what)
		}
		return kvmachine.AwaitCursors(wait, m, opts.Cursors)
	})
}
