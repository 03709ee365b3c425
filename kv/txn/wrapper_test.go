package txn_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// detachedDB replaces the context of writes.
type detachedDB struct{ model.DB }

func (db detachedDB) Txn(_ context.Context, t model.Txn) (model.TxnResult, error) {
	return db.DB.Txn(context.Background(), t)
}

func (db detachedDB) PutWith(_ context.Context, key, value []byte, opts model.PutOptions) (model.Revision, error) {
	return db.DB.PutWith(context.Background(), key, value, opts)
}

func TestAWrapperThatReplacesTheContextAppliesWritesOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 1)
		f := fixture{t, t.Context(), c.Store(0)}
		link := c.Link()
		loseNextAnswer := func() {
			link.StallAnswers()
			time.AfterFunc(100*time.Millisecond, link.Break)
		}
		wrapper := detachedDB{c.ClientWith(client.Options{Dial: link.Dial})}
		session, err := coord.NewSession(f.ctx, wrapper, coord.SessionOptions{})
		require.NoError(t, err)
		defer session.Close(f.ctx)
		for key, db := range map[string]model.DB{"client": wrapper, "session": session} {
			require.NoError(t, addOne(f.ctx, db, key))
			loseNextAnswer()
			require.NoError(t, addOne(f.ctx, db, key))
			require.Equal(t, "2", f.value(key), key)
		}

		loseNextAnswer()
		require.ErrorIs(t, errorOf(session.Put(f.ctx, b("put"), nil)), once.ErrUncertain)
		item, err := f.db.Get(f.ctx, b("put"))
		require.NoError(t, err)
		require.EqualValues(t, 1, item.Version)
	})
}

func TestASessionOnAWrappedStoreOrSessionAppliesACommitOnce(t *testing.T) {
	withStore(t, nil, func(f fixture) {
		inner, err := coord.NewSession(f.ctx, f.db, coord.SessionOptions{})
		require.NoError(f, err)
		defer inner.Close(f.ctx)
		for key, db := range map[string]model.DB{"store": f.db, "session": inner} {
			lost := false
			lossy := afterWrite{detachedDB{db}, func(err error) error {
				if lost {
					return err
				}
				lost = true
				return once.ErrUncertain
			}}
			session, err := coord.NewSession(f.ctx, lossy, coord.SessionOptions{})
			require.NoError(f, err)
			require.NoError(f, addOne(f.ctx, session, key))
			require.Equal(f, "1", f.value(key), key)
			require.NoError(f, session.Close(f.ctx))
		}
	})
}

// recordingStore keeps the requests that it passes on.
type recordingStore struct {
	*kv.Store
	requests []model.Txn
}

func (s *recordingStore) Txn(ctx context.Context, t model.Txn) (model.TxnResult, error) {
	s.requests = append(s.requests, t)
	return s.Store.Txn(ctx, t)
}

func TestAWrapperMayKeepACommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := &recordingStore{Store: kvtest.New(t, 1).Store(0)}
		require.NoError(t, addOne(t.Context(), db, "first"))
		commit := db.requests[len(db.requests)-1]
		require.NoError(t, addOne(t.Context(), db, "second"))
		require.Equal(t, b("first"), commit.Success[0].Key)
	})
}

// brokenGets is a wrapper of a DB that panics in a get of the key "bad".
type brokenGets struct{ model.DB }

func (db brokenGets) GetWith(ctx context.Context, key []byte, opts model.GetOptions) (model.GetResult, error) {
	if string(key) == "bad" {
		panic("broken")
	}
	return db.DB.GetWith(ctx, key, opts)
}

func TestAWrapperThatPanicsInAPrefetchFailsOnlyTheGetOfItsKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, db := t.Context(), kvtest.New(t, 1).Client()
		require.NoError(t, addOne(ctx, db, "first"))
		require.NoError(t, txn.Read(ctx, brokenGets{db}, func(tx *txn.Tx) error {
			tx.Revision()
			require.NoError(t, addOne(ctx, db, "first")) // The prefetch has to read missing keys again, concurrently.
			tx.Prefetch(b("bad"), b("good"))
			require.Panics(t, func() { _, _ = tx.Get(b("bad")) })
			return nil
		}))
	})
}
