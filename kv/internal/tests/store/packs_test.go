package store_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/harness/hosttest"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

// near is a latency at which puts wait for those in flight, and so form batches.
const near = 100 * time.Microsecond

// putTogether puts a key for each of 90 callers on all nodes. Every fifth names a lease that doesn't exist.
func putTogether(t *testing.T, c *kvtest.Cluster) {
	ctx := hosttest.Context(t)
	time.Sleep(time.Second) // until the leader has measured the round trips
	var callers sync.WaitGroup
	for i := range 90 {
		callers.Go(func() {
			s, key := c.Store(i%c.Size()), fmt.Append(nil, "k", i)
			if i%5 == 0 {
				_, err := s.PutWith(ctx, key, nil, kv.PutOptions{Lease: 77})
				assert.ErrorIs(t, err, kv.ErrLeaseNotFound)
				return
			}
			revision, err := s.Put(ctx, key, key)
			assert.NoError(t, err)
			item, err := s.Get(ctx, key)
			assert.NoError(t, err)
			assert.Equal(t, item.ModRevision, revision)
		})
	}
	callers.Wait()
}

func countPacks(t *testing.T, s *kv.Store) (packs int) {
	for i := s.Group().First(); i <= s.Group().Applied(); i++ {
		record, err := s.Group().Record(i)
		require.NoError(t, err)
		if kvmachine.IsPack(record.Body) {
			packs++
		}
	}
	return packs
}

func TestPutsThatShareAnEntryKeepTheirResults(t *testing.T) {
	t.Parallel()
	for _, opts := range []kvtest.Options{{}, {Engine: kv.Pebble}, {Voters: 3}} {
		synctest.Test(t, func(t *testing.T) {
			opts.Latency = near
			c := kvtest.NewWith(t, 3, opts)
			putTogether(t, c)
			require.Positive(t, countPacks(t, c.Store(0)))

			c.Crash(1)
			c.Restart(1)
			page, err := c.Store(1).Range(hosttest.Context(t), kv.RangeOptions{Prefix: b("k")})
			require.NoError(t, err)
			require.Len(t, page.Items, 72)
		})
	}
}

func TestPutsThatShareAnEntryKeepTheirDeadlines(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 3, kvtest.Options{Latency: near})
		time.Sleep(time.Second)
		var callers sync.WaitGroup
		for i := range 90 {
			callers.Go(func() {
				timeout, want := time.Minute, error(nil)
				if i%2 == 0 {
					timeout, want = near, kv.ErrUncertain
				}
				ctx, cancel := context.WithTimeout(t.Context(), timeout)
				defer cancel()
				_, err := c.Store(0).Put(ctx, fmt.Append(nil, i), nil)
				assert.ErrorIs(t, err, want)
			})
		}
		callers.Wait()
		require.Positive(t, countPacks(t, c.Store(0)))
	})
}

func TestAClusterThatHasHadAnOlderNodeWritesNoPackUntilItIsRaised(t *testing.T) {
	t.Parallel()
	const old, current = datadir.BaseFormat, datadir.HighestFormat
	for _, formats := range [][3]uint32{{old, old, old}, {current, current, old}, {current, old, old}} {
		synctest.Test(t, func(t *testing.T) {
			c := newFormatCluster(t, &formats)
			for i := range formats {
				if formats[i] == old {
					formats[i] = current
					c.Restart(i)
				}
			}
			c.SetLeader(0)
			time.Sleep(time.Minute)
			putTogether(t, c)
			require.EqualValues(t, old, c.Store(0).Group().Format())
			require.Zero(t, countPacks(t, c.Store(0)))

			require.NoError(t, c.Store(0).RaiseFormat(hosttest.Context(t), current))
			putTogether(t, c)
			require.Positive(t, countPacks(t, c.Store(0)))
		})
	}
}

func TestACreatedStoreBeginsAtTheBaseFormat(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 3)
		_, err := c.Host(0).CreateGroup(hosttest.Context(t), kv.NewGroup{Name: "created"})
		require.NoError(t, err)
		created := c.Host(c.LeaderOf("created")).Store("created")
		hosttest.Put(t, created, "k")
		require.EqualValues(t, datadir.BaseFormat, created.Group().Format())
	})
}
