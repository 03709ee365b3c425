package client_test

import (
	"context"
	"errors"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/base/wire"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

func cutPort(address string) (host, port string, ok bool) {
	host, port, err := net.SplitHostPort(address)
	return host, port, err == nil
}

// entries returns the records [from, to). Every fifth one is not data.
func entries(from, to uint64) []rpc.Record {
	var out []rpc.Record
	for i := from; i < to; i++ {
		kind := uint8(model.KindData)
		if i%5 == 0 {
			kind = uint8(model.KindEmpty)
		}
		out = append(out, rpc.Record{Index: i, Kind: kind})
	}
	return out
}

// logUpTo streams a log's entries up to last, three at a time, and then does what end says.
func logUpTo(last uint64, end reply) reply {
	return func(ctx context.Context, call *rpc.Call) (rpc.Message, error) {
		var args rpc.LogFollowArgs
		if err := call.Decode(&args); err != nil {
			return nil, err
		}
		for from := args.From; from <= last; from += 3 {
			if err := call.Send(ctx, &rpc.LogPart{Records: entries(from, min(from+3, last+1)), Commit: last}); err != nil {
				return nil, err
			}
		}
		return end(ctx, call)
	}
}

func TestAFollowerReadsInOrderAcrossNodes(t *testing.T) {
	t.Parallel()
	a, b := newNode(t, "a"), newNode(t, "b")
	a.do(logUpTo(20, a.cutting), logUpTo(31, give(nil)), logUpTo(40, code(rpc.CodeClosed)), leads("b", b.address))
	b.do(logUpTo(50, code(rpc.CodeBusy)), logUpTo(60, code(rpc.CodeUnavailable)), logUpTo(100, hang))
	f := newClient(t, nil, a, b).Log("log").Follow(client.FollowOptions{From: 4})
	defer f.Close()
	for i := model.Index(4); i <= 100; i++ {
		if i%5 == 0 {
			continue
		}
		r, err := f.Next(ctx)
		require.NoError(t, err)
		require.Equal(t, i, r.Index, "none left out, none twice, and only data")
	}
	short, cancel := context.WithTimeout(ctx, 10*time.Millisecond)
	defer cancel()
	_, err := f.Next(short)
	require.ErrorIs(t, err, context.DeadlineExceeded)
	f.Close()
	_, err = f.Next(ctx)
	require.ErrorIs(t, err, client.ErrClosed)
}

func TestAWaitThatEndedLosesNothing(t *testing.T) {
	t.Parallel()
	more := make(chan struct{})
	n := newNode(t, "a", func(ctx context.Context, call *rpc.Call) (rpc.Message, error) {
		if err := call.Send(ctx, &rpc.LogPart{Records: entries(1, 2)}); err != nil {
			return nil, err
		}
		<-more
		if err := call.Send(ctx, &rpc.LogPart{Records: entries(2, 4)}); err != nil {
			return nil, err
		}
		return hang(ctx, call)
	})
	f := newClient(t, nil, n).Log("log").Follow(client.FollowOptions{AllKinds: true})
	defer f.Close()
	r, err := f.Next(ctx)
	require.NoError(t, err)
	require.Equal(t, model.Index(1), r.Index)
	over, cancel := context.WithCancel(ctx)
	cancel()
	_, err = f.Next(over)
	require.ErrorIs(t, err, context.Canceled)
	close(more)
	for i := model.Index(2); i < 4; i++ {
		r, err = f.Next(ctx)
		require.NoError(t, err)
		require.Equal(t, i, r.Index)
	}
	require.Equal(t, 1, n.count(), "the stream went on")
}

func TestAFollowerOfEveryKind(t *testing.T) {
	t.Parallel()
	n := newNode(t, "a", logUpTo(12, hang))
	f := newClient(t, nil, n).Log("log").Follow(client.FollowOptions{AllKinds: true})
	defer f.Close()
	for i := model.Index(1); i <= 12; i++ {
		r, err := f.Next(ctx)
		require.NoError(t, err)
		require.Equal(t, i, r.Index)
	}
}

func TestAFollowerEndsWhereTheLogWasRemoved(t *testing.T) {
	t.Parallel()
	n := newNode(t, "a", fail(rpc.Error{Code: rpc.CodeCompacted, First: 40}))
	f := newClient(t, nil, n).Log("log").Follow(client.FollowOptions{From: 3})
	defer f.Close()
	var compacted *client.CompactedError
	for range 2 {
		_, err := f.Next(ctx)
		require.ErrorAs(t, err, &compacted)
		require.Equal(t, model.Index(40), compacted.FirstIndex)
	}
	require.Equal(t, 2, n.count(), "once for the log and once for others who may have more of it")
}

// TestEntriesThatOneReplicaHasRemoved: the log of a replica that received a snapshot begins later
// than the others.
func TestEntriesThatOneReplicaHasRemoved(t *testing.T) {
	t.Parallel()
	a, b := newNode(t, "a", logUpTo(3, code(rpc.CodeUnavailable))), newNode(t, "b", logUpTo(9, hang))
	image := newNode(t, "image", fail(rpc.Error{Code: rpc.CodeCompacted, First: 8}))
	f := newClient(t, nil, a, image, b).Log("kv").Follow(client.FollowOptions{AllKinds: true})
	defer f.Close()
	for i := model.Index(1); i <= 9; i++ {
		r, err := f.Next(ctx)
		require.NoError(t, err)
		require.Equal(t, i, r.Index)
	}
}

// TestRemovedEntriesAreNotWaitedFor: an unreachable node does not delay the error, which reports
// the log that begins first.
func TestRemovedEntriesAreNotWaitedFor(t *testing.T) {
	t.Parallel()
	late, early, gone := newNode(t, "late", fail(rpc.Error{Code: rpc.CodeCompacted, First: 8})),
		newNode(t, "early", fail(rpc.Error{Code: rpc.CodeCompacted, First: 5})), newNode(t, "gone")
	gone.stop()
	c := newClient(t, nil, gone, late, early)
	f := c.Log("kv").Follow(client.FollowOptions{})
	defer f.Close()
	_, followed := f.Next(ctx)
	_, got := c.Log("kv").Get(ctx, 2)
	for _, err := range []error{followed, got} {
		var compacted *client.CompactedError
		require.ErrorAs(t, err, &compacted)
		require.Equal(t, model.Index(5), compacted.FirstIndex)
	}
}

// TestAPollingFollowerLeavesASilentNode: each wait is shorter than what a node may say nothing, all
// together are not.
func TestAPollingFollowerLeavesASilentNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a, b := newPipeNode(t, "a", logUpTo(3, hang)), newPipeNode(t, "b", logUpTo(6, hang))
		c := newClient(t, nil, a, b)
		client.SetQuiet(c, 100*time.Millisecond)
		f := c.Log("log").Follow(client.FollowOptions{AllKinds: true})
		defer f.Close()
		for got := model.Index(0); got < 6; {
			short, cancel := context.WithTimeout(ctx, 20*time.Millisecond)
			r, err := f.Next(short)
			cancel()
			if err == nil {
				got = r.Index
			} else {
				require.ErrorIs(t, err, context.DeadlineExceeded)
			}
		}
	})
}

