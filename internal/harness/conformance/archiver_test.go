package conformance_test

import (
	"context"
	"errors"
	"io"
	"net/http/httptest"
	"path"
	"regexp"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/fsm"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

// metric returns a node's metric ledgerkv_archive_NAME.
func (b *backupTest) metric(node int, name string) float64 {
	b.t.Helper()
	page := httptest.NewRecorder()
	b.Host(node).Handler().ServeHTTP(page, httptest.NewRequest("GET", "/metrics", nil))
	match := regexp.MustCompile(`(?m)^ledgerkv_archive_` + name + ` (.*)$`).FindStringSubmatch(page.Body.String())
	require.NotNil(b.t, match, name)
	value, err := strconv.ParseFloat(match[1], 64)
	require.NoError(b.t, err)
	return value
}

// warning returns the warning in a node's status.
func (b *backupTest) warning(node int) string {
	b.t.Helper()
	nodes, err := b.Client().Status(b.t.Context())
	require.NoError(b.t, err)
	return nodes[node].Report.Warning
}

func TestArchivingContinuesAfterAFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBackupTest(t, 3, kvtest.Options{Configure: smallLogs}, &kv.ArchiveOptions{})
		b.write(0, "first", 1, 10)
		time.Sleep(20 * time.Second)
		for i, active := range []float64{1, 0, 0} {
			require.Equal(t, 1.0, b.metric(i, "enabled"))
			require.Equal(t, active, b.metric(i, "active"))
			require.InDelta(t, time.Now().Unix(), b.metric(i, "last_backup_time_seconds"), 21)
			require.Empty(t, b.warning(i))
		}
		require.Positive(t, b.metric(0, "written_bytes_total"))

		// The next leader needs entries that retention has released.
		b.storage.onPut(func(context.Context, string) error { return errors.New("unreachable") })
		last := b.write(0, "second", 40, 8000)
		time.Sleep(time.Second)
		b.Crash(0)
		b.storage.onPut(nil)
		time.Sleep(5 * time.Second)
		require.Len(t, b.ranges(0), 1)
		b.requireRestored(41, last)

		time.Sleep(20 * time.Second)
		for i := 1; i < 3; i++ {
			require.NotZero(t, b.Host(i).Group("kv").Ledger().BaseID(), "what is archived is trimmed")
		}
	})
}

func TestAFailingArchiveIsReportedAndBlocksNoWrite(t *testing.T) {
	faults := map[string]func(context.Context, string) error{
		"the archive is failing.*no route": func(context.Context, string) error { return errors.New("no route") },
		"the archive is behind.*still running": func(ctx context.Context, _ string) error {
			<-ctx.Done()
			return ctx.Err()
		},
	}
	for warning, fault := range faults {
		synctest.Test(t, func(t *testing.T) {
			b := newBackupTest(t, 1, kvtest.Options{Configure: smallLogs}, &kv.ArchiveOptions{})
			time.Sleep(time.Second)
			synctest.Wait() // The node rewrites its record at this instant, and a hang of that has another warning.
			b.storage.onPut(fault)
			last := b.write(0, "key", 40, 8000)
			time.Sleep(80 * time.Second)
			require.Regexp(t, warning, b.warning(0))
			require.NoError(t, b.Host(0).Ready())

			b.storage.onPut(nil)
			time.Sleep(4 * time.Minute)
			require.Empty(t, b.warning(0))
			require.Positive(t, b.metric(0, "failures_total"))
			require.Len(t, b.ranges(0), 1)
			b.requireRestored(40, last)
		})
	}
}

func TestAGapInTheArchiveIsCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBackupTest(t, 1, kvtest.Options{Configure: smallLogs}, &kv.ArchiveOptions{})
		time.Sleep(time.Second)
		b.settings = nil
		b.Stop(0)
		b.Restart(0)
		b.write(0, "key", 29, 8000)
		// If the first snapshot outlasts those writes, only a further write starts the one that allows a trim.
		time.Sleep(time.Second)
		last := b.write(0, "last", 1, 8000)
		time.Sleep(time.Second)
		b.settings = &kv.ArchiveOptions{}
		b.Stop(0)
		b.Restart(0)
		time.Sleep(10 * time.Second)
		require.Len(t, b.ranges(0), 2)
		require.Positive(t, b.metric(0, "gaps_total"))
		b.requireRestored(30, last)
	})
}

