package archiver_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

func TestCloseReportsWritesThatNoQuorumHasConfirmedSinceACrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		storage := archive.Dir(t.TempDir())
		c := kvtest.NewWith(t, 3, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
			opts.Archive = kv.ArchiveOptions{Storage: storage, Interval: time.Minute}
		}})
		c.SetLeader(0)
		time.Sleep(10 * time.Second)
		c.Crash(2) // The write then has to reach the disk of node 0.
		_, err := c.Store(0).Put(t.Context(), []byte("order"), nil)
		require.NoError(t, err)
		c.Crash(0)
		c.Crash(1)
		c.Restart(0)
		require.ErrorContains(t, c.Host(0).Close(), "no quorum has confirmed")
		c.Crash(0)
	})
}
