package store_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/backup"
	"github.com/ledgerkv/ledgerkv/internal/api/scan/lockqueue"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

func fileOf(t *testing.T, s *kv.Store) *strings.Reader {
	t.Helper()
	var file bytes.Buffer
	require.NoError(t, s.Backup(t.Context(), &file))
	return strings.NewReader(file.String())
}

func putLeased(t *testing.T, s *kv.Store, key []byte, id kv.LeaseID, ttl time.Duration) {
	t.Helper()
	require.NoError(t, s.GrantID(t.Context(), id, ttl))
	_, err := s.PutWith(t.Context(), key, nil, kv.PutOptions{Lease: id})
	require.NoError(t, err)
}

func TestRevisionsContinueAboveThoseOfTheLostStore(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, lost := t.Context(), kvtest.New(t, 1).Store(0)
		_, err := lost.Put(ctx, b("a"), nil)
		require.NoError(t, err)
		file := fileOf(t, lost)
		for restores := range 3 { // the same file each time
			var seen kv.Revision
			for range 5 {
				seen, err = lost.Put(ctx, b("later"), nil)
				require.NoError(t, err)
			}
			time.Sleep(time.Second)
			lost = kvtest.New(t, 1).Store(0)
			again := *file
			require.NoError(t, kv.Restore(ctx, lost, &again, kv.RestoreOptions{Overwrite: restores == 1}))
			item, err := lost.Get(ctx, b("a"))
			require.NoError(t, err)
			require.Greater(t, item.CreateRevision, seen)
			for _, err = range lost.Watch(ctx, kv.WatchOptions{Revision: seen + 1}) {
				break
			}
			require.ErrorIs(t, err, kv.ErrCompacted)
		}
	})
}

func TestOldFilesRestoreAndOnlyAnExportKeepsTheHistory(t *testing.T) {
	t.Parallel()
	const items = `"items": [{"key":"a","value":"1","create_revision":1,"mod_revision":1,"version":1}]`
	for name, test := range map[string]struct {
		file   string
		raised bool
	}{
		"a released backup":          {`{` + items + `, "revision": 1, "count": 1}`, true},
		"an export":                  {`{"revision": 1, "count": 1, "more": false, ` + items + `}`, false},
		"an export of another store": {`{"revision": 9, "count": 1, "more": false, ` + items + `}`, true},
		"another program's file": {`{"revision": null, "count": 1, "items": [` +
			`{"key":"a","value":"1","version":1.5,"create_revision":{},"lease":"694d7a"}]}`, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, s := t.Context(), kvtest.New(t, 1).Store(0)
			_, err := s.Put(ctx, b("b"), nil)
			require.NoError(t, err)
			require.NoError(t, kv.Restore(ctx, s, strings.NewReader(test.file), kv.RestoreOptions{Overwrite: true}))
			_, err = s.Get(ctx, b("a"))
			require.NoError(t, err)
			_, err = s.GetWith(ctx, b("b"), kv.GetOptions{Revision: 1})
			require.Equal(t, test.raised, errors.Is(err, kv.ErrCompacted), name)
		})
	}
}

func TestRestoreFailsIfTheClockIsBehindTheBackup(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, from := t.Context(), kvtest.New(t, 1).Store(0)
		ahead, err := from.RaiseRevision(ctx, kv.Revision(time.Now().Add(time.Hour).UnixMicro()))
		require.NoError(t, err)
		for minimum, warnings := range map[kv.Revision]int{0: 1, ahead + 1000: 0} {
			to := kvtest.New(t, 1).Store(0)
			for range 2 {
				require.ErrorIs(t, kv.Restore(ctx, to, fileOf(t, from), kv.RestoreOptions{}), backup.ErrLowerRevision)
			}
			opts := backup.Options{MinRevision: minimum, AllowLowerRevision: minimum == 0}
			done, err := backup.Restore(ctx, to, fileOf(t, from), opts)
			require.NoError(t, err)
			require.Len(t, done.Warnings(), warnings)
		}
	})
}

// slowStore takes a while for each transaction, and refuses what it is told to.
type slowStore struct {
	*kv.Store
	refusal error
}

func (s slowStore) Txn(ctx context.Context, txn kv.Txn) (kv.TxnResult, error) {
	time.Sleep(3 * time.Second)
	return s.Store.Txn(ctx, txn)
}

