package kv

import (
	"bytes"
	"context"
	"errors"
	"iter"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/kvmachine"
	"github.com/ledgerkv/ledgerkv/internal/paging"
	"github.com/ledgerkv/ledgerkv/internal/wire/rpc"
)

// progressInterval is how often a watch looks whether its replica still serves, and says how far it
// is if that was asked for.
const progressInterval = time.Second

// Watch gives the changes of keys as they come, from this replica, whether it leads or not:
//
//	for batch, err := range store.Watch(ctx, kv.WatchOptions{Prefix: []byte("topics/")}) { … }
//
// All changes of a revision come together, revisions in order, none twice and none left out. It
// blocks first, unless opts name a revision, until every write that has completed is behind it:
// what is written after Watch has returned comes, whenever the loop begins. An error is the last
// element: ctx's, *InvalidError, ErrStateLost, ErrClosed, *FailedError, or ErrCompacted
// (*RevisionError) where the history is gone that a slow reader, or opts.Revision, would need. How
// much history there is says Options.KeepHistory. Slices belong to the caller.
//
// While this replica is cut off or can't apply entries, the watch is silent. With opts.FailIfBehind
// it ends with ErrBehind instead.
func (s *Store) Watch(ctx context.Context, opts WatchOptions) iter.Seq2[WatchBatch, error] {
	opts = kvmachine.WithOwnKeys(opts)
	run := func(do func(context.Context) error) error {
		if opts.FailIfBehind {
			return s.WhileKeepingUp(ctx, do)
		}
		return do(ctx)
	}
	err := opts.Validate()
	if err == nil && opts.Revision == 0 && !opts.Initial {
		if err = run(func(ctx context.Context) error { return s.reach(ctx, Linearizable) }); err == nil {
			opts.Revision = s.replica.Current().Revision() + 1
		}
	}
	s.count(rpc.VerbWatch, &err)
	return func(yield func(WatchBatch, error) bool) {
		ended := err
		if ended == nil {
			ended = run(func(ctx context.Context) error { return s.watch(ctx, opts, yield) })
		}
		if ended != nil {
			yield(WatchBatch{}, ended)
		}
	}
}

// watch gives batches until there is an error, or yield wants no more.
func (s *Store) watch(ctx context.Context, opts WatchOptions, yield func(WatchBatch, error) bool) error {
	if opts.Initial {
		current, err := paging.Current(ctx, s, opts)
		if err != nil || !yield(current, nil) {
			return err
		}
		opts.Revision, opts.Initial = current.Revision+1, false
	}
	woken := make(chan struct{}, 1)
	w := kvmachine.WatchReplica(s.replica, opts, func() {
		select {
		case woken <- struct{}{}:
		default:
		}
	})
	defer w.Close()
	tick := time.NewTicker(progressInterval)
	defer tick.Stop()
	for ctx.Err() == nil {
		batch, ok, err := w.Next()
		if err != nil {
			return err
		}
		if ok {
			if !yield(owned(batch), nil) {
				return nil
			}
			continue
		}
		select {
		case <-woken:
		case <-ctx.Done():
		case <-tick.C:
			// A replica that has stopped changes no more. One that has yet to replay its log will.
			if err := s.reach(ctx, AtLeastIndex(1)); err != nil && !errors.Is(err, ErrNotReady) {
				return err
			}
			w.Report()
		}
	}
	return ctx.Err()
}

// owned gives a batch with memory of its own.
func owned(batch WatchBatch) WatchBatch {
	for i := range batch.Events {
		item := &batch.Events[i].Item
		item.Key, item.Value = bytes.Clone(item.Key), bytes.Clone(item.Value)
	}
	return batch
}
