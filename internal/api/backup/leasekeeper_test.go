package backup

import (
	"context"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// hidingStore has a lease that renewals don't find, until it has refused a number of grants.
type hidingStore struct{ refusals int }

func (s *hidingStore) GrantID(context.Context, model.LeaseID, time.Duration) error {
	if s.refusals--; s.refusals >= 0 {
		return model.ErrLeaseExists
	}
	return nil
}

func (s *hidingStore) KeepAliveAll(_ context.Context, ids ...model.LeaseID) ([]model.LeaseID, error) {
	return ids, nil
}

func TestGrantReplacesAnExpiredLeaseButNotAnotherUsers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		expired := NewLeaseKeeper(&hidingStore{refusals: 1})
		require.NoError(t, expired.Grant(ctx, 7, time.Hour))
		require.True(t, expired.Has(7))

		hidden := NewLeaseKeeper(&hidingStore{refusals: math.MaxInt})
		require.ErrorIs(t, hidden.Grant(ctx, 7, time.Hour), model.ErrLeaseExists)
		require.False(t, hidden.Has(7))
	})
}
