package archiver

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/archive"
)

func TestAPanicInTheStorageIsTheErrorOfItsRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		type broken struct { // Each method panics.
			archive.Storage
			archive.Sizer
		}
		ctx, s := t.Context(), Throttled(broken{})
		for _, name := range []string{".", "latest", "data/file"} {
			require.ErrorContains(t, s.Put(ctx, name, nil), "panic: ")
			require.ErrorContains(t, s.Delete(ctx, name), "panic: ")
			_, err := s.Get(ctx, name)
			require.ErrorContains(t, err, "panic: ")
			_, err = s.List(ctx, name)
			require.ErrorContains(t, err, "panic: ")
			_, err = s.(archive.Sizer).Sizes(ctx, name)
			require.ErrorContains(t, err, "panic: ")
		}
	})
}
