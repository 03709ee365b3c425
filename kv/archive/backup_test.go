package archive

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func withFixture(t *testing.T, test func(t *testing.T, f *fixture)) {
	synctest.Test(t, func(t *testing.T) { test(t, newFixture(t)) })
}

func TestLaterRunsCopyOnlyNewRecords(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		_, err := f.Open(t.Context())
		require.ErrorIs(t, err, ErrEmpty)
		f.store.retained = 2
		require.True(t, f.backup(BackupOptions{}).Groups[0].Full)
		require.Equal(t, map[string]span{"kv": {3, 5, 5}, "log": {0, 0, 5}}, f.restore(Target{}))
		require.Zero(t, f.backup(BackupOptions{}).Bytes)

		f.pageParts = 32
		f.write(1)
		result := f.backup(BackupOptions{})
		require.EqualValues(t, 2*len(f.log.records[5].Raw), result.Bytes)
		require.Equal(t, GroupResult{Name: "kv", Index: 6, Revision: 6}, result.Groups[0])
		require.Equal(t, map[string]span{"kv": {3, 5, 6}, "log": {0, 0, 6}}, f.restore(Target{}))
	})
}

func TestTheManifestStaysSmall(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		for range 3 * 3 * 3 * 3 * 3 {
			f.write(1)
			f.backup(BackupOptions{SkipCheck: true})
			require.Less(t, len(f.disk.files[latestFile]), 12<<10)
		}
		f.requireLatest(248)
	})
}

func TestEveryTimeAndRevisionInRange(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.store.retained = 3
		f.history(4) // snapshots at 12, 19, 26 and 33
		for index := 12; index <= 33; index++ {
			snapshot := index - (index-12)%7
			want := span{snapshot - 3, snapshot, index}
			at := timeOf(f.store.records[index-1].Time)
			require.Equal(t, map[string]span{"kv": want, "log": {0, 0, index - 1}}, f.restore(Target{Time: at}))
			want.to = 33
			require.Equal(t, map[string]span{"kv": want}, f.restore(Target{Group: "kv", Revision: int64(index)}))
		}
		for target, text := range map[Target]string{
			{Time: timeOf(f.store.records[11].Time - 1)}:        `group "kv" has 2000-01-01T00:00:23Z to 2000-01-01T00:01:06Z`,
			{Time: time.Now().Add(1)}:                           `group "kv" has`,
			{Time: time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC)}: `group "kv" has`,
			{Group: "kv", Revision: 11}:                         "revisions 12 to 33",
			{Group: "kv", Revision: 34}:                         "revisions 12 to 33",
			{Group: "kv", Revision: -1}:                         "revisions 12 to 33",
			{Group: "log", Revision: 20}:                        "needs the name of a store",
			{Group: "other"}:                                    `no group "other"`,
		} {
			_, err := f.readers(target)
			require.ErrorIs(t, err, ErrOutOfRange)
			require.ErrorContains(t, err, text)
		}
	})
}

func TestATrimBetweenRunsLeavesAGap(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		first := f.backup(BackupOptions{})
		f.write(10)
		f.store.base, f.log.base = 12, 12
		require.Equal(t, GroupResult{"kv", 15, 15, true, true}, f.backup(BackupOptions{}).Groups[0])
		require.Equal(t, map[string]span{"kv": {15, 15, 15}, "log": {12, 12, 15}}, f.restore(Target{}))
		require.Equal(t, map[string]span{"kv": {5, 5, 5}, "log": {0, 0, 5}}, f.restore(Target{Time: first.Time}))
		for _, target := range []Target{{Time: first.Time.Add(time.Second)}, {Group: "kv", Revision: 6}} {
			_, err := f.readers(target)
			require.ErrorIs(t, err, ErrOutOfRange)
		}
	})
}

func TestALogKeepsTrimmedEntriesForEarlierTimes(t *testing.T) {
	for _, opts := range []BackupOptions{{SnapshotEvery: time.Second}, {Full: true}} {
		withFixture(t, func(t *testing.T, f *fixture) {
			before := f.backup(BackupOptions{}).Time
			f.write(1)
			f.log.base = 4
			f.backup(opts)
			require.Equal(t, span{4, 4, 6}, f.restore(Target{})["log"])
			require.Equal(t, span{0, 0, 5}, f.restore(Target{Time: before})["log"])
		})
	}
}

