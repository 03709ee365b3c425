package coord_test

import (
	"context"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

func b(s string) []byte { return []byte(s) }

func testContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	t.Cleanup(cancel)
	return ctx
}

// onEveryStore runs a test on an embedded store and on a remote one.
func onEveryStore(t *testing.T, test func(ctx context.Context, t *testing.T, store coord.Store)) {
	t.Parallel()
	t.Run("embedded", func(t *testing.T) {
		t.Parallel()
		test(testContext(t), t, kvtest.New(t, 1).Store(0))
	})
	t.Run("remote", func(t *testing.T) {
		t.Parallel()
		test(testContext(t), t, kvtest.New(t, 1).Client())
	})
}

// inVirtualTime is onEveryStore for tests with a short TTL, which a busy machine would let expire.
func inVirtualTime(t *testing.T, test func(ctx context.Context, t *testing.T, store coord.Store)) {
	t.Parallel()
	t.Run("embedded", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { test(testContext(t), t, kvtest.New(t, 1).Store(0)) })
	})
	t.Run("remote", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { test(testContext(t), t, kvtest.New(t, 1).Client()) })
	})
}

func newSession(ctx context.Context, t *testing.T, store coord.Store) *coord.Session {
	s, err := coord.NewSession(ctx, store, coord.SessionOptions{})
	require.NoError(t, err)
	t.Cleanup(func() { _ = s.Close(context.WithoutCancel(ctx)) })
	return s
}

// forgetful loses answers: of some writes before they are sent, of others after they were carried
// out, and some are carried out later, when they have been repeated.
type forgetful struct {
	coord.Store
	late sync.WaitGroup

	mu     sync.Mutex
	random *rand.Rand
}

func newForgetful(t *testing.T, store coord.Store) *forgetful {
	seed := tier.Seed()
	t.Logf("seed %d", seed)
	return &forgetful{Store: store, random: rand.New(rand.NewPCG(seed, 0))}
}

func (f *forgetful) intN(n int) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.random.IntN(n)
}

func (f *forgetful) lose(ctx context.Context, write func(context.Context) error) error {
	lost := errUncertain
	switch f.intN(6) {
	case 0:
		return lost
	case 1:
		_ = write(ctx)
		return lost
	case 2:
		f.late.Add(1)
		go func() {
			defer f.late.Done()
			time.Sleep(time.Duration(f.intN(30)) * time.Millisecond)
			_ = write(context.WithoutCancel(ctx))
		}()
		return lost
	}
	return write(ctx)
}

func (f *forgetful) Txn(ctx context.Context, txn model.Txn) (model.TxnResult, error) {
	if txn.ReadOnly() {
		return f.Store.Txn(ctx, txn)
	}
	var mu sync.Mutex // of r, which a late write sets, too
	var r model.TxnResult
	err := f.lose(ctx, func(ctx context.Context) error {
		result, err := f.Store.Txn(ctx, txn)
		mu.Lock()
		defer mu.Unlock()
		r = result
		return err
	})
	mu.Lock()
	defer mu.Unlock()
	return r, err
}
