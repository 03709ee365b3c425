package archives_test

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/hosttest"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

// restoreWarnings is a slog.Handler that receives the backup's time from each warning of an automatic restore.
type restoreWarnings chan time.Time

func (restoreWarnings) Enabled(_ context.Context, l slog.Level) bool { return l == slog.LevelWarn }
func (w restoreWarnings) WithAttrs([]slog.Attr) slog.Handler         { return w }
func (w restoreWarnings) WithGroup(string) slog.Handler              { return w }

func (w restoreWarnings) Handle(_ context.Context, r slog.Record) error {
	for attr := range r.Attrs {
		if attr.Key == "backup_time" && strings.Contains(r.Message, "restored from its backup") {
			w <- attr.Value.Time()
		}
	}
	return nil
}

func TestAnAutomaticRestoreNamesTheTimeOfItsBackup(t *testing.T) {
	t.Parallel()
	for _, nodes := range []int{1, 3} {
		synctest.Test(t, func(t *testing.T) {
			storage := archive.Dir(t.TempDir())
			warnings := make(restoreWarnings, nodes)
			c := kvtest.NewWith(t, nodes, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
				opts.Node.Logger = slog.New(warnings)
				opts.Archive = kv.ArchiveOptions{Storage: storage, RestoreIfEmpty: true}
			}})
			written := time.Now()
			hosttest.Put(t, c.Store(0), "key")
			time.Sleep(11 * time.Second)
			for i := range nodes {
				c.Wipe(i)
			}
			lost := time.Now()
			time.Sleep(time.Hour)
			for i := range nodes {
				c.Restart(i)
			}
			select {
			case taken := <-warnings:
				require.WithinRange(t, taken, written, lost)
			case <-time.After(5 * time.Minute):
				t.Fatal("there was no warning")
			}
		})
	}
}
