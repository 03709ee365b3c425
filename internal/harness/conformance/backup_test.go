package conformance_test

import (
	"context"
	"io"
	"path"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/fsm"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/ledger"
)

// concatenation is a state machine that appends all commands to each other.
type concatenation struct{ text []byte }

func (c *concatenation) Apply(e fsm.Entry) ([]byte, error) {
	c.text = append(c.text, e.Body...)
	return c.text, nil
}

func (c *concatenation) Snapshot(w io.Writer) error {
	_, err := w.Write(c.text)
	return err
}

func (c *concatenation) Restore(r io.Reader) (err error) {
	c.text, err = io.ReadAll(r)
	return err
}

func concatenate(t *testing.T, h *kv.Host, text string) string {
	group, err := fsm.Attach[*concatenation](h.Group("text"))
	require.NoError(t, err)
	result, err := group.Propose(t.Context(), []byte(text))
	require.NoError(t, err)
	return string(result)
}

func TestABackupHasEveryGroupAndEveryAcknowledgedWrite(t *testing.T) {
	for _, engine := range []kv.EngineKind{kv.BTree, kv.Pebble} {
		opts := kvtest.Options{Engine: engine, Configure: func(i int, opts *kv.HostOptions) {
			smallLogs(i, opts)
			opts.Groups[0].KeepHistory = time.Millisecond
			opts.Groups = append(opts.Groups, kv.MachineGroup(3, "text", fsm.Factory(func() *concatenation {
				return new(concatenation)
			})))
		}}
		bothSources(t, 3, opts, func(t *testing.T, b *backupTest) {
			ctx := t.Context()
			b.SetLeader(1) // a follower is read
			b.write(1, "trimmed", 30, 8000)
			_, err := b.Store(1).Stream("events").Append(ctx, []byte("before the snapshot"))
			require.NoError(t, err)
			lease, err := b.Store(1).Grant(ctx, time.Hour)
			require.NoError(t, err)
			concatenate(t, b.Host(1), "a")
			b.write(1, "full", 20, 8000)
			full, err := b.backup(archive.BackupOptions{})
			require.NoError(t, err)
			require.EqualValues(t, 51, full.Groups[0].Revision)
			require.EqualValues(t, 51, b.ranges(0)[0].FirstRevision)

			concatenate(t, b.Host(1), "b")
			last := b.write(1, "incremental", 1, 100)
			next, err := b.backup(archive.BackupOptions{})
			require.NoError(t, err)
			require.Less(t, next.Bytes, int64(2000))

			h := b.requireRestored(51, last)
			page, err := h.Store("kv").ReadStream(ctx, "events", kv.StreamReadOptions{})
			require.NoError(t, err)
			require.Equal(t, "before the snapshot", string(page.Messages[0].Body))
			require.NoError(t, h.Store("kv").Revoke(ctx, lease))
			require.Equal(t, "abc", concatenate(t, h, "c"))
		})
	}
}

// atFirstPut runs f before the first file with an extension is stored.
func (b *backupTest) atFirstPut(extension string, f func()) {
	// Files are stored side by side. With a sync.Once, the others would stop virtual time while f sleeps.
	var begun atomic.Bool
	done := make(chan struct{})
	b.storage.onPut(func(_ context.Context, name string) error {
		if path.Ext(name) != extension {
			return nil
		}
		if begun.Swap(true) {
			<-done
			return nil
		}
		defer close(done)
		f()
		return nil
	})
}

func TestATrimDuringABackupLeavesNoGap(t *testing.T) {
	bothSources(t, 1, kvtest.Options{Configure: smallLogs}, func(t *testing.T, b *backupTest) {
		_, err := b.backup(archive.BackupOptions{})
		require.NoError(t, err)
		_, err = b.Store(0).Put(t.Context(), []byte("key"), nil)
		require.NoError(t, err)
		var last kv.Appended
		for range 30 {
			last, err = b.Log(0).Append(t.Context(), make([]byte, 8000))
			require.NoError(t, err)
		}
		b.atFirstPut(".log", func() { // of the store, before the log's turn
			require.NoError(t, b.Log(0).Trim(t.Context(), last.Index))
			time.Sleep(time.Second)
		})
		result, err := b.backup(archive.BackupOptions{})
		require.NoError(t, err)
		require.Equal(t, archive.GroupResult{Name: "log", Index: last.Index}, result.Groups[1])
		time.Sleep(time.Second)
		require.NotZero(t, b.Host(0).Group("log").Ledger().BaseID(), "the hold has ended")
	})
}

