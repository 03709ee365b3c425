package client

import (
	"context"
	"errors"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc/retry"
	"github.com/ledgerkv/ledgerkv/internal/api/streams/openbatch"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Stream returns the named stream of the client's store. The stream need not exist.
func (c *Client) Stream(name string) *model.Stream { return model.NewStream(c, name) }

// ReadStream returns a page of a stream's messages; see [model.DB]. While waiting for a message,
// the client moves to another node if the current node fails or falls behind. Options.RetryTimeout
// limits the retries after a failure, not the wait for a message (opts.Wait).
//
// ReadStream's errors include ErrNoStream, ErrStreamDeleted, ErrRestored and *OffsetError. It fails
// with ErrUnsupported if the nodes run a version without streams.
func (c *Client) ReadStream(ctx context.Context, name string, opts model.StreamReadOptions) (model.StreamPage, error) {
	if err := errors.Join(model.ValidateStream(name), kvop.ValidateStreamRead(opts)); err != nil {
		return model.StreamPage{}, err
	}
	store := openbatch.Store{Group: c.opts.Group, Cluster: boundCluster{c}}
	steps, err := openbatch.BeforeRead(ctx, store, name, opts.Wait > 0)
	if err != nil {
		return model.StreamPage{}, err
	}
	args := rpc.ReadStreamArgs{Stream: name, StreamReadOptions: opts, AnyReplica: c.opts.ReadFrom == Any}
	began := time.Now()
	limitWait := func(limit time.Duration) {
		if opts.Wait > 0 {
			left := min(opts.Wait-time.Since(began), steps.Limit(limit))
			args.Wait = max(left, time.Millisecond) // the unit on the wire
		}
	}
	for idle := false; ; idle = true {
		var page rpc.StreamPage
		limitWait(rpc.MaxStreamWait)
		if !idle || !c.awaitMessages(ctx, args, &page) {
			page = rpc.StreamPage{}
			limitWait(c.briefWait())
			if err := c.do(ctx, c.newRead(args.Level, rpc.VerbReadStream, &args, &page)); err != nil {
				return model.StreamPage{}, err
			}
		}
		if len(page.Messages) > 0 || opts.Wait == 0 {
			c.nameStore(page.Messages)
			return model.StreamPage(page), nil
		}
		if err := steps.Err(); err != nil {
			return model.StreamPage{}, err
		}
		if time.Since(began) >= opts.Wait {
			return model.StreamPage(page), nil
		}
		// The next request continues this read, in the same generation and from a state at least as
		// new.
		args.Generation, args.Level = page.Info.Generation, AtLeastIndex(page.Applied)
		args.Seen = max(args.Seen, page.Revision)
	}
}

// nameStore sets Message.Store, which is not sent.
func (c *Client) nameStore(messages []model.Message) {
	for i := range messages {
		messages[i].Store = c.opts.Group
	}
}

// briefWait is the longest wait of a read that is retried and hedged like any other.
func (c *Client) briefWait() time.Duration {
	// A node that waits must not look like a slow one, nor use up the time for retries.
	return min(2*time.Second, c.opts.AttemptTimeout/2, c.opts.RetryTimeout/2)
}

// awaitMessages lets a read of an idle stream wait at one node for as long as that node is alive. It
// reports whether the read was served. Otherwise, an ordinary read finds another node or the error.
// REQUIRES: args.Level is from AtLeastIndex.
func (c *Client) awaitMessages(ctx context.Context, args rpc.ReadStreamArgs, page *rpc.StreamPage) bool {
	// A node that is cut off would spend the whole wait on reaching the level. So the page is checked instead.
	applied := model.Index(args.Level.Bound)
	args.Level = Local
	return c.waitAtOneNode(ctx, args.Wait, rpc.VerbReadStream, &args, page) && page.Applied >= applied
}

// waitAtOneNode sends a local read that may wait, without retries. It reports whether the read was served.
func (c *Client) waitAtOneNode(ctx context.Context, wait time.Duration, verb rpc.Verb, args, result rpc.Message) bool {
	r := c.newRead(Local, verb, args, result)
	call := retry.Call{Request: r.Request}
	e := c.target(&call)
	if e == nil {
		return false
	}
	conn := e.usable()
	if conn == nil {
		return false
	}
	refresh := func() error {
		c.refreshMembersForStream(e)
		return nil
	}
	err := fault.Guard(ctx, refreshInterval, refresh, func(ctx context.Context) error {
		timeouts := rpc.Timeouts{Silence: c.opts.AttemptTimeout, Total: wait + c.opts.AttemptTimeout}
		group := rpc.Target{Name: r.Group, ID: c.storeID.Load()}
		return conn.AwaitAt(ctx, timeouts, false, group, r.verb, r.args, r.result)
	})
	_, err = c.nextStep(&call, e, err)
	return err == nil
}

// Streams returns a page of the store's streams, sorted by name. Rights on keys also apply to
// stream names. The client's user therefore needs the right to read all keys that begin with
// opts.Prefix. Streams fails with ErrUnsupported if the nodes run a version without streams.
func (c *Client) Streams(ctx context.Context, opts model.StreamListOptions) (model.StreamList, error) {
	if err := kvop.ValidateStreamList(opts); err != nil {
		return model.StreamList{}, err
	}
	var list rpc.StreamList
	args := rpc.StreamsArgs{StreamListOptions: opts, AnyReplica: c.opts.ReadFrom == Any}
	if err := c.do(ctx, c.newRead(opts.Level, rpc.VerbStreams, &args, &list)); err != nil {
		return model.StreamList{}, err
	}
	return model.StreamList(list), nil
}
