package txn_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

func accountKey(i int) []byte { return fmt.Appendf(nil, "account/%04d", i) }

// balanceOf reads an account, which is 0 if it does not exist. Errors fail the transaction.
func balanceOf(tx *txn.Tx, i int) int {
	item, _ := tx.Get(accountKey(i))
	n, _ := strconv.Atoi(string(item.Value))
	return n
}

// accountPairs returns a function that draws two different accounts. It is safe for concurrent use.
func accountPairs(t *testing.T, accounts int) func() (from, to int) {
	seed := tier.Seed()
	t.Logf("seed %d", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	var mu sync.Mutex
	return func() (from, to int) {
		mu.Lock()
		defer mu.Unlock()
		from = random.IntN(accounts)
		return from, (from + 1 + random.IntN(accounts-1)) % accounts
	}
}

// moveOne moves 1 between two of the accounts.
func moveOne(ctx context.Context, db model.DB, pair func() (from, to int)) error {
	from, to := pair()
	return txn.Update(ctx, db, func(tx *txn.Tx) error {
		tx.Put(accountKey(from), strconv.AppendInt(nil, int64(balanceOf(tx, from)-1), 10))
		tx.Put(accountKey(to), strconv.AppendInt(nil, int64(balanceOf(tx, to)+1), 10))
		return nil
	})
}

// repeatWrites calls write in a loop for each of dbs, until stop is called.
func repeatWrites(t *testing.T, pause time.Duration, write func(model.DB) error, dbs ...model.DB) (stop func()) {
	var stopped atomic.Bool
	var writers sync.WaitGroup
	for _, db := range dbs {
		writers.Go(func() {
			for !stopped.Load() && assert.NoError(t, write(db)) {
				time.Sleep(pause)
			}
		})
	}
	return func() {
		stopped.Store(true)
		writers.Wait()
	}
}

func TestASlowUpdateFinishesAmongFastOnes(t *testing.T) {
	sumKeys := func(n int) func(*txn.Tx) int {
		return func(tx *txn.Tx) (sum int) {
			for i := range n {
				sum += balanceOf(tx, i)
			}
			return sum
		}
	}
	sumRange := func(tx *txn.Tx) (sum int) {
		for item := range tx.Range(model.RangeOptions{Prefix: []byte("account/")}) {
			n, _ := strconv.Atoi(string(item.Value))
			sum += n
		}
		return sum
	}
	for name, test := range map[string]struct {
		sum          func(*txn.Tx) int
		think, pause time.Duration
		embedded     bool
	}{
		"100 keys":                    {sum: sumKeys(100), think: 20 * time.Millisecond, pause: 5 * time.Millisecond},
		"a range":                     {sum: sumRange, think: 20 * time.Millisecond},
		"more keys than spans":        {sum: sumKeys(1500), think: 20 * time.Millisecond, embedded: true},
		"slower than a session idles": {sum: sumRange, think: 4500 * time.Millisecond, pause: time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				c, ctx := kvtest.New(t, 3), t.Context()
				var slow model.DB = c.Client()
				if test.embedded {
					slow = c.Store(2)
				}
				pair := accountPairs(t, 100)
				move := func(db model.DB) error { return moveOne(ctx, db, pair) }
				defer repeatWrites(t, test.pause, move, c.Client(), c.Client(), c.Store(1))()

				attempts := 0
				require.NoError(t, txn.Update(ctx, slow, func(tx *txn.Tx) error {
					if attempts++; attempts > 12 {
						return errors.New("starved")
					}
					assert.Zero(t, test.sum(tx))
					time.Sleep(test.think)
					tx.Put([]byte("audited"), nil)
					return nil
				}))
			})
		})
	}
}

func TestEveryCallerFinishesOnFewKeys(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 3)
		dbs := []model.DB{c.Store(0), c.Store(1), c.Client(), c.Client()}
		pair := accountPairs(t, 4)
		var callers sync.WaitGroup
		for i := range 32 {
			callers.Go(func() {
				for range 3 {
					ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
					assert.NoError(t, moveOne(ctx, dbs[i%len(dbs)], pair))
					cancel()
				}
			})
		}
		callers.Wait()
	})
}

