package client

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc/retry"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Records yields the committed entries that opts select, in order, and then waits for new ones.
// Records continues on another node after a failure, without gaps or duplicates. Each range loop
// over the returned iterator starts again at opts.From. The iteration ends after it yields an
// error; see [Follower.Next].
func (l *Log) Records(ctx context.Context, opts FollowOptions) iter.Seq2[model.Record, error] {
	return func(yield func(model.Record, error) bool) {
		f := l.Follow(opts)
		defer f.Close()
		for ctx.Err() == nil {
			record, err := f.Next(ctx)
			if !yield(record, err) || err != nil {
				return
			}
		}
		yield(model.Record{}, ctx.Err())
	}
}

// Follower reads a log's entries in order, and waits for new ones. If a connection breaks or a node
// falls behind, the Follower resumes on another node without gaps or duplicates. A Follower is not
// safe for concurrent use.
type Follower struct {
	log  *Log
	opts FollowOptions
	// next is the index of the next entry, and term that of the entry before it, 0 if unknown.
	next   model.Index
	term   uint64
	stream *rpc.Stream
	from   *endpoint
	part   []rpc.Record
	// started is set once an entry has arrived.
	started bool
	// waited is the time spent waiting for the next part of the stream.
	waited time.Duration
	// call is the retry state of the stream. damage collects the damage reported for the next entry.
	call    retry.Call
	damage  damageReport
	refused refusals
	ended   error
}

// Follow returns a Follower of the log. The Follower connects at the first call of Next. Close the
// Follower when done. Use Follow instead of [Log.Records] if the wait for each entry needs its own
// deadline.
func (l *Log) Follow(opts FollowOptions) *Follower {
	r := newRequest(l.group, rpc.VerbLogFollow, nil, nil)
	r.AnyReplica, r.PreferNearest = true, l.client.opts.ReadFrom == Any
	return &Follower{log: l, opts: opts, next: max(opts.From, 1), term: opts.Term, call: retry.Call{Request: r.Request}}
}

// Next returns the next committed entry, and waits for it if necessary. If ctx is done before an
// entry arrives, Next returns an error, and can be called again.
//
// Any error other than ctx's error ends the Follower. A *CompactedError means that the next entry
// was trimmed; start a new follower at the error's FirstIndex. ErrRestored means that a restore or
// recovery of the cluster lost entries that precede the Follower's current position.
func (f *Follower) Next(ctx context.Context) (model.Record, error) {
	for f.ended == nil {
		if len(f.part) > 0 {
			r := f.part[0]
			f.part = f.part[1:]
			if model.Index(r.Index) < f.next {
				continue
			}
			if model.Index(r.Index) > f.next {
				f.ended = fmt.Errorf("%w: expected entry %d, the node sent %d", ErrFailed, f.next, r.Index)
				break
			}
			f.next, f.term = f.next+1, r.Term
			if f.opts.AllKinds || model.Kind(r.Kind) == model.KindData {
				return recordFrom(r), nil
			}
			continue
		}
		if err := f.fetch(ctx); err != nil {
			return model.Record{}, err
		}
	}
	f.drop()
	return model.Record{}, f.ended
}

// fetch gets the next part, connecting first if necessary.
func (f *Follower) fetch(ctx context.Context) error {
	c := f.log.client
	err := f.open(ctx)
	if err == nil {
		err = f.receive(ctx)
	}
	if err == nil {
		return nil
	}
	if ctx.Err() != nil {
		return ctx.Err() // The next call continues or reopens the stream.
	}
	f.drop()
	f.ended, err = c.prepareRetry(ctx, &f.call, &f.damage, &f.refused, f.from, err)
	f.skipTrimmed()
	return err
}

// skipTrimmed resumes a follower that is to begin at the oldest entry, if the nodes have said where
// that is.
func (f *Follower) skipTrimmed() {
	removed, ok := errors.AsType[*CompactedError](f.ended)
	if !ok || f.opts.From != 0 || f.started || removed.FirstIndex <= f.next {
		return
	}
	*f = Follower{log: f.log, opts: f.opts, next: removed.FirstIndex, call: retry.Call{Request: f.call.Request}}
}

// prepareRetry prepares the next attempt of a streaming request that failed with err at an endpoint. ended
// is a final error. stopped is set if ctx ended before the next attempt.
func (c *Client) prepareRetry(
	ctx context.Context, call *retry.Call, around *damageReport, refused *refusals, at *endpoint, err error,
) (ended, stopped error) {
	step, err := c.nextStep(call, at, err)
	if refusal := c.refused(); refusal != nil {
		return refusal, nil
	}
	if refused.outlast(max(c.opts.RetryTimeout, leastRefusalPatience), err) {
		return fmt.Errorf("%w: it keeps being refused: %w", ErrUnavailable, err), nil
	}
	switch step {
	case retry.Finish:
		return around.explain(err), nil
	case retry.RetryElsewhere:
		around.add(ctx, at, err)
	default:
		if stopped := c.wait(ctx, call); errors.Is(stopped, ErrClosed) {
			return ErrClosed, nil
		} else if stopped != nil {
			return nil, around.explain(abandoned(stopped, err))
		}
	}
	if c.target(call) == nil {
		return around.damage, nil
	}
	return nil, nil
}

// A node sends an empty part every 2 s if there is nothing new. It may be silent for
// streamTimeoutAttempts times Options.AttemptTimeout, and at least for minStreamTimeout.
const (
	streamTimeoutAttempts = 3
	minStreamTimeout      = 6 * time.Second
)

// receive waits for the next part. It abandons a node that is silent for too long.
func (f *Follower) receive(ctx context.Context) error {
	// A part that has already arrived is returned even if the timeout has expired.
	limited, cancel := context.WithTimeout(ctx, f.log.client.streamTimeout-f.waited)
	defer cancel()
	began := time.Now()
	var part rpc.LogPart
	if err := f.stream.Next(limited, &part); err != nil {
		f.waited += time.Since(began)
		if limited.Err() != nil && ctx.Err() == nil {
			f.stream.Conn().Drain()
		}
		return err
	}
	f.part, f.waited = part.Records, 0
	f.refused = refusals{}
	if len(f.part) == 0 && f.term == 0 {
		f.term = part.Term
	}
	f.log.client.refreshMembersForStream(f.from)
	f.call.NoteAlive(len(f.part) > 0)
	if len(f.part) > 0 {
		f.damage = damageReport{}
		f.started = true
	}
	return nil
}

func (f *Follower) open(ctx context.Context) error {
	if f.stream != nil {
		return nil
	}
	f.from = f.log.client.target(&f.call)
	conn, err := f.from.connect(ctx)
	if err != nil {
		return &rpc.CallError{Err: err}
	}
	f.waited = 0
	args := rpc.LogFollowArgs{From: uint64(f.next), Term: f.term}
	f.stream, err = conn.StreamAt(ctx, 0, rpc.Target{Name: f.log.group, ID: f.log.id}, rpc.VerbLogFollow, &args)
	return err
}

func (f *Follower) drop() {
	if f.stream != nil {
		f.stream.Close()
		f.stream = nil
	}
}

// Close ends the follower. Do not call Close while Next is running.
func (f *Follower) Close() {
	f.drop()
	if f.ended == nil {
		f.ended = ErrClosed
	}
	f.part = nil
}
