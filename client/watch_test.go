package client_test

import (
	"context"
	"iter"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// changesUpTo sends a change of each revision up to last, two at a time, and then does what end
// says.
func changesUpTo(last uint64, end reply) reply {
	return func(ctx context.Context, call *rpc.Call) (rpc.Message, error) {
		var args rpc.WatchArgs
		if err := call.Decode(&args); err != nil {
			return nil, err
		}
		for from := args.Revision; from <= last; from += 2 {
			part := &rpc.WatchPart{Revision: min(from+1, last)}
			for r := from; r <= part.Revision; r++ {
				part.Events = append(part.Events, rpc.Event{Item: rpc.Item{Key: key, ModRevision: model.Revision(r)}})
			}
			if err := call.Send(ctx, part); err != nil {
				return nil, err
			}
		}
		return end(ctx, call)
	}
}

// halfOf begins a revision and ends as end says.
func halfOf(end reply) reply {
	return func(ctx context.Context, call *rpc.Call) (rpc.Message, error) {
		if err := call.Send(ctx, &rpc.WatchPart{Events: []rpc.Event{{Item: rpc.Item{Key: []byte("half")}}}}); err != nil {
			return nil, err
		}
		return end(ctx, call)
	}
}

// expect takes a watch's batches, which have to hold one change of each revision in [from, to].
func expect(t *testing.T, watch iter.Seq2[model.WatchBatch, error], from, to model.Revision) {
	t.Helper()
	for batch, err := range watch {
		require.NoError(t, err)
		for _, e := range batch.Events {
			require.Equal(t, key, e.Item.Key)
			require.Equal(t, from, e.Item.ModRevision, "none left out, none twice")
			from++
		}
		require.Equal(t, from-1, batch.Revision)
		if from > to {
			return
		}
	}
}

func TestAWatchGoesOnAcrossNodes(t *testing.T) {
	a, b := newNode(t, "a"), newNode(t, "b")
	a.do(changesUpTo(20, a.cutting), halfOf(a.cutting), changesUpTo(31, give(nil)), changesUpTo(40, code(rpc.CodeClosed)))
	b.do(changesUpTo(50, code(rpc.CodeBusy)), halfOf(code(rpc.CodeUnavailable)),
		changesUpTo(60, code(rpc.CodeUnavailable)), changesUpTo(100, hang))
	expect(t, newClient(t, nil, a, b).Watch(ctx, client.WatchOptions{Revision: 4}), 4, 100)
}

// TestAWatchBeginsWhenItIsAskedFor, though its loop begins later.
func TestAWatchBeginsWhenItIsAskedFor(t *testing.T) {
	n := newNode(t, "a", give(&rpc.RangeResult{Revision: 6}), changesUpTo(9, hang))
	expect(t, newClient(t, nil, n).Watch(ctx, client.WatchOptions{}), 7, 9)
}

func TestAWatchLooksForANodeThatKnowsIt(t *testing.T) {
	old, later := newNode(t, "old", fail(rpc.Error{Code: rpc.CodeUnsupported, Field: "verb", Problem: "upgrade it"})),
		newNode(t, "new", changesUpTo(3, hang))
	expect(t, newClient(t, nil, old, later).Watch(ctx, client.WatchOptions{Revision: 1}), 1, 3)
	for _, err := range newClient(t, func(o *client.Options) { o.Endpoints = append(o.Endpoints, deadPort(t)) }, old).Watch(ctx, client.WatchOptions{Revision: 1}) {
		require.ErrorIs(t, err, client.ErrUnsupported)
		require.ErrorContains(t, err, "upgrade it")
	}
}

func TestAWatchThatCameTooLateSaysWhereToBegin(t *testing.T) {
	n := newNode(t, "a", fail(rpc.Error{Code: rpc.CodeRevisionCompacted, Asked: 2, Bound: 7}))
	count := 0
	for _, err := range newClient(t, nil, n).Watch(ctx, client.WatchOptions{Revision: 2}) {
		var compacted *client.RevisionError
		require.ErrorAs(t, err, &compacted)
		require.Equal(t, model.Revision(7), compacted.Bound)
		count++
	}
	require.Equal(t, 1, count)
}

// TestAWatchLeavesASilentNode: one that lives answers on the connection, even where there is
// nothing to watch.
func TestAWatchLeavesASilentNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		silent, lives := newPipeNode(t, "silent", changesUpTo(2, hang)), newPipeNode(t, "lives", changesUpTo(5, hang))
		from := make(chan struct{})
		c := newClient(t, func(o *client.Options) {
			o.AttemptTimeout = 300 * time.Millisecond
			o.Dial = func(ctx context.Context, address string) (net.Conn, error) {
				conn, err := dialPipe(ctx, address)
				if address == silent.address && err == nil {
					return &lost{Conn: conn, from: from, gone: make(chan struct{})}, nil
				}
				return conn, err
			}
		}, silent, lives)
		next, stop := iter.Pull2(c.Watch(ctx, client.WatchOptions{Revision: 1}))
		defer stop()
		batch, err, _ := next()
		require.NoError(t, err)
		require.Equal(t, model.Revision(2), batch.Revision)
		close(from)
		batch, err, _ = next()
		require.NoError(t, err)
		require.Equal(t, model.Revision(4), batch.Revision)
	})
}
