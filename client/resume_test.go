package client_test

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// endScript ends a stream with an error that is final.
var endScript = fail(rpc.Error{Code: rpc.CodeBadRequest, Field: "script", Problem: "its end"})

// sendParts sends parts and then does what end says.
func sendParts(end reply, parts ...rpc.Message) reply {
	return func(ctx context.Context, call *rpc.Call) (rpc.Message, error) {
		for _, part := range parts {
			if err := call.Send(ctx, part); err != nil {
				return nil, err
			}
		}
		return end(ctx, call)
	}
}

// noting sends the arguments of a request to a channel, and then does what next says.
func noting[A any, P interface {
	*A
	rpc.Message
}](requests chan<- A, next reply) reply {
	return func(ctx context.Context, call *rpc.Call) (rpc.Message, error) {
		var args A
		if err := call.Decode(P(&args)); err != nil {
			return nil, err
		}
		requests <- args
		return next(ctx, call)
	}
}

// changeAt is a whole batch with one change.
func changeAt(revision, upTo uint64) *rpc.WatchPart {
	item := rpc.Item{Key: key, ModRevision: model.Revision(revision)}
	return &rpc.WatchPart{Revision: upTo, Events: []rpc.Event{{Item: item}}}
}

func progressTo(revision uint64) *rpc.WatchPart { return &rpc.WatchPart{Revision: revision} }

// watchScript returns the batches of a watch that ends with endScript.
func watchScript(t *testing.T, c *client.Client, opts client.WatchOptions) (batches []model.WatchBatch) {
	for batch, err := range c.Watch(ctx, opts) {
		if err != nil {
			require.ErrorContains(t, err, "its end")
			return batches
		}
		batches = append(batches, batch)
	}
	require.Fail(t, "the watch ended without an error")
	return nil
}

func TestAWatchResumesAfterTheHighestRevisionReported(t *testing.T) {
	t.Parallel()
	for progress, want := range map[bool][]model.Revision{false: {7, 11}, true: {4, 7, 9, 10, 11}} {
		requests, leave := make(chan rpc.WatchArgs, 8), code(rpc.CodeUnavailable)
		n := newNode(t, "a",
			noting(requests, sendParts(leave, progressTo(4))),
			noting(requests, sendParts(leave, progressTo(4), changeAt(5, 7))),
			noting(requests, sendParts(leave, progressTo(7), progressTo(9))),
			noting(requests, sendParts(leave, progressTo(6))), // a replica that lags
			noting(requests, sendParts(endScript, progressTo(10), changeAt(11, 11))))
		opts := client.WatchOptions{Prefix: []byte("k"), Revision: 5, Previous: !progress, Progress: progress}
		var got []model.Revision
		for _, batch := range watchScript(t, newClient(t, nil, n), opts) {
			got = append(got, batch.Revision)
		}
		require.Equal(t, want, got)
		for _, revision := range []uint64{5, 5, 8, 10, 10} {
			args := rpc.WatchArgs{From: []byte("k"), To: []byte("l"), Revision: revision}
			args.Previous, args.Progress = opts.Previous, opts.Progress
			require.Equal(t, args, <-requests)
		}
	}
}

func TestAWatchJoinsThePartsOfABatch(t *testing.T) {
	t.Parallel()
	old := model.Item{Key: []byte("a"), Value: value, CreateRevision: 1, ModRevision: 2, Version: 2, Lease: 7}
	gone, put := model.Item{Key: []byte("a"), ModRevision: 3}, model.Item{Key: key, Value: value, ModRevision: 3}
	n := newNode(t, "a", sendParts(endScript,
		&rpc.WatchPart{Events: []rpc.Event{{Item: rpc.Item(gone), Deleted: true, Previous: (*rpc.Item)(&old)}}},
		&rpc.WatchPart{Events: []rpc.Event{{Item: rpc.Item(put)}}, Revision: 3}))
	events := []model.Event{{Item: gone, Deleted: true, Previous: &old}, {Item: put}}
	require.Equal(t, []model.WatchBatch{{Revision: 3, Events: events}},
		watchScript(t, newClient(t, nil, n), client.WatchOptions{Revision: 1, Previous: true}))
}

func TestAWatchFromNowNeedsALinearizableRead(t *testing.T) {
	t.Parallel()
	requests := make(chan rpc.RangeArgs, 1)
	n := newNode(t, "a", noting(requests, endScript), sendParts(endScript, changeAt(1, 1)))
	require.Empty(t, watchScript(t, newClient(t, nil, n), client.WatchOptions{}))
	require.Equal(t, model.Linearizable, (<-requests).Level)
}

