package coord_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

func TestAHolderNoticesThatItsKeyWasDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		c := kvtest.New(t, 1).Client()
		s, err := coord.NewSession(ctx, c, coord.SessionOptions{TTL: 3 * time.Second})
		require.NoError(t, err)
		defer s.Close(context.Background())
		m := coord.NewMutex(s, "job")
		require.ErrorIs(t, m.AwaitLoss(ctx), coord.ErrNotLocked)
		_, err = m.Lock(ctx)
		require.NoError(t, err)
		lost := make(chan error, 1)
		go func() { lost <- m.AwaitLoss(ctx) }()
		time.Sleep(10 * time.Second)
		require.Empty(t, lost)
		_, err = c.DeletePrefix(ctx, []byte("job/"))
		require.NoError(t, err)
		deleted := time.Now()
		require.ErrorContains(t, <-lost, "deleted")
		require.Less(t, time.Since(deleted), time.Second/2)
	})
}