func TestAFollowerNoticesAHole(t *testing.T) {
	t.Parallel()
	n := newNode(t, "a", func(ctx context.Context, call *rpc.Call) (rpc.Message, error) {
		call.Send(ctx, &rpc.LogPart{Records: append(entries(1, 3), entries(4, 6)...)})
		return hang(ctx, call)
	})
	f := newClient(t, nil, n).Log("log").Follow(client.FollowOptions{})
	defer f.Close()
	for range 2 {
		_, err := f.Next(ctx)
		require.NoError(t, err)
	}
	_, err := f.Next(ctx)
	require.ErrorIs(t, err, client.ErrFailed)
	require.ErrorContains(t, err, "expected entry 3")
}

func TestAFollowerLeavesASilentNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a, b := newPipeNode(t, "a", logUpTo(3, hang)), newPipeNode(t, "b", logUpTo(6, hang))
		c := newClient(t, nil, a, b)
		client.SetQuiet(c, 20*time.Millisecond)
		f := c.Log("log").Follow(client.FollowOptions{AllKinds: true})
		defer f.Close()
		for i := model.Index(1); i <= 6; i++ {
			r, err := f.Next(ctx)
			require.NoError(t, err)
			require.Equal(t, i, r.Index)
		}
	})
}

func TestAFollowersContextEndsItsAttempts(t *testing.T) {
	t.Parallel()
	f := newClient(t, func(o *client.Options) { o.Endpoints = []string{deadPort(t)} }).Log("log").Follow(client.FollowOptions{})
	defer f.Close()
	short, cancel := context.WithTimeout(ctx, 20*time.Millisecond)
	defer cancel()
	_, err := f.Next(short)
	require.ErrorIs(t, err, context.DeadlineExceeded)
	_, err = f.Next(short)
	require.ErrorIs(t, err, context.DeadlineExceeded)
}

// TestAFollowersContextEndsItsWaitForAFullConnection: the connection fills up when a node reads
// nothing. A follower on it waits for space only as long as its context allows.
func TestAFollowersContextEndsItsWaitForAFullConnection(t *testing.T) {
	t.Parallel()
	ours, theirs := net.Pipe() // holds nothing: what is not read is not written
	defer theirs.Close()
	go func() {
		if _, err := wire.NewReader(theirs, wire.Limits{}).Next(); err != nil {
			return
		}
		w := wire.NewWriter(theirs, wire.Limits{})
		w.Append(2, true, []byte{0x94, 1, 0xa1, 'c', 0xa1, 'n', 0xa0}) // welcome: protocol 1, cluster c, node n
		w.Flush()
	}()
	c := newClient(t, func(o *client.Options) {
		o.Endpoints = []string{"a:1"}
		o.Dial = func(context.Context, string) (net.Conn, error) { return ours, nil }
	})
	filling, stop := context.WithCancel(ctx)
	var appends sync.WaitGroup
	for range 2 { // one that is being written, one that waits for space
		appends.Go(func() { c.Log("log").Append(filling, make([]byte, 10<<20)) })
	}
	over := make(chan error, 1)
	go func() {
		for range 10 { // The appends may not be there yet at first.
			f := c.Log("log").Follow(client.FollowOptions{})
			short, cancel := context.WithTimeout(ctx, 20*time.Millisecond)
			if _, err := f.Next(short); !errors.Is(err, context.DeadlineExceeded) {
				over <- err
			}
			cancel()
			f.Close()
		}
		over <- nil
	}()
	select {
	case err := <-over:
		require.NoError(t, err)
	case <-time.After(15 * time.Second): // The connection itself gives up after 20 s.
		t.Error("Next does not return although its context is done")
	}
	stop()
	c.Close()
	appends.Wait()
}
