package hosts_test

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/hosttest"
	"github.com/ledgerkv/ledgerkv/kv"
)

func TestCloseTakesASnapshotOnlyIfTheLogIsLong(t *testing.T) {
	t.Parallel()
	// In virtual time, a slow machine does not make Close give up on the snapshot.
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		value := make([]byte, 1<<20)
		for _, puts := range []int{1, 64} {
			s := hosttest.Open(t, dir, kv.BTree)
			for range puts {
				_, err := s.Put(t.Context(), b("key"), value)
				require.NoError(t, err)
			}
			require.NoError(t, s.Close())
			s = hosttest.Open(t, dir, kv.BTree)
			require.Equal(t, puts == 64, s.Host().Groups()[0].Group.SnapshotBytes() > 0)
			require.NoError(t, s.Close())
		}
	})
}
