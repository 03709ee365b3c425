package hosts_test

import (
	"context"
	"runtime"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

func TestAHostSurvivesAPanicInAFunctionThatItRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host := kvtest.New(t, 1).Host(0)
		host.Go("broken", func(context.Context) error { panic("broken") })
		ctx, cancel := context.WithCancel(t.Context())
		calls := 0
		err := host.EachStore(ctx, func(context.Context, string, kv.DB) error {
			calls++
			switch calls {
			case 1:
				panic("broken")
			case 2:
				runtime.Goexit()
			}
			cancel()
			return nil
		})
		require.ErrorIs(t, err, context.Canceled)
		require.Equal(t, 3, calls)
	})
}