func (s slowStore) RaiseRevision(ctx context.Context, minimum kv.Revision) (kv.Revision, error) {
	if s.refusal != nil {
		return 0, s.refusal
	}
	return s.Store.RaiseRevision(ctx, minimum)
}

func (s slowStore) GrantID(ctx context.Context, id kv.LeaseID, ttl time.Duration) error {
	if s.refusal != nil {
		return s.refusal
	}
	return s.Store.GrantID(ctx, id, ttl)
}

func TestRestoredLeasesOutlastTheRestoreAndThenExpire(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, from, to := t.Context(), kvtest.New(t, 1).Store(0), kvtest.New(t, 1).Store(0)
		// The waiters of kv/coord and of etcd, not in the order of their keys.
		waiters := [][]byte{b("lock/000000000000001e-1"), b("lock/a"), b("lock/0000000000000014-1")}
		for i, id := range []kv.LeaseID{30, 10, 20} {
			putLeased(t, from, waiters[i], id, 2*time.Second)
		}
		putLeased(t, from, b("renewed"), 40, 2*time.Second)
		require.NoError(t, from.GrantID(ctx, 50, time.Hour)) // without keys

		done, err := backup.Restore(ctx, slowStore{Store: to}, fileOf(t, from), backup.Options{})
		require.NoError(t, err)
		require.Equal(t, backup.Restored{Keys: 4, Leases: 4}, done)
		time.Sleep(1900 * time.Millisecond)
		var last kv.Revision
		for _, key := range waiters {
			item, err := to.Get(ctx, key)
			require.NoError(t, err)
			require.Greater(t, item.CreateRevision, last, "%s", key)
			last = item.CreateRevision
		}
		require.NoError(t, to.KeepAlive(ctx, 40))
		time.Sleep(1500 * time.Millisecond)
		left, err := to.Range(ctx, kv.RangeOptions{})
		require.NoError(t, err)
		require.Len(t, left.Items, 1)
		require.Equal(t, "renewed", string(left.Items[0].Key))
	})
}

func TestResumedLeaderStaysInItsElectionAfterARestore(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, from, to := t.Context(), kvtest.New(t, 1).Store(0), kvtest.New(t, 1).Store(0)
		election := lockqueue.Named("election")
		key := election.EtcdKey(1 << 40)
		putLeased(t, from, key, 1<<40, time.Hour)
		putLeased(t, from, key, 1<<41, time.Hour)
		require.NoError(t, kv.Restore(ctx, to, fileOf(t, from), kv.RestoreOptions{}))
		item, err := to.Get(ctx, key)
		require.NoError(t, err)
		require.True(t, election.Has(&item))
	})
}

func TestRestoreWarnsOfWhatTheClusterRefuses(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, from := t.Context(), kvtest.New(t, 1).Store(0)
		putLeased(t, from, b("a"), 7, time.Hour)
		to := slowStore{kvtest.New(t, 1).Store(0), fmt.Errorf("too old: %w; nothing was done", kv.ErrUnsupported)}
		opts := backup.Options{MinRevision: 100, Refused: func(err error) bool { return err == to.refusal }}
		_, err := backup.Restore(ctx, to, fileOf(t, from), opts)
		require.ErrorContains(t, err, "nothing was restored: raising the revision: too old")

		opts.MinRevision = 0
		_, err = backup.Restore(ctx, to, fileOf(t, from), opts)
		require.ErrorIs(t, err, backup.ErrLowerRevision)

		opts.AllowLowerRevision = true
		done, err := backup.Restore(ctx, to, fileOf(t, from), opts)
		require.NoError(t, err)
		require.Len(t, done.Warnings(), 2)
		require.NotContains(t, fmt.Sprint(done.Warnings()), "nothing was done")
		item, err := to.Get(ctx, b("a"))
		require.NoError(t, err)
		require.Zero(t, item.Lease)
	})
}

func TestSurvivorListsItsLeases(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 3)
		putLeased(t, c.Store(0), b("a"), 7, time.Hour)
		c.Crash(1)
		c.Crash(2)
		time.Sleep(5 * time.Second)
		list, err := c.Client().LeasesAt(t.Context(), kv.AtLeastRevision(1))
		require.NoError(t, err)
		require.Len(t, list, 1)
		require.Equal(t, time.Hour, list[0].TTL)
	})
}
