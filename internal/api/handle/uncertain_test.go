package handle

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

func TestAnUpdateMovesToTheNextStoreOnlyIfItHasWrittenNothing(t *testing.T) {
	for name, test := range map[string]struct {
		putErrs []error
		runs    int
		want    error
	}{
		"refused":   {[]error{model.ErrNoGroup}, 2, nil},
		"uncertain": {[]error{once.ErrUncertain, model.ErrNoGroup}, 1, once.ErrUncertain},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				registry := NewRegistry(&failingStore{putErrs: test.putErrs}, nil)
				defer registry.Close(t.Context())
				runs := 0
				err := registry.Handle("store", nil).OnPresentStore(func(db model.DB) error {
					runs++
					_, err := db.Range(t.Context(), model.RangeOptions{})
					require.NoError(t, err)
					_, err = db.Put(t.Context(), []byte("k"), nil)
					return err
				})
				require.ErrorIs(t, err, test.want)
				require.NotErrorIs(t, err, model.ErrNoGroup)
				require.Equal(t, test.runs, runs)
			})
		})
	}
}

// replacedStore is a Remotes whose first store is replaced just after a route has been bound to it.
type replacedStore struct {
	failingStore
	opened uint64
}

func (s *replacedStore) Open(_ string, id *atomic.Uint64) Store {
	s.opened++
	id.Store(s.opened)
	return s
}

func (s *replacedStore) Range(context.Context, model.RangeOptions) (model.RangeResult, error) {
	if s.opened == 1 {
		return model.RangeResult{}, model.ErrNoGroup
	}
	return model.RangeResult{}, nil
}

func TestANewHandleMovesOnFromAStoreThatItsRouteWasBoundToDuringTheCall(t *testing.T) {
	registry := NewRegistry(new(replacedStore), nil)
	defer registry.Close(t.Context())
	id, err := registry.Handle("store", nil).Bind(t.Context(), model.Local)
	require.NoError(t, err)
	require.EqualValues(t, 2, id)
}
