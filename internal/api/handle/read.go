package handle

import (
	"bytes"
	"context"
	"errors"
	"iter"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/scan/paging"
	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

func read[T any](
	ctx context.Context, h *Handle, level model.ReadLevel, do func(Store, model.ReadLevel) (T, error),
) (T, error) {
	return call(ctx, h, func(r *route) (T, error) {
		return try(ctx, r, func(s Store, on path) (T, error) {
			return atLevel(r, on, level, func(level model.ReadLevel) (T, error) { return do(s, level) })
		})
	})
}

// poll is read for a call that may wait for messages. It sets *wait to the time that is left for each attempt.
func poll[T any](
	ctx context.Context, h *Handle, level model.ReadLevel, wait *time.Duration,
	do func(context.Context, Store, model.ReadLevel) (T, error),
) (none T, _ error) {
	total := *wait
	if total <= 0 {
		return read(ctx, h, level, func(s Store, level model.ReadLevel) (T, error) { return do(ctx, s, level) })
	}
	began := time.Now()
	// Otherwise a drop during the wait would look like an outdated route, and the call would continue in the next store
	// of the name, at an offset of the dropped one.
	if _, err := h.Bind(ctx, level); err != nil {
		return none, err
	}
	return call(ctx, h, func(r *route) (T, error) {
		return tryWaiting(ctx, r, func(ctx context.Context, s Store, on path) (T, error) {
			*wait = max(total-time.Since(began), 1)
			return atLevel(r, on, level, func(level model.ReadLevel) (T, error) { return do(ctx, s, level) })
		})
	})
}

// shortcut returns the replica if a get can go straight to it. A get there is so fast that the layers of read, or even
// another copy of its result, would slow it noticeably.
func (r *route) shortcut(level model.ReadLevel) *Replica {
	if r == nil || (r.unseen[local].Load() != 0 && level == model.Local) {
		return nil
	}
	return r.replica.Load()
}

// Get implements model.DB.
func (h *Handle) Get(ctx context.Context, key []byte) (model.Item, error) {
	if replica := h.bound.Load().shortcut(model.Linearizable); replica != nil {
		result, err := replica.Store.GetInto(ctx, nil, key, model.GetOptions{})
		if err == nil || !replica.Unable(err) {
			return result.Item, err
		}
	}
	result, err := h.get(ctx, key, model.GetOptions{})
	return result.Item, err
}

// GetWith implements model.DB.
func (h *Handle) GetWith(ctx context.Context, key []byte, opts model.GetOptions) (result model.GetResult, err error) {
	if replica := h.bound.Load().shortcut(opts.Level); replica != nil {
		result, err = replica.Store.GetInto(ctx, nil, key, opts)
		if err == nil || !replica.Unable(err) {
			return result, err
		}
	}
	return h.get(ctx, key, opts)
}

// get serves a handle's first get, and those that its replica can't serve.
func (h *Handle) get(ctx context.Context, key []byte, opts model.GetOptions) (result model.GetResult, err error) {
	if h.bound.Load() == nil {
		r := h.registry.current(h.name)
		if replica := r.shortcut(opts.Level); replica != nil {
			if result, err = replica.Store.GetInto(ctx, nil, key, opts); answered(err) {
				h.bound.CompareAndSwap(nil, r)
				return result, err
			}
		}
	}
	return read(ctx, h, opts.Level, func(s Store, level model.ReadLevel) (model.GetResult, error) {
		opts.Level = level
		return s.GetWith(ctx, key, opts)
	})
}

// Lend implements txscope.Local. It takes the same shortcut as a get, and leaves all else to requests.
func (h *Handle) Lend(ctx context.Context, loan *txscope.Loan, at model.GetOptions) error {
	r := h.bound.Load()
	isNew := r == nil
	if isNew {
		r = h.registry.current(h.name)
	}
	if replica := r.shortcut(at.Level); replica != nil {
		err := txscope.Lend(ctx, replica.Store, loan, at)
		switch {
		case !isNew && (err == nil || !replica.Unable(err)):
			return err
		case err == nil:
			h.bound.CompareAndSwap(nil, r)
			return nil
		}
	}
	return txscope.ErrNoView
}

// Replica implements txscope.Local. A handle that is not bound may yet turn to another store of its name.
func (h *Handle) Replica() model.DB {
	if replica := h.bound.Load().shortcut(model.Linearizable); replica != nil {
		return txscope.ReplicaOf(replica.Store)
	}
	return h
}

// Range implements model.DB.
func (h *Handle) Range(ctx context.Context, opts model.RangeOptions) (model.RangeResult, error) {
	if r := h.likelyRoute(); r != nil && r.tables.AnswersLocate(ctx, h, &opts) {
		return model.RangeResult{}, nil
	}
	return read(ctx, h, opts.Level, func(s Store, level model.ReadLevel) (model.RangeResult, error) {
		opts.Level = level
		result, err := s.Range(ctx, opts)
		// A replica returns a range of any size, so a host's call must not begin to fail when the replica leaves.
		unlimited := h.registry.host != nil && opts.Limit == 0 && opts.MaxBytes == 0
		if unlimited && errors.Is(err, model.ErrTooLarge) && opts.Validate() == nil {
			return rangeInPages(ctx, s, opts)
		}
		return result, err
	})
}

// rangeInPages reads a whole range at one revision.
func rangeInPages(ctx context.Context, s Store, opts model.RangeOptions) (all model.RangeResult, _ error) {
	var gauge paging.Gauge
	for page, err := range paging.Read(ctx, s, opts, 0) {
		if err == nil && page.More {
			err = gauge.Add(len(page.Items), paging.Size(page.Items))
		}
		if err != nil {
			return model.RangeResult{}, err
		}
		page.Items = append(all.Items, page.Items...)
		page.Count += all.Count
		all = page
	}
	return all, nil
}

// Stream implements model.DB.
func (h *Handle) Stream(name string) *model.Stream { return model.NewStream(h, name) }

// Streams implements model.DB.
func (h *Handle) Streams(ctx context.Context, opts model.StreamListOptions) (model.StreamList, error) {
	return read(ctx, h, opts.Level, func(s Store, level model.ReadLevel) (model.StreamList, error) {
		opts.Level = level
		return s.Streams(ctx, opts)
	})
}

// ReadStream implements model.DB.
func (h *Handle) ReadStream(ctx context.Context, name string, opts model.StreamReadOptions) (model.StreamPage, error) {
	return poll(ctx, h, opts.Level, &opts.Wait,
		func(ctx context.Context, s Store, level model.ReadLevel) (model.StreamPage, error) {
			opts.Level = level
			return s.ReadStream(ctx, name, opts)
		})
}

// WaitStreams is kv.Store.WaitStreams.
func (h *Handle) WaitStreams(ctx context.Context, opts model.StreamWaitOptions) (model.StreamWaitResult, error) {
	return poll(ctx, h, opts.Level, &opts.Wait,
		func(ctx context.Context, s Store, level model.ReadLevel) (model.StreamWaitResult, error) {
			opts.Level = level
			return s.WaitStreams(ctx, opts)
		})
}

// Watch implements model.DB.
func (h *Handle) Watch(ctx context.Context, opts model.WatchOptions) iter.Seq2[model.WatchBatch, error] {
	opts.Prefix, opts.From, opts.To = bytes.Clone(opts.Prefix), bytes.Clone(opts.From), bytes.Clone(opts.To)
	err := kvop.ValidateWatch(opts)
	if err == nil && opts.Revision == 0 && !opts.Initial { // Another path must know where to resume.
		var newest model.RangeResult
		newest, err = h.Range(ctx, paging.NoKeys(model.Linearizable))
		opts.Revision = newest.Revision + 1
	}
	return func(yield func(model.WatchBatch, error) bool) {
		ended := err
		if ended == nil {
			ended = h.watch(ctx, opts, yield)
		}
		if ended != nil {
			yield(model.WatchBatch{}, ended)
		}
	}
}

// watch yields batches until there is an error or yield returns false.
func (h *Handle) watch(ctx context.Context, opts model.WatchOptions, yield func(model.WatchBatch, error) bool) error {
	level := model.Local // A watch from a revision needs no leader.
	if opts.Revision == 0 {
		level = model.Linearizable
	}
	if _, err := h.Bind(ctx, level); err != nil { // as in poll
		return err
	}
	wantsProgress := opts.Progress
	// Without progress, a watch of quiet keys would resume at a revision that has long been compacted.
	opts.Progress = true
	_, err := call(ctx, h, func(r *route) (struct{}, error) {
		return tryWaiting(ctx, r, func(ctx context.Context, s Store, _ path) (none struct{}, _ error) {
			for batch, err := range s.Watch(ctx, opts) {
				if err != nil {
					return none, err
				}
				wanted := opts.Initial || len(batch.Events) > 0 || wantsProgress
				opts.Revision = max(opts.Revision, batch.Revision+1)
				opts.Initial = false
				if wanted && !yield(batch, nil) {
					break
				}
			}
			return none, nil
		})
	})
	return err
}