func TestAFailedGroupDoesNotStopTheOthers(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.store.err = errors.New("no leader")
		_, err := f.Backup(t.Context(), f, BackupOptions{})
		require.ErrorContains(t, err, `group "kv": no leader`)
		_, err = f.Open(t.Context())
		require.ErrorIs(t, err, ErrEmpty, "the first run must have all groups")

		f.store.err = nil
		first := f.backup(BackupOptions{})
		f.write(1)
		f.store.err = errors.New("no leader")
		result, err := f.Backup(t.Context(), f, BackupOptions{})
		require.ErrorIs(t, err, f.store.err)
		require.Len(t, result.Groups, 1)
		require.Equal(t, map[string]span{"kv": {5, 5, 5}, "log": {0, 0, 6}}, f.restore(Target{}))
		catalog, err := f.Open(t.Context())
		require.NoError(t, err)
		require.True(t, catalog.Series[0].Until.Equal(first.Time))
	})
}

func TestAGroupThatWasAddedLater(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		before := f.backup(BackupOptions{}).Time
		f.addGroup("jobs", Machine)
		f.write(2)
		f.backup(BackupOptions{})
		require.NotContains(t, f.restore(Target{Time: before}), "jobs")
		require.Equal(t, span{2, 2, 2}, f.restore(Target{})["jobs"])
	})
}

func TestAnotherClusterIsRefused(t *testing.T) {
	for name, change := range map[string]func(f *fixture){
		"name":           func(f *fixture) { f.cluster.Name = "other" },
		"ID":             func(f *fixture) { f.cluster.Lineage = []string{"b"} },
		"later timeline": func(f *fixture) { f.cluster.Timeline = 8 },
		"older timeline": func(f *fixture) { f.cluster.Timeline = 0 },
		"settings":       func(f *fixture) { f.log.SegmentSize /= 2 },
		"shorter log":    func(f *fixture) { f.log.records = f.log.records[:3] },
		"other entries":  func(f *fixture) { f.log.records = nil; f.log.add(9, "other") },
	} {
		t.Run(name, func(t *testing.T) {
			withFixture(t, func(t *testing.T, f *fixture) {
				f.cluster.Timeline = 7
				f.backup(BackupOptions{})
				manifest := f.disk.files[latestFile]
				change(f)
				_, err := f.Backup(t.Context(), f, BackupOptions{})
				require.ErrorIs(t, err, ErrOtherCluster)
				require.Equal(t, manifest, f.disk.files[latestFile])
			})
		})
	}
}

func TestTimelinesAndUnconfirmedBackupsStayApart(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.backup(BackupOptions{})
		f.write(2)
		f.cluster.Unconfirmed = true
		_, err := f.Backup(t.Context(), f, BackupOptions{})
		require.ErrorIs(t, err, ErrNoMajority)
		require.True(t, f.backup(BackupOptions{AllowUnconfirmed: true}).Unconfirmed)
		f.requireLatest(7)

		// The majority returns, and replaces the two entries.
		f.cluster.Unconfirmed, f.store.records, f.log.records = false, f.store.records[:5], f.log.records[:5]
		f.write(1)
		old := f.backup(BackupOptions{})
		require.False(t, old.Groups[0].Full)
		f.requireLatest(6)

		// A restore to entry 5 begins a timeline.
		f.cluster.Timeline, f.store.records, f.log.records = 9, f.store.records[:5], f.log.records[:5]
		f.write(3)
		require.True(t, f.backup(BackupOptions{TakeOver: true}).Groups[0].Full)
		f.requireLatest(8)
		catalog, err := f.Open(t.Context())
		require.NoError(t, err)
		require.Len(t, catalog.Series, 3)
		s, err := catalog.Find(Target{Time: old.Time})
		require.NoError(t, err)
		require.Same(t, catalog.Series[1], s)
		require.False(t, s.Unconfirmed)
	})
}

func TestATimeSelectsTheTimelineThatWasRunning(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.groups = []*fakeGroup{f.log}
		old := f.backup(BackupOptions{}).Time
		time.Sleep(time.Minute)
		f.cluster.Timeline, f.log.records = uint64(time.Now().UnixMicro()), f.log.records[:2]
		f.write(1)
		restored := f.backup(BackupOptions{TakeOver: true}).Time
		catalog, err := f.Open(t.Context())
		require.NoError(t, err)
		for at, want := range map[time.Time]int{old: 0, old.Add(time.Second): 1, restored: 1, {}: 1} {
			s, err := catalog.Find(Target{Time: at})
			require.NoError(t, err)
			require.Same(t, catalog.Series[want], s, at)
		}
	})
}

