package kvtest_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

// The leader is cut off for 5 s. A write that is sent again goes to the next leader, and any other waits.
func TestOnlyAWriteThatIsNotResentOutwaitsItsLeader(t *testing.T) {
	key := []byte("key")
	for name, tc := range map[string]struct {
		write func(context.Context, *kv.Store) error
		waits bool
	}{
		"put":   {func(ctx context.Context, s *kv.Store) error { return errorOf(s.Put(ctx, key, nil)) }, true},
		"grant": {func(ctx context.Context, s *kv.Store) error { return errorOf(s.Grant(ctx, time.Minute)) }, false},
		"update": {func(ctx context.Context, s *kv.Store) error {
			return kv.Update(ctx, s, func(tx *kv.Tx) error {
				tx.Put(key, nil)
				return nil
			})
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := kvtest.New(t, 3)
				c.SetLeader(0)
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				require.NoError(t, tc.write(ctx, c.Store(1)))
				c.Cut(0, 1)
				c.Cut(0, 2)
				done := make(chan error, 1)
				go func() { done <- tc.write(ctx, c.Store(1)) }()
				time.Sleep(5 * time.Second)
				waited := len(done) == 0
				c.Heal()
				require.NoError(t, <-done)
				require.Equal(t, tc.waits, waited)
			})
		})
	}
}
