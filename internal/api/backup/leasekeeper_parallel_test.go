package backup

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

type willingStore struct{}

func (willingStore) GrantID(context.Context, model.LeaseID, time.Duration) error { return nil }

func (willingStore) KeepAliveAll(context.Context, ...model.LeaseID) ([]model.LeaseID, error) {
	return nil, nil
}

// This test avoids synctest, so that the race detector runs it on several threads.
func TestLeasesAreGrantedRenewedAndForgottenInParallel(t *testing.T) {
	keeper := NewLeaseKeeper(willingStore{})
	var callers sync.WaitGroup
	for id := range model.LeaseID(50) {
		callers.Go(func() {
			ttls := map[model.LeaseID]time.Duration{100 + id: time.Hour, 200 + id: time.Hour}
			assert.NoError(t, keeper.GrantAll(t.Context(), ttls))
			assert.NoError(t, keeper.RenewAll(t.Context()))
			keeper.Forget(100 + id)
		})
	}
	callers.Wait()
	require.Len(t, keeper.IDs(), 50)
}
