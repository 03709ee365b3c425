package client

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Stream returns the named stream of the client's store. The stream need not exist.
func (c *Client) Stream(name string) *Stream { return model.NewStream(c, name) }

// ReadStream returns a page of a stream's messages; see [model.DB]. While waiting for a message,
// the client moves to another node if the current node fails or falls behind. Options.RetryTimeout
// limits the retries after a failure, not the wait for a message (opts.Wait).
//
// ReadStream's errors include ErrNoStream, ErrStreamDeleted, ErrRestored and *OffsetError. It fails
// with ErrUnsupported if the nodes run a version without streams.
func (c *Client) ReadStream(ctx context.Context, name string, opts StreamReadOptions) (StreamPage, error) {
	if err := errors.Join(model.ValidateStream(name), opts.Validate()); err != nil {
		return StreamPage{}, err
	}
	// A node that waits must not look like a slow one, nor use up the time for retries.
	longest := min(rpc.MaxStreamWait, c.opts.AttemptTimeout/2, c.opts.RetryTimeout/2)
	args := rpc.ReadStreamArgs{Stream: name, StreamReadOptions: opts, AnyReplica: c.opts.ReadFrom == Any}
	for began, left := time.Now(), opts.Wait; ; {
		if left > 0 {
			args.Wait = max(min(left, untilRenewal(longest)), time.Millisecond) // the unit on the wire
		}
		var page rpc.StreamPage
		if err := c.do(ctx, c.newRead(args.Level, rpc.VerbReadStream, &args, &page)); err != nil {
			return StreamPage{}, streamsUnknownToNode(err)
		}
		if left = opts.Wait - time.Since(began); len(page.Messages) > 0 || left <= 0 {
			return StreamPage(page), nil
		}
		// The next request continues this read, in the same generation and from a state at least as
		// new.
		args.Generation, args.Level = page.Info.Generation, AtLeastIndex(page.Applied)
		args.Seen = max(args.Seen, page.Revision)
	}
}

// renewalPhase keeps different processes from renewing their waits at the same moment.
var renewalPhase = rand.N(rpc.MaxStreamWait)

// untilRenewal returns how long a request should wait, at most period. The waiting reads of a process
// end together, so that their renewals share system calls.
func untilRenewal(period time.Duration) time.Duration {
	elapsed := (time.Duration(time.Now().UnixNano()) + renewalPhase) % max(period, 1)
	return period - elapsed.Truncate(time.Millisecond)
}

// Streams returns a page of the store's streams, sorted by name. Rights on keys also apply to
// stream names. The client's user therefore needs the right to read all keys that begin with
// opts.Prefix. Streams fails with ErrUnsupported if the nodes run a version without streams.
func (c *Client) Streams(ctx context.Context, opts StreamListOptions) (StreamList, error) {
	if err := opts.Validate(); err != nil {
		return StreamList{}, err
	}
	var list rpc.StreamList
	args := rpc.StreamsArgs{StreamListOptions: opts, AnyReplica: c.opts.ReadFrom == Any}
	if err := c.do(ctx, c.newRead(opts.Level, rpc.VerbStreams, &args, &list)); err != nil {
		return StreamList{}, streamsUnknownToNode(err)
	}
	return StreamList(list), nil
}

// streamsUnknownToNode rewords the refusal of an older node, which knows only the verb's number.
func streamsUnknownToNode(err error) error {
	if invalid, ok := errors.AsType[*InvalidError](err); ok && invalid.Field == "verb" {
		return &InvalidError{Field: "stream", Err: ErrUnsupported,
			Problem: "a node runs an older version without streams; upgrade all nodes"}
	}
	return err
}