// reserveAccount runs an Update that conflicts with plain writes to account 0 until it has reserved
// that and account 1. The next attempt ends with last.
func reserveAccount(ctx context.Context, db, other model.DB, last func(*txn.Tx) error) error {
	attempts := 0
	return txn.Update(ctx, db, func(tx *txn.Tx) error {
		tx.Put([]byte("sum"), strconv.AppendInt(nil, int64(balanceOf(tx, 0)+balanceOf(tx, 1)), 10))
		if attempts++; attempts > 3 {
			return last(tx)
		}
		time.Sleep(30 * time.Millisecond)
		_, err := other.Put(ctx, accountKey(0), []byte("0"))
		return err
	})
}

// delayOfUpdate returns how long an Update takes that writes account 1.
func delayOfUpdate(t *testing.T, db model.DB) time.Duration {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	began := time.Now()
	assert.NoError(t, txn.Update(ctx, db, func(tx *txn.Tx) error {
		tx.Add(accountKey(1), 1)
		return nil
	}))
	return time.Since(began)
}

func TestAnUpdateReleasesItsReservationHoweverItEnds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 1)
		db, other := c.Client(), c.Client()
		for name, end := range map[string]func(cancel func()) error{
			"commit": func(func()) error { return nil },
			"error":  func(func()) error { return errors.New("no") },
			"cancel": func(cancel func()) error { cancel(); return nil },
			"panic":  func(func()) error { panic("no") },
		} {
			ctx, cancel := context.WithCancel(t.Context())
			func() {
				defer func() { assert.Equal(t, name == "panic", recover() != nil) }()
				err := reserveAccount(ctx, db, other, func(*txn.Tx) error { return end(cancel) })
				assert.Equal(t, name == "commit", err == nil, "%s: %v", name, err)
			}()
			cancel()
			require.Less(t, delayOfUpdate(t, other), 50*time.Millisecond, name)
		}
	})
}

func TestAnUpdateThatHangsDelaysOthersBriefly(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 1)
		other := c.Client()
		var delay time.Duration
		require.NoError(t, reserveAccount(t.Context(), c.Client(), other, func(*txn.Tx) error {
			if delay == 0 {
				var competitor sync.WaitGroup // On this goroutine, its Update would be a nested one.
				competitor.Go(func() { delay = delayOfUpdate(t, other) })
				competitor.Wait()
			}
			return nil
		}))
		require.Greater(t, delay, 200*time.Millisecond, "the key was reserved")
		require.Less(t, delay, time.Second)
	})
}

func TestAnUpdateThatAlwaysLosesToPlainWritesLetsOthersPass(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 1)
		other := c.Client()
		ctx, cancel := context.WithCancel(t.Context())
		reserved := make(chan struct{})
		signal := sync.OnceFunc(func() { close(reserved) })
		var loser sync.WaitGroup
		loser.Go(func() {
			assert.ErrorIs(t, reserveAccount(ctx, c.Client(), other, func(*txn.Tx) error {
				signal()
				time.Sleep(30 * time.Millisecond)
				_, _ = other.Put(t.Context(), accountKey(0), []byte("0"))
				return nil
			}), context.Canceled)
		})
		<-reserved
		for range 3 {
			assert.Less(t, delayOfUpdate(t, other), time.Second)
		}
		cancel()
		loser.Wait()
	})
}

func TestAnUpdateFinishesAmongPlainWrites(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 3)
		put := func(db model.DB) error { return errorOf(db.Put(t.Context(), accountKey(0), []byte("0"))) }
		add := func(db model.DB) error { return errorOf(db.Txn(t.Context(), model.Do(model.Add(accountKey(0), 1)))) }
		defer repeatWrites(t, 0, put, c.Store(0), c.Client())()
		defer repeatWrites(t, 0, add, c.Store(1))()
		for _, db := range []model.DB{c.Store(0), c.Store(2), c.Client()} {
			attempts := 0
			require.NoError(t, txn.Update(t.Context(), db, func(tx *txn.Tx) error {
				attempts++
				if attempts > 8 {
					return errors.New("starved")
				}
				tx.Put([]byte("copy"), fmt.Append(nil, balanceOf(tx, 0)))
				time.Sleep(20 * time.Millisecond)
				return nil
			}))
		}
	})
}
