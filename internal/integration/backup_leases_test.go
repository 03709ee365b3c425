package integration_test

import (
	"bytes"
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/backup"
	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

func TestASessionDoesNotWriteTwiceAcrossARestore(t *testing.T) {
	t.Parallel()
	for _, remote := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			ctx := t.Context()
			c := kvtest.New(t, 1)
			var db backup.Store = c.Store(0)
			if remote {
				db = c.Client()
			}
			s, err := coord.NewSession(ctx, db, coord.SessionOptions{})
			require.NoError(t, err)
			defer s.Close(ctx)
			write := func() error {
				first := session.With(ctx, session.Write{ID: uint64(s.ID()), Sequence: 1, Acknowledged: 1})
				_, err := db.PutWith(first, []byte("a"), nil, kv.PutOptions{Lease: s.ID()})
				return err
			}
			require.NoError(t, write())
			file := fileOf(t, c.Store(0))
			_, err = backup.Restore(ctx, db, strings.NewReader(file), backup.Options{Overwrite: true})
			require.NoError(t, err)
			require.NoError(t, write(), "the store still has the result")

			require.NoError(t, db.Revoke(ctx, s.ID()))
			_, err = backup.Restore(ctx, db, strings.NewReader(file), backup.Options{})
			require.NoError(t, err)
			require.Error(t, write())
			_, err = s.Put(ctx, []byte("a"), nil)
			require.ErrorIs(t, err, model.ErrSessionEnded)
			require.ErrorIs(t, s.Err(), model.ErrRestored)
			item, err := db.Get(ctx, []byte("a"))
			require.NoError(t, err)
			require.EqualValues(t, 1, item.Version)
		})
	}
}

func TestALockIsNotRestoredWithoutItsLease(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		from := kvtest.New(t, 1).Store(0)
		require.NoError(t, from.GrantID(ctx, 10, time.Hour))
		for _, key := range []string{"data", "etcd-lock/a", "lock/000000000000000a-1"} {
			_, err := from.PutWith(ctx, []byte(key), nil, kv.PutOptions{Lease: 10})
			require.NoError(t, err)
		}
		var file bytes.Buffer
		none := func(context.Context, kv.Revision) ([]kv.LeaseStatus, bool, error) { return nil, false, nil }
		_, err := backup.Write(ctx, from, kv.Local, backup.Extras{Leases: none}, &file)
		require.NoError(t, err)
		done, err := backup.Restore(ctx, kvtest.New(t, 1).Store(0), &file, backup.Options{})
		require.NoError(t, err)
		require.EqualValues(t, 1, done.Keys)
	})
}

func TestARepeatedRestoreEndsTheSessionThatAnInterruptedOneRevived(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		write := func(s *kv.Store) error {
			first := session.With(ctx, session.Write{ID: 10, Sequence: 1, Acknowledged: 1})
			_, err := s.PutWith(first, []byte("a"), nil, kv.PutOptions{Lease: 10})
			return err
		}
		from := kvtest.New(t, 1).Store(0)
		require.NoError(t, from.GrantID(ctx, 10, time.Hour))
		require.NoError(t, write(from))
		to := kvtest.New(t, 1).Store(0)
		require.NoError(t, to.GrantID(ctx, 10, time.Hour))
		for range 2 {
			require.NoError(t, kv.Restore(ctx, to, strings.NewReader(fileOf(t, from)), kv.RestoreOptions{}))
			require.ErrorContains(t, write(to), "expected a sequence")
			_, err := to.Delete(ctx, []byte("a"))
			require.NoError(t, err)
		}
	})
}

// grantObserver calls granted right after each grant.
type grantObserver struct {
	backup.Store
	granted func()
}

func (s grantObserver) GrantID(ctx context.Context, id model.LeaseID, ttl time.Duration) error {
	defer s.granted()
	return s.Store.GrantID(ctx, id, ttl)
}

func TestARetryRightAfterItsSessionIsRevivedIsRefused(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		c := kvtest.New(t, 1)
		write := func() error {
			first := session.With(ctx, session.Write{ID: 10, Sequence: 1, Acknowledged: 1})
			_, err := c.Store(0).PutWith(first, []byte("a"), nil, kv.PutOptions{Lease: 10})
			return err
		}
		require.NoError(t, c.Store(0).GrantID(ctx, 10, time.Hour))
		require.NoError(t, write())
		file := fileOf(t, c.Store(0))
		for _, db := range []backup.Store{c.Store(0), c.Client()} {
			require.NoError(t, db.Revoke(ctx, 10))
			var retried error
			db = grantObserver{db, func() { retried = write() }}
			_, err := backup.Restore(ctx, db, strings.NewReader(file), backup.Options{})
			require.NoError(t, err)
			require.ErrorContains(t, retried, "expected a sequence")
		}
	})
}
