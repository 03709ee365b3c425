package client

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/streams/openbatch"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// WaitStreams blocks until one of opts.Cursors has something to read, or for opts.Wait, and reports
// which cursors are ready. With opts.MaxBytes, it also returns their messages, and can fail as ReadStream does.
// A deleted stream does not fail the call; see [model.StreamCursor]. The wait moves to another node as that of ReadStream
// does. The client's user needs the right to read every stream.
//
// WaitStreams fails with ErrRestored if opts.Seen was lost.
func (c *Client) WaitStreams(ctx context.Context, opts model.StreamWaitOptions) (model.StreamWaitResult, error) {
	if err := kvop.ValidateStreamWait(opts); err != nil {
		return model.StreamWaitResult{}, err
	}
	store := openbatch.Store{Group: c.opts.Group, Cluster: boundCluster{c}}
	name := func(i int) string { return opts.Cursors[i].Stream }
	steps, err := openbatch.BeforeWait(ctx, store, len(opts.Cursors), name, opts.Wait > 0)
	if err != nil {
		return model.StreamWaitResult{}, err
	}
	args := rpc.WaitStreamsArgs{StreamWaitOptions: opts, AnyReplica: c.opts.ReadFrom == Any}
	began := time.Now()
	limitWait := func(limit time.Duration) {
		if opts.Wait > 0 {
			left := min(opts.Wait-time.Since(began), steps.Limit(limit))
			// Rounded down to the unit on the wire, the wait would end early and need a second request.
			args.Wait = max(left, 0).Truncate(time.Millisecond) + time.Millisecond
		}
	}
	for idle := false; ; idle = true {
		var answer rpc.WaitStreamsResult
		limitWait(rpc.MaxStreamWait)
		if !idle || !c.awaitCursors(ctx, args, &answer) {
			answer = rpc.WaitStreamsResult{}
			limitWait(c.briefWait())
			if err := c.do(ctx, c.newRead(args.Level, rpc.VerbWaitStreams, &args, &answer)); err != nil {
				return model.StreamWaitResult{}, err
			}
		}
		if len(answer.Ready) > 0 || opts.Wait == 0 {
			return c.completeWait(opts, model.StreamWaitResult(answer))
		}
		if err := steps.Err(); err != nil {
			return model.StreamWaitResult{}, err
		}
		if time.Since(began) >= opts.Wait {
			return model.StreamWaitResult(answer), nil
		}
		args.Level = AtLeastIndex(answer.Applied)
	}
}

// awaitCursors is awaitMessages for many streams.
func (c *Client) awaitCursors(ctx context.Context, args rpc.WaitStreamsArgs, answer *rpc.WaitStreamsResult) bool {
	applied := model.Index(args.Level.Bound)
	args.Level = Local
	return c.waitAtOneNode(ctx, args.Wait, rpc.VerbWaitStreams, &args, answer) && answer.Applied >= applied
}

// completeWait checks a node's answer, and adds what the node has left out.
func (c *Client) completeWait(
	opts model.StreamWaitOptions, result model.StreamWaitResult,
) (model.StreamWaitResult, error) {
	if err := checkIndexes(result, len(opts.Cursors)); err != nil {
		return model.StreamWaitResult{}, err
	}
	for i := range result.Fetched {
		f := &result.Fetched[i]
		addCursor(f, opts.Cursors[f.Cursor])
		c.nameStore(f.Messages)
	}
	return result, nil
}

// checkIndexes refuses an answer whose indexes would make the caller panic.
func checkIndexes(result model.StreamWaitResult, cursors int) error {
	last := 0
	for _, i := range result.Ready {
		last = max(last, i)
	}
	for _, f := range result.Fetched {
		last = max(last, f.Cursor)
	}
	if last >= cursors {
		return fmt.Errorf("%w: expected one of %d cursors, found index %d", rpc.ErrMalformed, cursors, last)
	}
	return nil
}

// addCursor fills in the fields of f that only repeat its cursor, and so are not sent.
func addCursor(f *model.StreamFetch, cursor model.StreamCursor) {
	for i := range f.Messages {
		f.Messages[i].Stream = cursor.Stream
	}
	if removed, ok := errors.AsType[*OffsetError](f.Err); ok {
		f.Err = &OffsetError{Stream: cursor.Stream, Asked: cursor.Offset, First: removed.First}
	} else if f.Err != nil {
		f.Err = fmt.Errorf("stream %q, generation %d: %w", cursor.Stream, cursor.Generation, f.Err)
	}
}
