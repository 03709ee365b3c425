package store_test

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/hosttest"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/node/transport"
)

// onOneNode runs a test on a store of its own on each engine.
func onOneNode(t *testing.T, test func(ctx context.Context, t *testing.T, s *kv.Store)) {
	for _, kind := range hosttest.Engines {
		t.Run(string(kind), func(t *testing.T) {
			t.Parallel()
			s := hosttest.Open(t, t.TempDir(), kind)
			defer func() { require.NoError(t, s.Close()) }()
			test(hosttest.Context(t), t, s)
		})
	}
}

func TestGetInto(t *testing.T) {
	t.Parallel()
	onOneNode(t, func(ctx context.Context, t *testing.T, s *kv.Store) {
		for _, value := range []string{"old", "new"} {
			_, err := s.Put(ctx, b("key"), b(value))
			require.NoError(t, err)
		}
		for revision, value := range map[kv.Revision]string{kv.Latest: "new", 1: "old"} {
			opts := kv.GetOptions{Revision: revision}
			want, err := s.GetWith(ctx, b("key"), opts)
			require.NoError(t, err)
			require.Equal(t, value, string(want.Item.Value))
			for before, after := range map[string]string{"": "", ".....": ".....", "......": "key" + value} {
				buf := slices.Clip(b(before))
				got, err := s.GetInto(ctx, buf, b("key"), opts)
				require.NoError(t, err)
				require.Equal(t, want, got)
				require.Equal(t, after, string(buf))
				clear(got.Item.Value) // the store must not notice
			}
		}
		got, err := s.GetInto(ctx, make([]byte, 16), b("missing"), kv.GetOptions{})
		require.ErrorIs(t, err, kv.ErrNotFound)
		require.Equal(t, kv.Revision(2), got.Revision)
	})
}

func TestStorePutsAndSwaps(t *testing.T) {
	t.Parallel()
	onOneNode(t, func(ctx context.Context, t *testing.T, s *kv.Store) {
		rev, err := s.Put(ctx, b("a"), b("1"))
		require.NoError(t, err)
		require.Equal(t, kv.Revision(1), rev)
		item, err := s.Get(ctx, b("a"))
		require.NoError(t, err)
		require.Equal(t, kv.Item{Key: b("a"), Value: b("1"), CreateRevision: 1, ModRevision: 1, Version: 1}, item)

		swapped, err := s.CompareAndSwap(ctx, b("a"), 1, b("2"))
		require.NoError(t, err)
		require.Equal(t, kv.SwapResult{Swapped: true, Revision: 2}, swapped)
		failed, err := s.CompareAndSwap(ctx, b("a"), 1, b("3"))
		require.NoError(t, err)
		require.Equal(t, kv.SwapResult{Revision: 2, Found: true,
			Current: kv.Item{Key: b("a"), Value: b("2"), CreateRevision: 1, ModRevision: 2, Version: 2}}, failed)
		created, err := s.CompareAndSwap(ctx, b("b"), 0, b("new"))
		require.NoError(t, err)
		require.True(t, created.Swapped, "0 means that the key must not exist")

		status, err := s.Status(ctx)
		require.NoError(t, err)
		require.Equal(t, kv.Revision(3), status.Revision)
		require.True(t, status.Role.Ready)
		require.NoError(t, s.Transfer(ctx, "n1"), "it leads already")
		require.Equal(t, "kv", s.Group().Name())
	})
}

func TestStoreTransactions(t *testing.T) {
	t.Parallel()
	onOneNode(t, func(ctx context.Context, t *testing.T, s *kv.Store) {
		first, err := s.Txn(ctx, kv.Do(kv.Put(b("a"), b("1")), kv.Put(b("b"), b("2"))))
		require.NoError(t, err)
		require.Equal(t, kv.Revision(1), first.Revision)
		second, err := s.Txn(ctx, kv.If(kv.Value(b("a")).Equals(b("1")), kv.Version(b("b")).Greater(0),
			kv.CreateRevision(b("b")).Equals(1), kv.ModRevision(b("a")).Less(2)).
			Then(kv.Put(b("c"), b("3")), kv.Delete(b("b")), kv.DeleteRange(b("x"), b("y")), kv.DeletePrefix(b("z")),
				kv.Range(kv.RangeOptions{KeysOnly: true})).
			Else(kv.Get(b("a"))))
		require.NoError(t, err)
		require.True(t, second.Succeeded)
		require.Equal(t, kv.Revision(2), second.Revision)
		require.Equal(t, 2, second.Results[4].Range.Count)
		_, err = s.Get(ctx, b("b"))
		require.ErrorIs(t, err, kv.ErrNotFound)
		never, err := s.Txn(ctx, kv.If(kv.Version(b("c")).Equals(9)).Then(kv.Delete(b("c"))))
		require.NoError(t, err)
		require.False(t, never.Succeeded)
		require.Equal(t, kv.Revision(2), never.Revision)
	})
}