func TestAStreamThatEndsIsCancelledAtTheNode(t *testing.T) {
	t.Parallel()
	cancelled := make(chan struct{}, 1)
	await := func(ctx context.Context, call *rpc.Call) (rpc.Message, error) {
		defer func() { cancelled <- struct{}{} }()
		return hang(ctx, call)
	}
	requireCancelled := func() {
		t.Helper()
		select {
		case <-cancelled:
		case <-time.After(patience / 4):
			require.Fail(t, "the node still serves the stream")
		}
	}
	n := newNode(t, "a", sendParts(await, changeAt(1, 1)))
	c := newClient(t, nil, n)
	for range c.Watch(ctx, client.WatchOptions{Revision: 1}) {
		break
	}
	requireCancelled()

	n.do(sendParts(await, &rpc.LogPart{Records: entries(1, 3)}))
	f := c.Log("log").Follow(client.FollowOptions{})
	_, err := f.Next(ctx)
	require.NoError(t, err)
	f.Close()
	requireCancelled()
	_, err = f.Next(ctx)
	require.ErrorIs(t, err, client.ErrClosed)
}

func TestAWatchEndsWithItsContextOrItsClient(t *testing.T) {
	t.Parallel()
	for _, want := range []error{context.Canceled, client.ErrClosed} {
		c := newClient(t, nil, newNode(t, "a", sendParts(hang, changeAt(1, 1))))
		watching, cancel := context.WithTimeout(ctx, patience/4)
		var last error
		for _, last = range c.Watch(watching, client.WatchOptions{Revision: 1}) {
			if want == client.ErrClosed {
				c.Close()
			} else {
				cancel()
			}
		}
		cancel()
		require.ErrorIs(t, last, want)
	}
}

// A node that was unable to serve one part of a stream may serve a later one.
func TestAWatchReturnsToANodeAfterItHasMovedOn(t *testing.T) {
	t.Parallel()
	status := code(rpc.CodeUnavailable) // After damage the client asks that node for its status.
	a := newNode(t, "a", code(rpc.CodeCorrupt), status, sendParts(endScript, changeAt(2, 2)))
	b := newNode(t, "b", sendParts(code(rpc.CodeCorrupt), changeAt(1, 1)), status)
	require.Len(t, watchScript(t, newClient(t, nil, a, b), client.WatchOptions{Revision: 1}), 2)
}

func TestAWatchReplacesASilentConnectionToItsOnlyNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := newPipeNode(t, "a", changesUpTo(1, hang), changesUpTo(2, endScript))
		silent := make(chan struct{})
		var dials atomic.Int32
		c := newClient(t, func(o *client.Options) {
			o.AttemptTimeout = 300 * time.Millisecond
			o.Dial = func(ctx context.Context, address string) (net.Conn, error) {
				conn, err := dialPipe(ctx, address)
				if err == nil && dials.Add(1) == 1 {
					return &lost{Conn: conn, from: silent, gone: make(chan struct{})}, nil
				}
				return conn, err
			}
		}, n)
		watching, cancel := context.WithTimeout(ctx, patience/4)
		defer cancel()
		for batch, err := range c.Watch(watching, client.WatchOptions{Revision: 1}) {
			require.NoError(t, err)
			if batch.Revision == 2 {
				return
			}
			close(silent)
		}
	})
}

func TestAFollowerResumesAtTheNextEntryAndDropsRepeatedOnes(t *testing.T) {
	t.Parallel()
	requests := make(chan rpc.LogFollowArgs, 4)
	n := newNode(t, "a",
		noting(requests, sendParts(code(rpc.CodeUnavailable), &rpc.LogPart{Records: entries(1, 6), Commit: 9})),
		noting(requests, sendParts(endScript, &rpc.LogPart{Records: entries(4, 8), Commit: 9})))
	f := newClient(t, nil, n).Log("log").Follow(client.FollowOptions{})
	defer f.Close()
	for _, want := range []model.Index{1, 2, 3, 4, 6, 7} {
		record, err := f.Next(ctx)
		require.NoError(t, err)
		require.Equal(t, want, record.Index)
	}
	for range 2 {
		_, err := f.Next(ctx)
		require.ErrorContains(t, err, "its end")
	}
	require.Equal(t, 2, n.count())
	require.Equal(t, []uint64{1, 6}, []uint64{(<-requests).From, (<-requests).From})
}
