//go:build unix

package kvtest_test

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

func codesOf(problems []kv.Problem) (codes []string) {
	for _, p := range problems {
		codes = append(codes, fmt.Sprint(p.Code, p.Nodes))
	}
	return codes
}

func TestHostClientAndLogNameTheSameProblems(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var log lockedLog
		c := kvtest.NewWith(t, 3, kvtest.Options{Configure: func(i int, opts *kv.HostOptions) {
			if i == 0 {
				opts.Node.Logger = slog.New(slog.NewTextHandler(&log, nil))
			}
		}})
		logged := func(text string) int {
			log.mu.Lock()
			defer log.mu.Unlock()
			return strings.Count(log.text.String(), text)
		}
		remote := c.Client()
		expect := func(codes ...string) {
			t.Helper()
			time.Sleep(8 * time.Second)
			require.Equal(t, codes, codesOf(c.Host(0).Problems()))
			merged, err := remote.Problems(bounded(t))
			require.NoError(t, err)
			require.Subset(t, codesOf(merged), codes)
		}
		c.SetLeader(1)
		c.Stop(2)
		c.Restart(2)
		c.SetLeader(0)
		expect()
		require.Zero(t, logged("a problem"), "a start, a handover and a restart are normal")

		c.Cut(1, 2) // n1 hears both, and learns of this from n3.
		expect("partition[n2 n3]")
		require.Equal(t, 1, logged("n2 can't reach n3"))
		c.Heal()
		expect()
		require.Equal(t, 1, logged("a problem has ended"))

		c.FillDisk(2)
		_, err := c.Store(0).Put(bounded(t), []byte("k"), make([]byte, 200<<10))
		require.NoError(t, err)
		time.Sleep(5 * time.Second)
		merged, err := remote.Problems(bounded(t))
		require.NoError(t, err)
		require.Contains(t, codesOf(merged), "replica_full[n3]")

		c.Crash(2)
		expect("member_down[n3]", "no_margin[n3]")
		require.Equal(t, 1, logged("writes stop if one more fails"))
		c.Crash(1)
		time.Sleep(3 * time.Second)
		require.Contains(t, codesOf(c.Host(0).Problems()), "no_quorum[n1]")
		require.ErrorContains(t, c.Host(0).Ready(), "bring back 1 of n2, n3")
	})
}
