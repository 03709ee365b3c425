package coord_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

func TestAllCopiesItsOptions(t *testing.T) {
	onEveryStore(t, func(ctx context.Context, t *testing.T, store coord.Store) {
		put(ctx, t, store, "a", 0)
		put(ctx, t, store, "b", 0)
		prefix := b("a")
		all := coord.All(ctx, store, model.RangeOptions{Prefix: prefix})
		prefix[0] = 'b'
		var keys []string
		for item, err := range all {
			require.NoError(t, err)
			keys = append(keys, string(item.Key))
			item.Key[0] = 0
		}
		require.Equal(t, []string{"a"}, keys)
	})
}

func TestAllGoesOnWhenItsItemsAreChanged(t *testing.T) {
	onEveryStore(t, func(ctx context.Context, t *testing.T, store coord.Store) {
		put(ctx, t, store, "a", 0)
		put(ctx, t, store, "b", 0)
		keys := ""
		for item, err := range coord.All(ctx, store, model.RangeOptions{MaxBytes: 1}) {
			require.NoError(t, err)
			keys += string(item.Key)
			item.Key[0] = 'z'
		}
		require.Equal(t, "ab", keys)
	})
}

func TestHeldReturnsACopyOfTheKey(t *testing.T) {
	onEveryStore(t, func(ctx context.Context, t *testing.T, store coord.Store) {
		session := newSession(ctx, t, store)
		mutex := coord.NewMutex(session, "lock")
		require.True(t, tryLock(ctx, t, mutex))
		held, err := mutex.Held()
		require.NoError(t, err)
		clear(held.Key)
		require.NoError(t, mutex.Unlock(ctx))
		require.True(t, tryLock(ctx, t, mutex))
		require.NoError(t, mutex.Unlock(ctx))

		leads, err := coord.NewElection(session, "lock").Campaign(ctx, nil)
		require.NoError(t, err)
		clear(leads.Held().Key)
		require.NoError(t, leads.Proclaim(ctx, b("leads")))
	})
}

// A campaign with an unknown outcome is repeated in the background after the call has returned.
func TestACancelledCampaignDoesNotReadItsValueAgain(t *testing.T) {
	onEveryStore(t, func(ctx context.Context, t *testing.T, store coord.Store) {
		broken := &flawed{Store: store}
		election := coord.NewElection(newSession(ctx, t, broken), "lock")
		waiting, stop := context.WithCancel(ctx)
		returned, repeated := make(chan struct{}), make(chan string)
		second := func(_ context.Context, txn model.Txn) error {
			<-returned
			repeated <- string(txn.Success[0].Value)
			return errDown
		}
		first := func(context.Context, model.Txn) error {
			stop()
			broken.next.Store(&second)
			return fmt.Errorf("%w: %w", errUncertain, context.Canceled)
		}
		broken.next.Store(&first)
		value := b("first")
		_, err := election.Campaign(waiting, value)
		require.ErrorIs(t, err, errUncertain)
		copy(value, "later")
		close(returned)
		require.Equal(t, "first", <-repeated)
	})
}
