package coord_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/coord"
)

func TestReleasesCompleteAfterTheirContextHasEnded(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		ended, cancel := context.WithCancel(f.ctx)
		cancel()
		s, _ := f.session()
		leadership, err := coord.NewElection(s, "l").Campaign(f.ctx, nil)
		require.NoError(t, err)
		require.ErrorIs(t, leadership.Resign(ended), context.Canceled)

		m := coord.NewMutex(s, "l")
		start(f.ctx, m.Lock).succeeded(t)
		require.ErrorIs(t, m.Unlock(ended), context.Canceled)
		start(f.ctx, m.Lock).succeeded(t)

		require.NoError(t, s.Close(ended))
		require.Empty(t, f.items("l/"))
	})
}

func TestAnUnlockCompletesAfterTheStoreHasFailed(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		s, p := f.session()
		m := coord.NewMutex(s, "l")
		start(f.ctx, m.Lock).succeeded(t)
		p.on("Write", refuse(errDown), refuse(errDown), pass)
		require.ErrorIs(t, m.Unlock(f.ctx), errDown)
		time.Sleep(ttl)
		require.Empty(t, f.items("l/"))
		require.NoError(t, s.Err())
	})
}

func TestABackgroundReleaseSparesTheNextLockWithItsKey(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		s, p := f.session()
		m := coord.NewMutex(s, "l")
		start(f.ctx, m.Lock).succeeded(t)
		p.on("Write", refuse(errDown), pass)
		require.ErrorIs(t, m.Unlock(f.ctx), errDown)
		require.NoError(t, m.Unlock(f.ctx))
		start(f.ctx, m.Lock).succeeded(t)
		time.Sleep(ttl)
		require.Len(t, f.items("l/"), 1)
	})
}