func TestStoreReadsThePastUntilItIsCompacted(t *testing.T) {
	t.Parallel()
	onOneNode(t, func(ctx context.Context, t *testing.T, s *kv.Store) {
		_, err := s.Txn(ctx, kv.Do(kv.Put(b("a"), b("1")), kv.Put(b("b"), b("2")), kv.Put(b("c"), b("3"))))
		require.NoError(t, err)
		past, err := s.View(ctx, kv.GetOptions{})
		require.NoError(t, err)
		require.Equal(t, kv.Revision(1), past.Revision())
		require.NotZero(t, past.Applied())

		deleted, err := s.DeletePrefix(ctx, b("a"))
		require.NoError(t, err)
		require.Equal(t, kv.DeleteResult{Revision: 2, Deleted: 1}, deleted)
		deleted, err = s.Delete(ctx, b("a"))
		require.NoError(t, err)
		require.Equal(t, kv.DeleteResult{Revision: 2}, deleted)
		deleted, err = s.DeleteRange(ctx, nil, nil)
		require.NoError(t, err)
		require.Equal(t, kv.DeleteResult{Revision: 3, Deleted: 2}, deleted)

		before, err := past.Range(ctx, kv.RangeOptions{})
		require.NoError(t, err)
		require.Equal(t, 3, before.Count)
		item, err := past.Get(b("b"))
		require.NoError(t, err)
		require.Equal(t, b("2"), item.Value)

		require.NoError(t, s.Compact(ctx, 2))
		require.ErrorIs(t, s.Compact(ctx, 4), kv.ErrFutureRevision)
		_, err = past.Get(b("b"))
		require.ErrorIs(t, err, kv.ErrCompacted)
		_, err = s.Range(ctx, kv.RangeOptions{Revision: 1})
		require.ErrorIs(t, err, kv.ErrCompacted)
		_, err = s.View(ctx, kv.GetOptions{Revision: 4})
		require.ErrorIs(t, err, kv.ErrFutureRevision)
		at2, err := s.Range(ctx, kv.RangeOptions{Revision: 2})
		require.NoError(t, err)
		require.Equal(t, 2, at2.Count)
		status, err := s.Status(ctx)
		require.NoError(t, err)
		require.Equal(t, kv.Revision(2), status.Compacted)
	})
}

func TestStoreKeepsItsDataOverARestart(t *testing.T) {
	t.Parallel()
	for _, kind := range hosttest.Engines {
		t.Run(string(kind), func(t *testing.T) {
			t.Parallel()
			ctx, dir := hosttest.Context(t), t.TempDir()
			for i := range 3 {
				s := hosttest.Open(t, dir, kind)
				all, err := s.Range(ctx, kv.RangeOptions{})
				require.NoError(t, err)
				require.Equal(t, i*50, all.Count)
				require.Equal(t, kv.Revision(i*50), all.Revision)
				for j := range 50 {
					_, err := s.Put(ctx, fmt.Appendf(nil, "%d/%d", i, j), b("v"))
					require.NoError(t, err)
				}
				require.NoError(t, s.Close())
			}
		})
	}
}

func TestClosedStore(t *testing.T) {
	t.Parallel()
	for _, kind := range hosttest.Engines {
		t.Run(string(kind), func(t *testing.T) {
			t.Parallel()
			ctx := hosttest.Context(t)
			s := hosttest.Open(t, t.TempDir(), kind)
			_, err := s.Put(ctx, b("a"), nil)
			require.NoError(t, err)
			require.NoError(t, s.Close())
			_, err = s.Put(ctx, b("a"), nil)
			require.ErrorIs(t, err, kv.ErrClosed)
			_, err = s.Get(ctx, b("a"))
			require.ErrorIs(t, err, kv.ErrClosed)
			_, err = s.GetWith(ctx, b("a"), kv.GetOptions{Level: kv.Local})
			require.ErrorIs(t, err, kv.ErrClosed)
			_, err = s.Status(ctx)
			require.ErrorIs(t, err, kv.ErrClosed)
			require.NoError(t, s.Close(), "closing again does nothing")
		})
	}
}