func TestANodeArchivesGroupsThatItOpensAfterARepair(t *testing.T) {
	for _, group := range []string{"0000000000000001", "0000000000000002"} {
		synctest.Test(t, func(t *testing.T) {
			damage := false
			b := newBackupTest(t, 2, kvtest.Options{Configure: func(i int, opts *kv.HostOptions) {
				if i == 0 && damage {
					segment := path.Join(opts.Node.Dir, "groups", group, "ledger-00000001/0000000000000000.seg")
					require.NoError(t, opts.Node.FS.(flipper).Flip(segment, 4096+9, 1))
				}
			}}, &kv.ArchiveOptions{})
			b.write(0, "before", 1, 10)
			time.Sleep(10 * time.Second)
			b.Stop(0)
			b.Stop(1)
			damage = true
			b.Restart(0)
			time.Sleep(20 * time.Second)
			require.True(t, b.Host(0).Group("kv") == nil || b.Host(0).Group("log") == nil)

			b.settings = nil // only the repaired node archives
			b.Restart(1)
			time.Sleep(10 * time.Second)
			b.SetLeader(0)
			last := b.write(0, "after", 1, 10)
			time.Sleep(21 * time.Second)
			require.Equal(t, 1.0, b.metric(0, "active"))
			require.Empty(t, b.warning(0))
			require.Len(t, b.ranges(0), 1)
			b.requireRestored(2, last)
		})
	}
}

// flipper is a simulated disk.
type flipper interface {
	Flip(name string, offset int64, mask byte) error
}

func TestASurvivorDoesNotArchiveByItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBackupTest(t, 3, kvtest.Options{}, &kv.ArchiveOptions{})
		time.Sleep(6 * time.Second)
		b.Crash(1)
		b.Crash(2)
		time.Sleep(90 * time.Second)
		catalog, err := b.archive.Open(t.Context())
		require.NoError(t, err)
		require.Len(t, catalog.Series, 1)
		nodes, err := b.Client().Status(t.Context())
		require.NoError(t, err)
		require.Contains(t, nodes[len(nodes)-1].Report.Warning, "the archive is behind")
	})
}

func TestTheArchiverTakesSnapshotsAndPrunes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slowTicks := kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
			opts.Node.TickInterval, opts.Node.HeartbeatInterval = 500*time.Millisecond, 500*time.Millisecond
			opts.Node.ElectionTimeout = 2 * time.Second
		}}
		settings := kv.ArchiveOptions{Interval: time.Minute, SnapshotEvery: 10 * time.Minute, Keep: 20 * time.Minute}
		b := newBackupTest(t, 1, slowTicks, &settings)
		var last kv.Index
		for i := range 13 {
			last = b.write(0, strconv.Itoa(i), 1, 10)
			time.Sleep(5 * time.Minute)
		}
		require.InDelta(t, 30, time.Since(b.ranges(0)[0].From).Minutes(), 10)
		require.Empty(t, b.warning(0))
		b.requireRestored(13, last)
	})
}

// slowSnapshots is a machine whose snapshots wait while a flag is set. It takes its time in Freeze's
// function, on the goroutine of the snapshot.
type slowSnapshots struct {
	concatenation
	slow *atomic.Bool
}

func (s *slowSnapshots) Freeze() func(io.Writer) error {
	frozen := s.concatenation
	return func(w io.Writer) error {
		for s.slow.Load() {
			time.Sleep(time.Second)
		}
		return frozen.Snapshot(w)
	}
}

func TestLogsAreArchivedWhileASnapshotIsWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var slow atomic.Bool
		b := newBackupTest(t, 1, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
			factory := fsm.Factory(func() *slowSnapshots { return &slowSnapshots{slow: &slow} })
			opts.Groups = append(opts.Groups, kv.MachineGroup(3, "text", factory))
		}}, &kv.ArchiveOptions{SnapshotEvery: time.Second})
		defer slow.Store(false)
		time.Sleep(10 * time.Second)
		snapshots := b.ranges(2)[0].Snapshots
		slow.Store(true)
		group, err := fsm.Attach[*slowSnapshots](b.Host(0).Group("text"))
		require.NoError(t, err)
		for range 2 {
			_, err = group.Propose(t.Context(), []byte("x"))
			require.NoError(t, err)
			time.Sleep(10 * time.Second)
			require.Equal(t, b.Host(0).Group("text").Committed(), b.ranges(2)[0].LastIndex)
		}
		require.Equal(t, snapshots, b.ranges(2)[0].Snapshots)
		slow.Store(false)
		time.Sleep(10 * time.Second)
		require.Greater(t, b.ranges(2)[0].Snapshots, snapshots)
		require.Zero(t, b.metric(0, "failures_total"))
	})
}

func TestArchiveOptionsAreValidated(t *testing.T) {
	err := kv.Options{Dir: "data", Archive: kv.ArchiveOptions{Interval: 1, SnapshotEvery: -1, Keep: -1}}.Validate()
	for _, problem := range []string{"no Storage", "Archive.Interval", "Archive.SnapshotEvery", "Archive.Keep"} {
		require.ErrorContains(t, err, problem)
	}
}
