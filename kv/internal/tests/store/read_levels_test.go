package store_test

import (
	"bytes"
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/harness/hosttest"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

// TestTransactionsThatReadAreBounded: as in the log, ranges are cut and gets are refused.
func TestTransactionsThatReadAreBounded(t *testing.T) {
	t.Parallel()
	s := hosttest.Open(t, t.TempDir(), kv.BTree)
	defer func() { require.NoError(t, s.Close()) }()
	ctx := hosttest.Context(t)
	value := bytes.Repeat(b("v"), 1<<20)
	var gets []kv.Op
	for i := range kvlimit.MaxTxnReadBytes>>20 + 1 {
		key := fmt.Appendf(nil, "k%03d", i)
		_, err := s.Put(ctx, key, value)
		require.NoError(t, err)
		gets = append(gets, kv.Get(key))
	}
	_, err := s.Txn(ctx, kv.Do(gets...))
	require.ErrorIs(t, err, kv.ErrTooLarge)
	got, err := s.Txn(ctx, kv.Do(gets[0], kv.Range(kv.RangeOptions{Reverse: true}), kv.Range(kv.RangeOptions{CountOnly: true})))
	require.NoError(t, err)
	require.True(t, got.Results[0].Found)
	require.True(t, got.Results[1].Range.More)
	require.Equal(t, fmt.Appendf(nil, "k%03d", len(gets)-1), got.Results[1].Range.Items[0].Key)
	require.Equal(t, len(gets), got.Results[2].Range.Count)
}

// TestReadsAtEveryLevelOnEveryReplica: what was written before is seen on followers, too, and what
// a read says of its state is true.
func TestReadsAtEveryLevelOnEveryReplica(t *testing.T) {
	t.Parallel()
	onThreeNodes(t, nil, func(ctx context.Context, t *testing.T, c threeNodes) {
		key := b("k")
		for i := range 5 {
			for _, s := range append(c.others, c.leader) {
				value := fmt.Appendf(nil, "%d", i)
				rev, err := c.leader.Put(ctx, key, value)
				require.NoError(t, err)
				written := c.leader.Group().Applied()
				for _, level := range []kv.ReadLevel{kv.Linearizable, kv.Lease, kv.AtLeastRevision(rev),
					kv.AtLeastIndex(kv.Index(written)), kv.MaxStaleness(0)} {
					got, err := s.GetWith(ctx, key, kv.GetOptions{Level: level})
					require.NoError(t, err, level)
					require.Equal(t, value, got.Item.Value, level)
					require.Equal(t, rev, got.Revision, level)
					require.GreaterOrEqual(t, got.Applied, kv.Index(written), level)
					all, err := s.Range(ctx, kv.RangeOptions{Level: level, CountOnly: true})
					require.NoError(t, err, level)
					require.Equal(t, kv.RangeResult{Count: 1, Revision: rev, Applied: got.Applied}, all, level)
					both, err := s.Txn(ctx, kv.If(kv.Value(key).Equals(value)).Then(kv.Get(key)).At(level))
					require.NoError(t, err, level)
					require.True(t, both.Succeeded, level)
					require.Equal(t, got.Item, both.Results[0].Item, level)
					require.Equal(t, got.Applied, both.Applied, level)
				}
			}
		}
	})
}

// TestReadsWaitForWhatTheyDemand: a revision and an index that are not there yet are waited for,
// and no longer than the caller wants.
func TestReadsWaitForWhatTheyDemand(t *testing.T) {
	t.Parallel()
	onOneNode(t, func(ctx context.Context, t *testing.T, s *kv.Store) {
		_, err := s.Put(ctx, b("a"), b("0"))
		require.NoError(t, err)
		next := s.Group().Applied() + 3
		for _, level := range []kv.ReadLevel{kv.AtLeastRevision(4), kv.AtLeastIndex(next)} {
			soon, cancel := context.WithTimeout(ctx, time.Millisecond)
			_, err := s.GetWith(soon, b("a"), kv.GetOptions{Level: level})
			cancel()
			require.ErrorIs(t, err, context.DeadlineExceeded, level)
		}
		type answer struct {
			result kv.GetResult
			err    error
		}
		answers := make(chan answer, 2)
		for _, level := range []kv.ReadLevel{kv.AtLeastRevision(4), kv.AtLeastIndex(next)} {
			go func() {
				r, err := s.GetWith(ctx, b("a"), kv.GetOptions{Level: level})
				answers <- answer{r, err}
			}()
		}
		_, err = s.Delete(ctx, b("missing")) // an entry without a revision
		require.NoError(t, err)
		for i := range 3 {
			_, err = s.Put(ctx, b("a"), fmt.Appendf(nil, "%d", i+1))
			require.NoError(t, err)
		}
		for range 2 {
			a := <-answers
			require.NoError(t, a.err)
			require.GreaterOrEqual(t, a.result.Applied, next)
			require.GreaterOrEqual(t, a.result.Revision, kv.Revision(3))
		}
	})
}

// TestLeaseReadsNeedNoRound: while the lease holds, the leader serves reads although no other node
// is reachable.
func TestLeaseReadsNeedNoRound(t *testing.T) {
	t.Parallel()
	leased := func(opts *kv.HostOptions) { opts.Groups[0].Lease = 400 * time.Millisecond }
	onThreeNodes(t, leased, func(ctx context.Context, t *testing.T, c threeNodes) {
		_, err := c.leader.Put(ctx, b("a"), b("1"))
		require.NoError(t, err)
		for leased := false; !leased; {
			_, leased = c.leader.Group().LeaseRead()
			_, err := c.leader.Get(ctx, b("a")) // a round brings promises
			require.NoError(t, err)
		}
		c.Isolate(0)
		got, err := c.leader.GetWith(ctx, b("a"), kv.GetOptions{Level: kv.Lease})
		require.NoError(t, err)
		require.Equal(t, b("1"), got.Item.Value)
		_, err = c.leader.Range(ctx, kv.RangeOptions{Level: kv.MaxStaleness(time.Nanosecond)})
		require.NoError(t, err, "a lease proves freshness, too")
	})
}

func TestLevelsOfTransactions(t *testing.T) {
	t.Parallel()
	var invalid *kv.InvalidError
	require.ErrorAs(t, kv.Do(kv.Put(b("a"), nil)).At(kv.Local).Validate(), &invalid)
	require.Equal(t, "level", invalid.Field)
	require.NoError(t, kv.Do(kv.Get(b("a"))).At(kv.Local).Validate())
	for _, level := range []kv.ReadLevel{{Kind: kvop.LevelLease, Bound: 1}, {Kind: 6}, kv.MaxStaleness(-1)} {
		require.ErrorAs(t, level.Validate(), &invalid, level)
		require.ErrorAs(t, kv.Do().At(level).Validate(), &invalid, level)
	}
	require.Equal(t, []string{"lease", "at least index 7", "at least revision 8", "at most 1s old"},
		[]string{kv.Lease.String(), kv.AtLeastIndex(7).String(), kv.AtLeastRevision(8).String(),
			kv.MaxStaleness(time.Second).String()})
}

// The index of a group is the index of a read level, without a conversion.
func TestAReadAtTheIndexOfTheGroup(t *testing.T) {
	t.Parallel()
	onOneNode(t, func(ctx context.Context, t *testing.T, s *kv.Store) {
		_, err := s.Put(ctx, b("k"), nil)
		require.NoError(t, err)
		applied := s.Group().Applied()
		got, err := s.GetWith(ctx, b("k"), kv.GetOptions{Level: kv.AtLeastIndex(applied)})
		require.NoError(t, err)
		require.GreaterOrEqual(t, got.Applied, applied)
	})
}

func TestAReadThatTimesOutNamesTheRevisions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 1)
		written, err := c.Store(0).Put(t.Context(), b("a"), b("0"))
		require.NoError(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err = c.Store(0).GetWith(ctx, b("a"), kv.GetOptions{Level: kv.AtLeastRevision(99)})
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorContains(t, err, fmt.Sprintf("revision 99, while this replica is at revision %d", written))
	})
}