func TestOptionsReportEveryFault(t *testing.T) {
	t.Parallel()
	err := kv.Options{Engine: "rocks", CacheBytes: 1, Peers: []kv.Peer{{ID: "n2", Address: "x:1"}}}.Validate()
	for _, fault := range []string{"Dir is required", `unknown engine "rocks"`, "CacheBytes is 1", "does not name this node"} {
		require.ErrorContains(t, err, fault)
	}
	_, err = kv.Open(kv.Options{})
	require.ErrorContains(t, err, "Dir is required")
	require.NoError(t, kv.Options{Dir: "somewhere"}.Validate())
	joins := kv.Options{Dir: "somewhere", Node: "n2", Join: true}
	require.ErrorContains(t, joins.Validate(), "Options.Join needs Options.Listen",
		"nobody could reach it, and it would wait for ever")
	joins.Listen = "127.0.0.1:7412"
	require.NoError(t, joins.Validate())
}

func TestOpenRefusesADirectoryInUseOrOfAnother(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := hosttest.Open(t, dir, kv.BTree)
	_, err := kv.Open(kv.Options{Dir: dir, Logger: hosttest.Quiet})
	require.Error(t, err)
	require.NoError(t, s.Close())
	_, err = kv.Open(kv.Options{Dir: dir, Cluster: "another", Logger: hosttest.Quiet})
	require.Error(t, err)
	hosttest.Open(t, dir, kv.BTree).Close()
}

func TestAttachRefusesALogGroup(t *testing.T) {
	t.Parallel()
	n, err := node.Open(node.Options{Dir: t.TempDir(), Logger: hosttest.Quiet})
	require.NoError(t, err)
	defer n.Close()
	log, err := n.OpenGroup(node.GroupOptions{ID: 7, Name: "log"})
	require.NoError(t, err)
	_, err = kv.Attach(log)
	require.ErrorContains(t, err, `group "log" is not a key-value group`)
}

// threeNodes is a cluster, with the store of its leader, node 0, and those of the others.
type threeNodes struct {
	*kvtest.Cluster
	leader *kv.Store
	others []*kv.Store
}

// onThreeNodes runs a test in virtual time, on nodes with different engines. configure may be nil.
func onThreeNodes(t *testing.T, configure func(*kv.HostOptions), test func(context.Context, *testing.T, threeNodes)) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 3, kvtest.Options{Configure: func(i int, opts *kv.HostOptions) {
			if opts.Engine = hosttest.Engines[i%2]; configure != nil {
				configure(opts)
			}
		}})
		test(hosttest.Context(t), t, threeNodes{c, c.Store(0), []*kv.Store{c.Store(1), c.Store(2)}})
	})
}

func TestStoreOnThreeNodes(t *testing.T) {
	t.Parallel()
	onThreeNodes(t, nil, func(ctx context.Context, t *testing.T, c threeNodes) {
		for i := range 20 {
			_, err := c.leader.Put(ctx, fmt.Append(nil, i), b("v"))
			require.NoError(t, err)
		}
		last, err := c.leader.Range(ctx, kv.RangeOptions{})
		require.NoError(t, err)
		require.Equal(t, 20, last.Count)

		for _, s := range c.others {
			require.NoError(t, s.Group().WaitApplied(ctx, node.Index(last.Applied)))
			local, err := s.Range(ctx, kv.RangeOptions{Level: kv.Local})
			require.NoError(t, err)
			require.GreaterOrEqual(t, local.Applied, last.Applied)
			require.Equal(t, last.Items, local.Items, "the same on every engine")
			require.Equal(t, kv.Revision(20), local.Revision)
		}

		to := c.others[0]
		status, err := to.Status(ctx)
		require.NoError(t, err)
		require.Equal(t, kv.Revision(20), status.Revision)
		target := c.ID(1)
		require.NoError(t, c.leader.Transfer(ctx, target))
		rev, err := to.Put(ctx, b("after"), nil)
		require.NoError(t, err, "it waits until it leads")
		require.Equal(t, kv.Revision(21), rev)
	})
}

