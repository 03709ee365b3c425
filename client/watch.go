package client

import (
	"bytes"
	"context"
	"errors"
	"iter"

	"github.com/ledgerkv/ledgerkv/internal/api/backup/revisions"
	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc/retry"
	"github.com/ledgerkv/ledgerkv/internal/api/scan/paging"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Watch returns an iterator over the changes to the selected keys:
//
//	for batch, err := range c.Watch(ctx, client.WatchOptions{Prefix: []byte("topics/")}) { … }
//
// Revisions arrive in order, without gaps or duplicates, and all changes of a revision arrive
// together. If a connection breaks or a node falls behind, the watch resumes on another node.
// Unless opts.Revision or opts.Initial is set, Watch first blocks to learn the latest revision. The
// watch then starts after that revision. It therefore includes every change made after Watch has
// returned, even if you start iterating later.
//
// The iteration ends after it yields an error, such as ctx's error, an *InvalidError, ErrNoGroup,
// ErrDenied or ErrClosed. The error is ErrUnsupported if no reachable node supports watches. If the
// next revision to deliver has been compacted, the error is a *RevisionError that wraps
// ErrCompacted. A slow reader can get this error. If the nodes keep refusing the watch, the error is
// ErrUnavailable; see Options.RetryTimeout.
func (c *Client) Watch(ctx context.Context, opts WatchOptions) iter.Seq2[model.WatchBatch, error] {
	opts.Prefix, opts.From, opts.To = bytes.Clone(opts.Prefix), bytes.Clone(opts.From), bytes.Clone(opts.To)
	store := rpc.Target{Name: c.opts.Group, ID: c.storeID.Load()}
	err := kvop.ValidateWatch(opts)
	if err == nil && opts.Revision == 0 && !opts.Initial {
		var newest model.RangeResult
		newest, err = c.Range(ctx, paging.NoKeys(Linearizable))
		opts.Revision = newest.Revision + 1
	}
	return func(yield func(model.WatchBatch, error) bool) {
		ended := err
		if ended == nil {
			ended = c.watch(ctx, store, opts, yield)
		}
		if ended != nil {
			yield(model.WatchBatch{}, ended)
		}
	}
}

// watch yields batches until an error occurs or yield returns false.
func (c *Client) watch(
	ctx context.Context, store rpc.Target, opts WatchOptions, yield func(model.WatchBatch, error) bool,
) error {
	if opts.Initial {
		current, err := paging.Current(ctx, c, opts)
		if err != nil || !yield(current, nil) {
			return err
		}
		opts.Revision, opts.Initial = current.Revision+1, false
	}
	r := newRequest(c.opts.Group, rpc.VerbWatch, nil, nil)
	r.AnyReplica, r.PreferNearest = true, c.opts.ReadFrom == Any
	w := &watcher{
		client: c,
		store:  store,
		args:   rpc.WatchArgs{Revision: uint64(opts.Revision), Previous: opts.Previous, Progress: opts.Progress},
		call:   retry.Call{Request: r.Request},
	}
	w.args.From, w.args.To = kvop.WatchBounds(opts)
	defer w.drop()
	for begun := false; ; {
		batch, err := w.next(ctx)
		if err != nil {
			return err
		}
		newer := batch.Revision >= model.Revision(w.args.Revision)
		w.args.Revision = max(w.args.Revision, uint64(batch.Revision)+1)
		if len(batch.Events) > 0 || (opts.Progress && (newer || !begun)) {
			begun = true
			if !yield(batch, nil) {
				return nil
			}
		}
	}
}

// watcher is the state of a watch, which can move from one node to another.
type watcher struct {
	client *Client
	store  rpc.Target
	// args.Revision is the first revision that has not been received yet.
	args    rpc.WatchArgs
	stream  *rpc.Stream
	from    *endpoint
	call    retry.Call
	damage  damageReport
	refused refusals
}

// next returns the next batch. It may have no events and only report the store's progress.
func (w *watcher) next(ctx context.Context) (model.WatchBatch, error) {
	for {
		batch, err := w.receive(ctx)
		switch {
		case err == nil:
			w.client.refreshMembersForStream(w.from)
			w.call.NoteAlive(true)
			w.damage = damageReport{}
			w.refused = refusals{}
			return batch, nil
		case ctx.Err() != nil:
			return model.WatchBatch{}, ctx.Err()
		}
		if w.stream != nil && errors.Is(err, context.DeadlineExceeded) {
			w.stream.Conn().Drain() // the node has been silent for too long
		}
		w.drop()
		ended, stopped := w.client.prepareRetry(ctx, &w.call, &w.damage, &w.refused, w.from, err)
		if ended != nil || stopped != nil {
			return model.WatchBatch{}, errors.Join(ended, stopped)
		}
	}
}

// receive waits for the parts of the next batch, connecting first if need be.
func (w *watcher) receive(ctx context.Context) (model.WatchBatch, error) {
	if w.stream == nil {
		w.from = w.client.target(&w.call)
		conn, err := w.from.connect(ctx)
		if err != nil {
			return model.WatchBatch{}, &rpc.CallError{Err: err}
		}
		revisions.ReportCluster(ctx, clusterOf(conn))
		w.stream, err = conn.StreamAt(ctx, w.client.opts.AttemptTimeout, w.store, rpc.VerbWatch, &w.args)
		if err != nil {
			return model.WatchBatch{}, err
		}
	}
	var batch model.WatchBatch
	for {
		var part rpc.WatchPart
		if err := w.stream.Next(ctx, &part); err != nil {
			return model.WatchBatch{}, err
		}
		for _, e := range part.Events {
			batch.Events = append(batch.Events, model.Event{
				Item: model.Item(e.Item), Deleted: e.Deleted, Previous: (*model.Item)(e.Previous),
			})
		}
		if part.Revision != 0 {
			batch.Revision = model.Revision(part.Revision)
			return batch, nil
		}
	}
}

func (w *watcher) drop() {
	if w.stream != nil {
		w.stream.Close()
		w.stream = nil
	}
}
