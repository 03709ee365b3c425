package coord_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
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

func TestAWaiterLearnsThatItsLeaseHasEnded(t *testing.T) {
	waits := map[string]func(context.Context, *coord.Session) error{
		"lock": func(ctx context.Context, s *coord.Session) error {
			_, err := coord.NewMutex(s, "job").Lock(ctx)
			return err
		},
		"election": func(ctx context.Context, s *coord.Session) error {
			_, err := coord.NewElection(s, "job").Campaign(ctx, nil)
			return err
		},
	}
	for name, wait := range waits {
		for _, moment := range []string{"before the wait", "before the release", "without a release"} {
			synctest.Test(t, func(t *testing.T) {
				ctx := t.Context()
				c := kvtest.New(t, 1)
				for _, db := range []model.DB{c.Store(c.Leader()), c.Client()} {
					holder, err := coord.NewSession(ctx, db, coord.SessionOptions{})
					require.NoError(t, err)
					require.NoError(t, wait(ctx, holder))
					waiter, err := coord.NewSession(ctx, db, coord.SessionOptions{})
					require.NoError(t, err)
					if moment == "before the wait" {
						require.NoError(t, db.Revoke(ctx, waiter.ID()))
					}
					failed := make(chan error, 1)
					go func() { failed <- wait(ctx, waiter) }()
					time.Sleep(time.Second)
					if moment != "before the wait" {
						require.NoError(t, db.Revoke(ctx, waiter.ID()))
					}
					if moment == "before the release" {
						require.NoError(t, holder.Close(ctx))
					}
					err = <-failed
					require.ErrorIs(t, err, model.ErrSessionEnded, "%s, %s", name, moment)
					require.ErrorContains(t, err, "has ended", "%s, %s", name, moment)
					require.NotContains(t, err.Error(), "invalid", "%s, %s", name, moment)
					require.NoError(t, errors.Join(holder.Close(ctx), waiter.Close(ctx)))
				}
			})
		}
	}
}
