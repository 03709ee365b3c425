package archives_test

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/harness/hosttest"
	"github.com/ledgerkv/ledgerkv/kv"
)

func TestARestoreReachesEveryRevisionInsideAPack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const latency = 100 * time.Microsecond // On a fast network, puts wait for those in flight.
		p, ctx := newPlacedWith(t, 3, latency, 0), t.Context()
		time.Sleep(30 * time.Second)
		s, keys := p.Store(0), kv.RangeOptions{Prefix: []byte("k")}
		first, firstEntry := hosttest.Put(t, s, "k"), s.Group().Applied()
		const puts = 12
		var callers sync.WaitGroup
		for i := range puts {
			callers.Go(func() {
				_, err := s.Put(ctx, fmt.Append(nil, "k", i%5), fmt.Append(nil, i))
				assert.NoError(t, err)
			})
		}
		callers.Wait()
		lastEntry := s.Group().Applied()
		require.Less(t, int(lastEntry-firstEntry), puts, "some puts share an entry")
		want := map[kv.Revision][]kv.Item{}
		for keys.Revision = first; keys.Revision <= first+puts; keys.Revision++ {
			page, err := s.Range(ctx, keys)
			require.NoError(t, err)
			want[keys.Revision] = page.Items
		}
		time.Sleep(30 * time.Second)

		// A restored cluster continues its archive, so it needs the same checksums.
		restored := p.restore(kv.RestoreArchiveOptions{}).Store("kv")
		_, err := restored.Get(ctx, []byte("k")) // Record doesn't wait until the log is known to be committed.
		require.NoError(t, err)
		for i := firstEntry; i <= lastEntry; i++ {
			original, err := s.Group().Record(i)
			require.NoError(t, err)
			copied, err := restored.Group().Record(i)
			require.NoError(t, err)
			require.Equal(t, original.Raw, copied.Raw)
		}

		keys.Revision = kv.Latest
		for revision, items := range want {
			page, err := p.restore(kv.RestoreArchiveOptions{Revision: revision}).Store("kv").Range(ctx, keys)
			require.NoError(t, err)
			require.Equal(t, items, page.Items, "revision %d", revision)
		}
	})
}

func TestARestoredClusterStaysAtTheBaseFormat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPlacedWith(t, 3, 0, datadir.BaseFormat)
		p.put("kv", 0, "kept")
		time.Sleep(30 * time.Second)
		restored := p.restore(kv.RestoreArchiveOptions{}).Store("kv")
		hosttest.Put(t, restored, "k")
		require.EqualValues(t, datadir.BaseFormat, restored.Group().Format())
	})
}