func TestATrimBetweenBackupsIsAGap(t *testing.T) {
	bothSources(t, 3, kvtest.Options{Configure: smallLogs}, func(t *testing.T, b *backupTest) {
		_, err := b.backup(archive.BackupOptions{})
		require.NoError(t, err)
		last := b.write(0, "key", 40, 8000)
		time.Sleep(time.Second)
		result, err := b.backup(archive.BackupOptions{})
		require.NoError(t, err)
		require.True(t, result.Groups[0].Gap)
		b.requireRestored(40, last)
	})
}

func TestABackupOfASurvivorHasToBeAskedFor(t *testing.T) {
	bothSources(t, 3, kvtest.Options{}, func(t *testing.T, b *backupTest) {
		last := b.write(0, "key", 3, 10)
		b.Crash(1)
		b.Crash(2)
		_, err := b.backup(archive.BackupOptions{})
		require.ErrorIs(t, err, archive.ErrNoMajority)
		result, err := b.backup(archive.BackupOptions{AllowUnconfirmed: true})
		require.NoError(t, err)
		require.True(t, result.Unconfirmed)
		b.requireRestored(3, last)
	})
}

func TestARestartedSurvivorProvidesItsWholeLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBackupTest(t, 3, kvtest.Options{}, nil)
		b.Crash(2) // so that node 0 has flushed every write
		last := b.write(0, "key", 3, 10)
		b.Crash(1)
		b.Crash(0)
		b.Restart(0) // it does not know what was committed
		_, err := b.Host(0).Backup(t.Context(), b.archive, archive.BackupOptions{AllowUnconfirmed: true})
		require.NoError(t, err)
		b.requireRestored(3, last)
	})
}

func TestABackupNeedsNoDiskSpace(t *testing.T) {
	bothSources(t, 1, kvtest.Options{Configure: smallLogs}, func(t *testing.T, b *backupTest) {
		last := b.write(0, "key", 30, 8000)
		time.Sleep(time.Second)
		b.write(0, "late", 1, 1)
		b.FillDisk(0)
		_, err := b.backup(archive.BackupOptions{})
		require.NoError(t, err)
		b.requireRestored(31, last)
	})
}

func TestTheArchiveOfAnotherClusterIsRefused(t *testing.T) {
	bothSources(t, 1, kvtest.Options{}, func(t *testing.T, b *backupTest) {
		other := newBackupTest(t, 1, kvtest.Options{}, nil)
		other.Crash(0)
		other.Restart(0) // for a higher term
		other.write(0, "other", 1, 10)
		_, err := other.Host(0).Backup(t.Context(), b.archive, archive.BackupOptions{})
		require.NoError(t, err)
		b.write(0, "key", 10, 10)
		_, err = b.backup(archive.BackupOptions{})
		require.ErrorIs(t, err, archive.ErrOtherCluster)
	})
}

func TestARemoteBackupTakesTheMostAdvancedSurvivor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBackupTest(t, 5, kvtest.Options{}, nil)
		b.SetLeader(4)
		time.Sleep(time.Second)
		b.Cut(4, 0)
		last := b.write(4, "key", 3, 10)
		for i := 1; i < 4; i++ {
			b.Crash(i)
		}
		require.Less(t, b.Host(0).Group("log").Ledger().Last().Index, last)
		result, err := b.Client().Backup(t.Context(), b.archive, archive.BackupOptions{AllowUnconfirmed: true})
		require.NoError(t, err)
		require.True(t, result.Unconfirmed)
		b.requireRestored(3, last)
	})
}

