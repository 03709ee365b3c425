package kv

import (
	"bytes"
	"context"
	"errors"
	"iter"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/scan/paging"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
)

// progressInterval is how often a watch reports its progress if WatchOptions.Progress is set.
const progressInterval = time.Second

// Watch returns an iterator over the changes to the selected keys. It works on any replica:
//
//	for batch, err := range store.Watch(ctx, kv.WatchOptions{Prefix: []byte("topics/")}) { … }
//
// Revisions arrive in order, without gaps or duplicates, and all changes of a revision arrive
// together. If neither opts.Revision nor opts.Initial is set, Watch blocks until this replica has
// applied every completed write. Such a watch includes every write made after Watch has returned,
// even if you start iterating later. Slices in the batches belong to the caller.
//
// An error ends the sequence. Errors include ctx's error, *InvalidError, ErrStateLost, ErrClosed
// and *FailedError. With opts.Previous, the watch fails with ErrTooLarge if the Event.Previous
// items of one revision total more than 64 MiB. If the next revision to
// deliver has been compacted, the error is a *RevisionError that wraps ErrCompacted. A slow reader
// can get that error; see Options.KeepHistory.
//
// While this replica is stalled or cut off from the other nodes, the watch waits and reports no
// error. With opts.FailIfBehind, the watch ends with ErrBehind after a few seconds instead.
func (s *Store) Watch(ctx context.Context, opts WatchOptions) iter.Seq2[WatchBatch, error] {
	opts = kvmachine.WithOwnKeys(opts)
	run := func(do func(context.Context) error) error {
		if opts.FailIfBehind {
			return s.WhileKeepingUp(ctx, do)
		}
		return do(ctx)
	}
	var origin kvmachine.Origin // of opts.Revision, unless the caller has chosen that
	err := kvop.ValidateWatch(opts)
	if err == nil && opts.Revision == 0 && !opts.Initial {
		if err = run(func(ctx context.Context) error { return s.waitForReadLevel(ctx, Linearizable) }); err == nil {
			origin = kvmachine.OriginOf(s.replica)
			opts.Revision = s.replica.Current().Revision() + 1
		}
	}
	s.count(ctx, rpc.VerbWatch, err)
	return func(yield func(WatchBatch, error) bool) {
		ended := err
		if ended == nil {
			ended = run(func(ctx context.Context) error { return s.watch(ctx, opts, origin, yield) })
		}
		if ended != nil {
			yield(WatchBatch{}, ended)
		}
	}
}

// watch yields batches until there is an error or yield returns false.
func (s *Store) watch(
	ctx context.Context, opts WatchOptions, origin kvmachine.Origin, yield func(WatchBatch, error) bool,
) error {
	if opts.Initial {
		current, err := paging.Current(ctx, s, opts)
		origin = kvmachine.OriginOf(s.replica)
		if err != nil || !yield(current, nil) {
			return err
		}
		opts.Revision, opts.Initial = current.Revision+1, false
	}
	woken := make(chan struct{}, 1)
	w := kvmachine.WatchReplica(s.replica, opts, func() { wakeUp(woken) })
	defer w.Close()
	behind := make(chan struct{}, 1)
	defer s.behind.Listen(func(error) { wakeUp(behind) })()
	var progress <-chan time.Time
	if opts.Progress {
		progress = time.Tick(progressInterval)
	}
	for ctx.Err() == nil {
		batch, ok, err := w.Next()
		if isLeaderUnknown(err) { // The node is starting over.
			if err = s.waitForReadLevel(ctx, Linearizable); err == nil {
				continue
			}
		}
		if err == nil && origin != (kvmachine.Origin{}) {
			err = origin.Check(s.replica, opts.Revision)
		}
		if err != nil {
			return err
		}
		if ok {
			if !yield(cloneBatch(batch), nil) {
				return nil
			}
			continue
		}
		select {
		case <-woken:
		case <-ctx.Done():
		case <-progress:
			w.Report()
		case <-behind:
			if kvmachine.IsNew(s.group) || s.group.Starting() != nil {
				continue
			}
			// End the watch if the replica has stopped, but not if it has yet to replay its log.
			if err := s.waitForReadLevel(ctx, AtLeastIndex(1)); err != nil && !errors.Is(err, ErrNotReady) {
				return err
			}
		}
	}
	return ctx.Err()
}

func wakeUp(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// cloneBatch returns a copy of batch that shares no memory with the store.
func cloneBatch(batch WatchBatch) WatchBatch {
	for i := range batch.Events {
		item := &batch.Events[i].Item
		item.Key, item.Value = bytes.Clone(item.Key), bytes.Clone(item.Value)
	}
	return batch
}
