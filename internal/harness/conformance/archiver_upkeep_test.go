package conformance_test

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// fewTicks makes virtual minutes cheap.
var fewTicks = kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
	opts.Node.TickInterval = 500 * time.Millisecond
	opts.Node.HeartbeatInterval = 500 * time.Millisecond
	opts.Node.ElectionTimeout = 2 * time.Second
}}

// lose removes the files whose names end with a suffix.
func (s *memoryStorage) lose(suffix string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.files, func(name string, _ []byte) bool { return strings.HasSuffix(name, suffix) })
}

func (s *memoryStorage) count() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.files)
}

var archiveFiles = []string{".log", ".snapshot", ".index", "latest"}

func TestTheArchiverReplacesLostFilesAndWarns(t *testing.T) {
	for _, suffix := range archiveFiles {
		synctest.Test(t, func(t *testing.T) {
			b := newBackupTest(t, 1, fewTicks, &kv.ArchiveOptions{})
			last := b.write(0, "key", 3, 10)
			time.Sleep(11 * time.Second)
			require.Zero(t, b.metric(0, "damaged"))
			b.storage.lose(suffix)
			time.Sleep(time.Minute)
			require.Contains(t, b.warning(0), "has lost files", suffix)
			require.Equal(t, 1.0, b.metric(0, "damaged"))
			b.requireRestored(3, last)
		})
	}
}

func TestAnIdleClusterSparesItsArchive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const minutes = 6
		b := newBackupTest(t, 3, fewTicks, &kv.ArchiveOptions{Keep: 24 * time.Hour})
		b.write(0, "before", 1, 10)
		time.Sleep(31 * time.Second)
		b.storage.reads.Store(0)
		b.storage.writes.Store(0)
		for range minutes * 2 {
			time.Sleep(30 * time.Second)
			for i := range 3 {
				require.InDelta(t, time.Now().Unix(), b.metric(i, "last_backup_time_seconds"), 26)
			}
		}
		require.LessOrEqual(t, b.storage.writes.Load(), int64(minutes))
		require.LessOrEqual(t, b.storage.reads.Load(), int64(minutes*16))

		last := b.write(0, "after", 1, 10)
		time.Sleep(5 * time.Second)
		b.requireRestored(2, last)
		for i := 1; i < 3; i++ {
			require.Zero(t, b.metric(i, "written_bytes_total"))
			require.Zero(t, b.metric(i, "failures_total"))
		}
	})
}

func TestCloseArchivesTheLastWrites(t *testing.T) {
	for name, stop := range map[string]func(b *backupTest) kv.Index{
		"together": func(b *backupTest) kv.Index {
			last := b.write(1, "last", 1, 10)
			var nodes sync.WaitGroup
			for i := range 3 {
				nodes.Go(func() { b.Stop(i) })
			}
			nodes.Wait()
			return last
		},
		"in turn": func(b *backupTest) kv.Index {
			b.Stop(0)
			time.Sleep(time.Second)
			defer b.Stop(2)
			defer b.Stop(1)
			return b.write(1, "last", 1, 10)
		},
		"a standby without a quorum": func(b *backupTest) kv.Index {
			last := b.write(1, "last", 1, 10)
			time.Sleep(time.Second)
			b.Crash(0)
			b.Crash(2)
			b.Stop(1)
			return last
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := newBackupTest(t, 3, kvtest.Options{}, &kv.ArchiveOptions{Interval: time.Hour})
				time.Sleep(2 * time.Second)
				b.storage.onPut(func(context.Context, string) error {
					time.Sleep(100 * time.Millisecond)
					return nil
				})
				b.requireRestored(1, stop(b))
			})
		})
	}
}

// restartWithoutBackup gives a single node an empty archive, and lets its first attempt at a backup fail.
func (b *backupTest) restartWithoutBackup() {
	b.Crash(0)
	b.storage.lose("")
	b.storage.onPut(func(context.Context, string) error { return errors.New("an outage") })
	b.Restart(0)
	time.Sleep(5 * time.Second)
	b.storage.onPut(func(context.Context, string) error { return nil })
}

func TestCloseCanTakeAnArchivesFirstBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBackupTest(t, 1, fewTicks, &kv.ArchiveOptions{Interval: time.Hour})
		b.restartWithoutBackup()
		last := b.write(0, "key", 1, 10)
		b.Stop(0)
		b.requireRestored(1, last)
	})
}

func TestCloseFinishesASlowLastBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBackupTest(t, 1, fewTicks, &kv.ArchiveOptions{Interval: time.Hour})
		b.restartWithoutBackup()
		last := b.write(0, "key", 1, 10)
		b.storage.onPut(func(ctx context.Context, _ string) error {
			time.Sleep(4 * time.Second)
			return ctx.Err()
		})
		began := time.Now()
		b.Stop(0)
		require.Greater(t, time.Since(began), 15*time.Second)
		b.requireRestored(1, last)
	})
}

func TestAHungArchiveDelaysCloseOnlyUntilTheDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBackupTest(t, 1, fewTicks, &kv.ArchiveOptions{})
		b.storage.onPut(func(ctx context.Context, _ string) error {
			<-ctx.Done()
			return ctx.Err()
		})
		b.write(0, "key", 1, 10)
		began := time.Now()
		require.ErrorIs(t, b.Host(0).Close(), context.DeadlineExceeded)
		require.InDelta(t, 60, time.Since(began).Seconds(), 2)
	})
}

func TestAFullArchiveIsPrunedWhileBackupsFail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBackupTest(t, 1, fewTicks, &kv.ArchiveOptions{SnapshotEvery: time.Second})
		for i := range 20 {
			b.write(0, strconv.Itoa(i), 1, 10)
			time.Sleep(6 * time.Second)
		}
		room := b.storage.count()
		b.storage.onPut(func(context.Context, string) error {
			if b.storage.count() >= room {
				return errors.New("no space left")
			}
			return nil
		})
		last := b.write(0, "last", 1, 10)
		// A backup repeats a refused request after random pauses, so its length varies.
		require.Eventually(t, func() bool { return strings.Contains(b.warning(0), "no space left") },
			30*time.Second, time.Second)
		b.settings.Keep = 30 * time.Second
		b.Stop(0)
		b.Restart(0)
		time.Sleep(30 * time.Second) // One backup fails, the prune follows it, and the next backup fits.
		require.Empty(t, b.warning(0))
		b.requireRestored(21, last)
	})
}

func TestArchiveMetricsNameALostGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBackupTest(t, 3, fewTicks, &kv.ArchiveOptions{})
		_, err := b.Host(2).CreateGroup(t.Context(), model.NewGroup{Name: "far", Nodes: []string{string(b.ID(2))}})
		require.NoError(t, err)
		time.Sleep(4 * time.Minute)
		require.Zero(t, b.metric(0, "failures_total"))
		b.Crash(2)
		b.write(0, "key", 1, 10)
		time.Sleep(90 * time.Second)
		require.Equal(t, 1.0, b.metric(0, `group_behind\{group="far"\}`))
	})
}

// The test of the same kind in package archive tries more events, without nodes.
func TestContinuousArchivingSurvivesRandomEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		opts := fewTicks
		opts.Seed = tier.Seed()
		t.Log("seed", opts.Seed)
		random := rand.New(rand.NewPCG(opts.Seed, 0))
		b := newBackupTest(t, 3, opts, &kv.ArchiveOptions{Interval: time.Second, Keep: time.Minute})
		events := []func(){
			func() { b.storage.lose(archiveFiles[random.IntN(len(archiveFiles))]) },
			func() {
				leader := b.Leader()
				b.Crash(leader)
				time.Sleep(6 * time.Second)
				b.Restart(leader)
			},
			func() {
				foreign := &backupTest{t: t}
				var settings kv.ArchiveOptions // The cluster is formed first, because an empty node would wait.
				foreign.Cluster = kvtest.NewWith(t, 1, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
					opts.Archive = settings
				}})
				settings = kv.ArchiveOptions{Storage: b.storage, Keep: time.Second}
				foreign.Restart(0)
				time.Sleep(6 * time.Second)
				require.Equal(t, 1.0, foreign.metric(0, "refused"))
				foreign.Stop(0)
			},
		}
		time.Sleep(5 * time.Second)
		keys := 0
		for range tier.Pick(2, 20) {
			for _, event := range random.Perm(len(events)) {
				keys++
				last := b.write(b.Leader(), strconv.Itoa(keys), 1, 10)
				events[event]()
				time.Sleep(15*time.Second + time.Millisecond)
				trial := b.requireRestored(keys, last)
				_, err := trial.Backup(t.Context(), b.archive, archive.BackupOptions{})
				require.ErrorContains(t, err, "--take-over")
				require.NoError(t, trial.Stop())
			}
		}
	})
}