func TestAGroupThatWasGivenUpKeepsItsLastState(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.backup(BackupOptions{})
		both := f.groups
		f.groups = both[:1]
		f.write(2)
		without := f.backup(BackupOptions{}).Time
		f.groups = both
		spans := f.restore(Target{Time: without})
		require.Equal(t, []int{7, 5}, []int{spans["kv"].to, spans["log"].to})
		_, err := f.readers(Target{Group: "log", Time: without.Add(time.Second)})
		require.ErrorIs(t, err, ErrOutOfRange)
	})
}

func TestEncryption(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		invert := func(in []byte) (out []byte, err error) {
			for _, b := range in {
				out = append(out, ^b)
			}
			return out, nil
		}
		f.opts = Options{Encrypt: invert}
		f.history(3)
		for name, data := range f.disk.files {
			require.False(t, bytes.Contains(data, []byte("secret")), name)
		}

		f.opts = Options{}
		_, err := f.Backup(t.Context(), f, BackupOptions{})
		require.ErrorIs(t, err, ErrEncrypted)
		pruned, err := f.Prune(t.Context(), 0)
		require.NoError(t, err)
		require.Positive(t, pruned.Files)
		v, err := f.Verify(t.Context())
		require.NoError(t, err)
		require.Equal(t, v.Files, v.Undecrypted)
		readers, err := f.readers(Target{})
		require.NoError(t, err)
		require.ErrorIs(t, readers[0].readAll(t.Context()), ErrEncrypted)

		f.opts = Options{Decrypt: func([]byte) ([]byte, error) { return nil, errors.New("wrong key") }}
		_, err = f.Verify(t.Context())
		require.ErrorContains(t, err, "wrong key")
		require.False(t, isDamage(err))

		f.opts = Options{Decrypt: func([]byte) ([]byte, error) { panic("no key") }}
		_, err = f.Verify(t.Context())
		require.ErrorContains(t, err, "panic: no key")

		f.opts = Options{Decrypt: invert}
		f.requireLatest(26)
	})
}

// TestANewKeyAloneRestoresLaterBackups: the old key may be destroyed after a change.
func TestANewKeyAloneRestoresLaterBackups(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.history(1)
		for _, key := range []string{"a", "b"} {
			f.opts = Options{KeyID: key,
				Encrypt: func(plain []byte) ([]byte, error) { return append([]byte(key), plain...), nil },
				Decrypt: func(stored []byte) ([]byte, error) {
					if plain, ok := bytes.CutPrefix(stored, []byte(key)); ok {
						return plain, nil
					}
					return nil, errors.New("wrong key")
				}}
			for _, full := range []bool{true, false} {
				result, err := f.Backup(t.Context(), f, BackupOptions{})
				require.NoError(t, err)
				for _, g := range result.Groups {
					require.Equal(t, full, g.Full, "key %s, group %s", key, g.Name)
				}
			}
			f.history(1)
			readers, err := f.readers(Target{})
			require.NoError(t, err)
			for _, r := range readers {
				require.NoError(t, r.readAll(t.Context()))
			}
		}
	})
}

func TestAPanicInEncryptFailsTheBackup(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.opts = Options{Encrypt: func([]byte) ([]byte, error) { panic("no key") }}
		_, err := f.Backup(t.Context(), f, BackupOptions{})
		require.ErrorContains(t, err, "panic: no key")
		require.Zero(t, f.open)
	})
}

// brokenData is a storage that panics after each call for a data file.
type brokenData struct{ Storage }

func panicIfData(name string) {
	if strings.HasPrefix(name, dataDir+"/") && !strings.HasSuffix(name, ".index") {
		panic("broken")
	}
}

func (s brokenData) Put(ctx context.Context, name string, data []byte) error {
	defer panicIfData(name)
	return s.Storage.Put(ctx, name, data)
}

func (s brokenData) Get(ctx context.Context, name string) ([]byte, error) {
	defer panicIfData(name)
	return s.Storage.Get(ctx, name)
}

func (s brokenData) Delete(ctx context.Context, name string) error {
	defer panicIfData(name)
	return s.Storage.Delete(ctx, name)
}

func TestAPanicInTheStorageIsTheErrorOfTheCall(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.history(3)
		f.storage = brokenData{f.disk}
		_, err := f.Verify(t.Context())
		require.ErrorContains(t, err, "panic: broken")
		_, err = f.Prune(t.Context(), 0)
		require.ErrorContains(t, err, "panic: broken")
		_, err = f.Backup(t.Context(), f, BackupOptions{Full: true})
		require.ErrorContains(t, err, "panic: broken")
		f.storage = f.disk
		f.requireLatest(26)
	})
}