func TestARemoteBackupHasAGroupThatOneNodeLacks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		adding := false
		b := newBackupTest(t, 3, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
			if adding {
				opts.Groups = append(opts.Groups, kv.LogGroup(3, "new"))
			}
		}}, nil)
		adding = true
		for i := 1; i < 3; i++ {
			b.Stop(i)
			b.Restart(i)
		}
		appended, err := b.Host(1).Log("new").Append(t.Context(), []byte("acknowledged"))
		require.NoError(t, err)
		time.Sleep(5 * time.Second)
		result, err := b.Client().Backup(t.Context(), b.archive, archive.BackupOptions{})
		require.NoError(t, err)
		require.Len(t, result.Groups, 3)
		require.GreaterOrEqual(t, result.Groups[2].Index, appended.Index)
	})
}

func TestARemoteBackupContinuesTheLogAtAnotherNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBackupTest(t, 3, kvtest.Options{}, nil)
		_, err := b.Client().Backup(t.Context(), b.archive, archive.BackupOptions{})
		require.NoError(t, err)
		last := b.write(0, "key", 3, 10)
		b.atFirstPut(".log", func() { b.Crash(0) })
		_, err = b.Client().Backup(t.Context(), b.archive, archive.BackupOptions{})
		require.NoError(t, err)
		b.requireRestored(3, last)
	})
}

func TestARemoteBackupRepeatsAnInterruptedSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBackupTest(t, 1, kvtest.Options{}, nil)
		for key := range byte(104) { // more than a file of the archive and what the node sends ahead
			_, err := b.Store(0).Put(t.Context(), []byte{key + 1}, make([]byte, 128<<10))
			require.NoError(t, err)
		}
		files := 0
		b.storage.onPut(func(_ context.Context, name string) error {
			if path.Ext(name) == ".snapshot" {
				if files++; files == 1 {
					b.Crash(0)
					b.Restart(0)
				}
			}
			return nil
		})
		result, err := b.Client().Backup(t.Context(), b.archive, archive.BackupOptions{})
		require.NoError(t, err)
		require.EqualValues(t, 104, result.Groups[0].Revision)
		require.Equal(t, 1+2, files)
	})
}

func TestARemoteBackupCopiesARecordThatExceedsAFrame(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBackupTest(t, 1, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
			opts.Groups[1].SegmentSize = 64 << 20
		}}, nil)
		_, err := b.Log(0).Append(t.Context(), make([]byte, b.Host(0).Group("log").MaxBody()))
		require.NoError(t, err)
		result, err := b.Client().Backup(t.Context(), b.archive, archive.BackupOptions{})
		require.NoError(t, err)
		require.Greater(t, result.Bytes, int64(16<<20))
	})
}

func TestTheOldestSnapshotIsContinuedByTheRetainedLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, ctx := newBackupTest(t, 1, kvtest.Options{Configure: smallLogs}, nil), t.Context()
		source := b.Client().Source()
		_, err := source.Describe(ctx)
		require.NoError(t, err)
		whole, err := source.OldestSnapshot(ctx, "kv")
		require.NoError(t, err)
		whole.Close()
		require.Nil(t, whole.Chunks)
		source.Close()

		b.write(0, "key", 30, 8000)
		trimmed := func() bool { return b.Host(0).Group("kv").Ledger().BaseID().Index > 0 }
		require.Eventually(t, trimmed, time.Minute, time.Second)
		_, err = source.Describe(ctx)
		require.NoError(t, err)
		s, err := source.OldestSnapshot(ctx, "kv")
		require.NoError(t, err)
		require.NotNil(t, s.Chunks)
		require.Equal(t, b.Host(0).Group("kv").Ledger().BaseID(), s.LogBase.ID)
		_, err = source.Records(ctx, "kv", s.LogBase.ID, 1)
		require.NoError(t, err)
		_, err = source.Records(ctx, "kv", whole.Base.ID, 1)
		require.ErrorAs(t, err, new(*ledger.CompactedError))

		began := time.Now()
		b.Stop(0)
		require.Less(t, time.Since(began), time.Second, "open requests don't delay a shutdown")
	})
}
