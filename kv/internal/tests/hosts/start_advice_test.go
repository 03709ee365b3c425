package hosts_test

import (
	"log/slog"
	"regexp"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

var destructiveAdvice = regexp.MustCompile(
	`empty the director|empty director|ledgerkv (group )?recover|can recover it|member (replace|remove)|take-over|--force`)

// adviceCheck fails a test if a line that is written to it has destructive advice.
type adviceCheck struct{ t *testing.T }

func (c adviceCheck) Write(line []byte) (int, error) {
	if destructiveAdvice.Match(line) {
		c.t.Errorf("destructive advice: %s", line)
	}
	return len(line), nil
}

func TestAFirstStartAndARestoreLogNoDestructiveAdvice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		logger := slog.New(slog.NewTextHandler(adviceCheck{t}, &slog.HandlerOptions{Level: slog.LevelDebug}))
		backups := kv.ArchiveOptions{Storage: archive.Dir(t.TempDir()), RestoreIfEmpty: true}
		c := kvtest.NewWith(t, 3, kvtest.Options{Voters: 3, Configure: func(_ int, o *kv.HostOptions) {
			o.Archive = backups
			o.Node.Logger = logger
		}})
		_, err := c.Store(0).Put(t.Context(), b("old"), nil)
		require.NoError(t, err)
		time.Sleep(10 * time.Second)

		c.StopReplicas(0, 1, 2)
		restored := c.AddReplicas(3)
		time.Sleep(10 * time.Second)
		_, err = c.Store(restored[0]).Get(t.Context(), b("old"))
		require.NoError(t, err)

		// After an outage, one replica returns long before the others.
		for _, i := range restored {
			c.Crash(i)
		}
		c.Restart(restored[0])
		time.Sleep(20 * time.Second)
		require.ErrorContains(t, c.Host(restored[0]).Ready(), "no majority")
	})
}
