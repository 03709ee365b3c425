package coord_test

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

func TestASessionDoesNotWriteThroughTheSessionThatItWasOpenedOn(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		first, err := coord.NewSession(ctx, kvtest.New(t, 1).Store(0), coord.SessionOptions{})
		require.NoError(t, err)
		second, err := coord.NewSession(ctx, first, coord.SessionOptions{})
		require.NoError(t, err)
		defer second.Close(ctx)
		require.NoError(t, first.Close(ctx))
		_, err = second.Put(ctx, []byte("k"), nil)
		require.NoError(t, err)
	})
}