func TestALeaderOnlyStoreNamesTheLeader(t *testing.T) {
	t.Parallel()
	leaderOnly := func(opts *kv.HostOptions) { opts.Groups[0].LeaderOnly = true }
	onThreeNodes(t, leaderOnly, func(ctx context.Context, t *testing.T, c threeNodes) {
		_, err := c.leader.Put(ctx, b("a"), nil)
		require.NoError(t, err)
		for _, s := range c.others {
			var elsewhere *kv.NotLeaderError
			_, err = s.Put(ctx, b("a"), nil)
			require.ErrorAs(t, err, &elsewhere)
			require.Equal(t, c.ID(0), elsewhere.Leader)
		}
	})
}

// otherResults sends the result of a delete in place of a transaction's.
type otherResults struct{ *transport.TCP }

func (x otherResults) Send(to kv.NodeID, class transport.Class, frames []transport.Frame) error {
	for i, f := range frames {
		// See docs/internals/format/commands.md, "KV results".
		if f.Kind == transport.KindCall && bytes.HasPrefix(f.Body[0], []byte{1, 3}) {
			frames[i].Body = [][]byte{{1, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0}}
		}
	}
	return x.TCP.Send(to, class, frames)
}

// TestAWrongResultOfALeaderIsAnError: what another node sends must not end this process.
func TestAWrongResultOfALeaderIsAnError(t *testing.T) {
	t.Parallel()
	wrap := func(opts *kv.HostOptions) { opts.Node.Transport = otherResults{opts.Node.Transport.(*transport.TCP)} }
	onThreeNodes(t, wrap, func(ctx context.Context, t *testing.T, c threeNodes) {
		_, err := c.others[0].Txn(ctx, kv.If().Then(kv.Put(b("a"), b("1"))))
		require.ErrorIs(t, err, kv.ErrUncertain)
		item, err := c.leader.Get(ctx, b("a"))
		require.NoError(t, err)
		require.Equal(t, "1", string(item.Value))
	})
}

// TestAWriteGivenUpBeforehandIsNotProposed: it has a definite error, and does not happen.
func TestAWriteGivenUpBeforehandIsNotProposed(t *testing.T) {
	t.Parallel()
	onOneNode(t, func(ctx context.Context, t *testing.T, s *kv.Store) {
		gone, cancel := context.WithCancel(ctx)
		cancel()
		for range 10 {
			_, err := s.Put(gone, b("a"), b("1"))
			require.ErrorIs(t, err, context.Canceled)
			require.NotErrorIs(t, err, kv.ErrUncertain)
		}
		revision, err := s.Put(ctx, b("b"), nil)
		require.NoError(t, err)
		require.Equal(t, kv.Revision(1), revision)
	})
}

// TestCallsWaitForALeader: without a quorum there is none, and no call comes back until its context
// ends.
func TestCallsWaitForALeader(t *testing.T) {
	t.Parallel()
	onThreeNodes(t, nil, func(ctx context.Context, t *testing.T, c threeNodes) {
		_, err := c.leader.Put(ctx, b("a"), b("1"))
		require.NoError(t, err)
		c.Isolate(0)
		// The leader that was cut off steps down, and then knows of no leader.
		for role := c.leader.Group().Role(); role.Leader != ""; {
			role, err = c.leader.Group().AwaitRole(ctx, role.Seq)
			require.NoError(t, err)
		}
		short, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
		defer cancel()
		_, err = c.leader.Put(short, b("a"), b("2"))
		require.ErrorIs(t, err, context.DeadlineExceeded)
		var elsewhere *kv.NotLeaderError
		require.ErrorAs(t, err, &elsewhere, "it was not proposed")
		_, err = c.leader.Get(short, b("a"))
		require.ErrorIs(t, err, context.DeadlineExceeded)
		local, err := c.leader.GetWith(ctx, b("a"), kv.GetOptions{Level: kv.Local})
		require.NoError(t, err, "what it has can be read")
		require.Equal(t, b("1"), local.Item.Value)
	})
}
