package txn_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/txscope/turns"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

const roundTrip = 2 * time.Millisecond

func TestContendingUpdatesWasteFewEntries(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 3, kvtest.Options{Latency: roundTrip / 2})
		pair := accountPairs(t, 10)
		sessionOn := func(store coord.Store) model.DB {
			session, err := coord.NewSession(t.Context(), store, coord.SessionOptions{})
			require.NoError(t, err)
			t.Cleanup(func() { _ = session.Close(context.Background()) })
			return session
		}
		for _, test := range []struct {
			name string
			dbs  []model.DB
			// entries is the most per commit, and commits the least per round trip.
			entries, commits float64
		}{
			{"leader", []model.DB{c.Store(0), sessionOn(c.Store(0))}, 1.2, 2.5},
			{"follower", []model.DB{c.Store(1)}, 1.2, 1.25},
			{"clients", []model.DB{c.Client(), c.Client(), sessionOn(c.Client()), &opaqueDB{c.Client()}}, 1.2, 1.25},
			{"all nodes", []model.DB{c.Store(0), c.Store(1), c.Store(2)}, 2, 1},
		} {
			var callers sync.WaitGroup
			var commits atomic.Int64
			began := time.Now()
			first := c.Store(0).Group().Committed()
			for i := range 64 {
				callers.Go(func() {
					for time.Since(began) < 100*roundTrip {
						assert.NoError(t, moveOne(t.Context(), test.dbs[i%len(test.dbs)], pair))
						commits.Add(1)
					}
				})
			}
			callers.Wait()
			entries := float64(c.Store(0).Group().Committed()-first) / float64(commits.Load())
			rate := float64(commits.Load()) / float64(time.Since(began)/roundTrip)
			t.Logf("%s: %.2f entries a commit, %.2f commits a round trip", test.name, entries, rate)
			assert.LessOrEqual(t, entries, test.entries, test.name)
			assert.GreaterOrEqual(t, rate, test.commits, test.name)
		}
	})
}

func incrementFirst(tx *txn.Tx) error {
	tx.Put(accountKey(0), fmt.Append(nil, balanceOf(tx, 0)+1))
	return nil
}

// contend keeps the first account busy, and counts the increments.
func contend(t *testing.T, db model.DB, commits *atomic.Int64) (stop func()) {
	defer time.Sleep(10 * roundTrip)
	return repeatWrites(t, 0, func(db model.DB) error {
		defer commits.Add(1)
		return txn.Update(t.Context(), db, incrementFirst)
	}, db, db, db)
}

func TestAnUpdatePassesOnItsTurnHoweverItEnds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 3)
		var commits atomic.Int64
		defer contend(t, c.Store(0), &commits)()
		othersCommitWithin := func(d time.Duration) bool {
			before := commits.Load()
			time.Sleep(d)
			return commits.Load() > before
		}
		for _, db := range []model.DB{c.Store(0), c.Client()} {
			for _, end := range []string{"no write", "error", "panic", "cancel", "blocked", "nested"} {
				ctx, cancel := context.WithCancel(t.Context())
				attempts := 0
				fn := func(tx *txn.Tx) error {
					attempts++
					balanceOf(tx, 0)
					switch {
					case attempts == 1:
						return incrementFirst(tx)
					case end == "error":
						return errRefused
					case end == "panic":
						panic(errRefused)
					case end == "cancel":
						cancel()
					case end == "blocked":
						assert.True(t, othersCommitWithin(turns.MaxHold+5*roundTrip))
					case end == "nested":
						assert.NoError(t, txn.Update(ctx, db, incrementFirst))
					}
					return nil
				}
				switch end {
				case "panic":
					assert.PanicsWithValue(t, errRefused, func() { _ = txn.Update(ctx, db, fn) })
				case "nested":
					assert.ErrorContains(t, txn.Update(ctx, db, fn), "its own nested write")
				default:
					want := map[string]error{"error": errRefused, "cancel": context.Canceled}[end]
					assert.ErrorIs(t, txn.Update(ctx, db, fn), want, end)
				}
				cancel()
				assert.True(t, othersCommitWithin(5*roundTrip), "%T, %s", db, end)
			}
		}
	})
}

func TestAResentCommitIsNeverDeferred(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 3)
		f := fixture{t, t.Context(), c.Store(0)}
		link := c.Link()
		remote := c.ClientWith(client.Options{Dial: link.Dial})
		// This client gives up early, so that the session resends.
		impatient := c.ClientWith(client.Options{Dial: link.Dial, RetryTimeout: 8 * roundTrip})
		session, err := coord.NewSession(f.ctx, impatient, coord.SessionOptions{})
		require.NoError(t, err)
		defer session.Close(f.ctx)
		var commits atomic.Int64
		stop := contend(t, c.Store(0), &commits)
		loseAnswer := func() {
			link.StallAnswers()
			time.AfterFunc(10*roundTrip, link.Break)
		}
		for _, db := range []model.DB{session, remote} {
			attempts := 0
			assert.NoError(t, txn.Update(f.ctx, db, func(tx *txn.Tx) error {
				attempts++
				if attempts == 2 {
					defer loseAnswer()
				}
				return incrementFirst(tx)
			}))
			assert.Equal(t, 2, attempts, "%T", db)
		}
		stop()
		assert.Equal(t, fmt.Sprint(commits.Load()+2), f.value(string(accountKey(0))))
	})
}

// hedgingDB sends each transaction twice, and returns the first result.
type hedgingDB struct{ model.DB }

func (db hedgingDB) Txn(ctx context.Context, t model.Txn) (model.TxnResult, error) {
	defer db.DB.Txn(ctx, t)
	return db.DB.Txn(ctx, t)
}

func TestACommitThatAWrapperDuplicatesIsAppliedOnce(t *testing.T) {
	withStore(t, nil, func(f fixture) {
		session, err := coord.NewSession(f.ctx, hedgingDB{f.db}, coord.SessionOptions{})
		require.NoError(f, err)
		defer session.Close(f.ctx)
		var callers sync.WaitGroup
		for range 16 {
			callers.Go(func() { assert.NoError(f, txn.Update(f.ctx, session, incrementFirst)) })
		}
		callers.Wait()
		assert.Equal(f, "16", f.value(string(accountKey(0))))
	})
}

// hedgingStore sends each commit twice, and returns the answer to the first copy.
type hedgingStore struct{ *kv.Store }

func (s *hedgingStore) Txn(ctx context.Context, t model.Txn) (model.TxnResult, error) {
	result, err := s.Store.Txn(ctx, t)
	if !t.ReadOnly() {
		_, _ = s.Store.Txn(ctx, t)
	}
	return result, err
}

func TestATypeThatEmbedsAStoreCountsAsAWrapper(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 3)
		f := fixture{t, t.Context(), c.Store(0)}
		session, err := coord.NewSession(f.ctx, &hedgingStore{c.Store(0)}, coord.SessionOptions{})
		require.NoError(t, err)
		defer session.Close(f.ctx)
		// A commit that will fail has the turn.
		key := accountKey(0)
		failing := model.If(model.ModRevision(key).Equals(99)).Then(model.Put(key, nil))
		failing.Reservation.ID = 1
		var other sync.WaitGroup
		other.Go(func() { assert.NoError(t, errorOf(f.db.Txn(turns.With(f.ctx, turns.NewTicket()), failing))) })
		synctest.Wait()
		assert.NoError(t, txn.Update(f.ctx, session, incrementFirst))
		other.Wait()
		assert.Equal(t, "1", f.value(string(key)))
	})
}
