package service

import (
	"context"
	"crypto/sha256"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/api/rights"
	"github.com/ledgerkv/ledgerkv/node"
)

const hashTime = 100 * time.Millisecond

// timedHasher has two slots, and its hashes take hashTime of virtual time. Every user's password
// is "right".
type timedHasher struct {
	*hasher
	hashes atomic.Int64
}

func fastKey(password string, salt []byte) rights.PasswordKey {
	return sha256.Sum256(append([]byte(password), salt...))
}

func newTimedHasher() *timedHasher {
	h := &timedHasher{hasher: newHasher()}
	h.slots = 2
	h.derive = func(password string, salt []byte) rights.PasswordKey {
		h.hashes.Add(1)
		time.Sleep(hashTime)
		return fastKey(password, salt)
	}
	return h
}

func (h *timedHasher) try(ctx context.Context, address, user, password string) (correct bool, took time.Duration, err error) {
	began := time.Now()
	_, correct, err = h.check(ctx, attempt{address: address, user: user, password: password, salts: [][]byte{[]byte(user)},
		correct: func(key rights.PasswordKey) bool { return key == fastKey("right", []byte(user)) }})
	return correct, time.Since(began), err
}

// timeToLogIn may be called from any goroutine.
func (h *timedHasher) timeToLogIn(t *testing.T, address, user string) time.Duration {
	correct, took, err := h.try(t.Context(), address, user, "right")
	assert.NoError(t, err)
	assert.True(t, correct)
	return took
}

func TestPasswordsAreHashedInParallelAndOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, began := newTimedHasher(), time.Now()
		var clients sync.WaitGroup
		for i := range 400 {
			clients.Go(func() { h.timeToLogIn(t, fmt.Sprintf("host:%d", i), fmt.Sprint("user", i%4)) })
		}
		clients.Wait()
		require.Equal(t, 2*hashTime, time.Since(began), "four users on two slots")
		require.Zero(t, h.timeToLogIn(t, "elsewhere:1", "user0"))
		require.EqualValues(t, 4, h.hashes.Load())
		require.Empty(t, h.gates)

		correct, took, err := h.try(t.Context(), "host:1", "user0", "wrong")
		require.NoError(t, err)
		require.False(t, correct)
		require.Equal(t, hashTime, took, "the cache does not speed up guessing")
	})
}

func TestAFloodOfWrongPasswordsDelaysOthersLittle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newTimedHasher()
		h.timeToLogIn(t, "flooder:2", "cached")
		ctx, stop := context.WithCancel(t.Context())
		var flood sync.WaitGroup
		var refused atomic.Int64
		guess := func(user string, n int) {
			for i := range n {
				flood.Go(func() {
					if _, _, err := h.try(ctx, "flooder:1", user, fmt.Sprint(i)); err != nil && ctx.Err() == nil {
						assert.ErrorIs(t, err, node.ErrBusy)
						refused.Add(1)
					}
				})
			}
			synctest.Wait()
		}
		guess("root", maxUserLogins+10)
		require.EqualValues(t, 10, refused.Load())
		require.Equal(t, hashTime, h.timeToLogIn(t, "flooder:2", "ann"), "a flood for one user takes one slot")
		guess("cached", 100)
		guess("", 100)
		require.Zero(t, h.timeToLogIn(t, "elsewhere:2", "cached"))
		require.LessOrEqual(t, h.timeToLogIn(t, "flooder:2", "cached"), 3*hashTime)
		require.LessOrEqual(t, h.timeToLogIn(t, "elsewhere:1", "root"), 2*hashTime)
		stop()
		flood.Wait()
		time.Sleep(2 * cancelPenalty)
		h.mu.Lock() // timers remove the gates of canceled logins
		defer h.mu.Unlock()
		require.Empty(t, h.gates)
	})
}

func TestCancelingALoginDoesNotSpeedUpGuessing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newTimedHasher()
		h.timeToLogIn(t, "host:1", "root")
		for _, user := range []string{"a", "b"} { // take both slots
			go h.timeToLogIn(t, "host:1", user)
		}
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		_, _, err := h.try(ctx, "guesser:1", "root", "wrong")
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Equal(t, cancelPenalty, h.timeToLogIn(t, "guesser:2", "root"))
	})
}

func TestTheLoginCacheIsBounded(t *testing.T) {
	h := newHasher()
	for i := range maxCachedLogins + 100 {
		h.remember(rights.PasswordKey{}, sha256.Sum256(fmt.Append(nil, i)))
	}
	require.Len(t, h.cache, maxCachedLogins)
}

func TestALargeLoginThatWaitsYieldsItsMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, memory := newTimedHasher(), budget.New(budget.MinBytes)
		var clients sync.WaitGroup
		defer clients.Wait()
		for range 500 {
			clients.Go(func() { _, _, _ = h.try(t.Context(), "host:1", "", "wrong") })
		}
		synctest.Wait()
		ctx, evict := context.WithCancel(t.Context())
		large := memory.Conn(evict).Hold(1)
		require.True(t, large.TryReserve(budget.MinBytes))
		clients.Go(func() {
			defer large.Release()
			_, _, _ = h.try(context.WithValue(ctx, budget.Key{}, &large), "host:1", "", "wrong")
		})
		user := memory.Conn(func() {}).Hold(1)
		require.NoError(t, user.Reserve(t.Context(), 1<<20, 0))
	})
}

func TestAHostThatHasLoggedInGuessesNoFaster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newTimedHasher()
		h.timeToLogIn(t, "proxy:1", "root")
		for i := range 10 {
			go h.try(t.Context(), "proxy:1", "root", fmt.Sprint(i))
		}
		synctest.Wait()
		require.Equal(t, 10*hashTime, h.timeToLogIn(t, "proxy:1", "root"))
	})
}
