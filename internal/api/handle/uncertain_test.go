package handle

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/once"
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
				require.Equal(t, test.runs, runs)
			})
		})
	}
}
