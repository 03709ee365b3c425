package coord_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

var errRefused = &model.InvalidError{Field: "key", Problem: "the store refuses the write"}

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
		require.NoError(t, m.Unlock(ended))
		require.Empty(t, f.items("l/"))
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
		p.on("Write", refuse(errDown))
		require.NoError(t, m.Unlock(f.ctx))
		require.Len(t, f.items("l/"), 1)
		p.on("Write", pass)
		time.Sleep(ttl)
		require.Empty(t, f.items("l/"))
		require.NoError(t, s.Err())
	})
}

func TestRepeatingAFailedUnlockSparesTheNextHolderOfTheMutex(t *testing.T) {
	for name, failure := range map[string]interceptor{
		"canceled": nil, "down": refuse(errDown), "refused": refuse(errRefused),
	} {
		t.Run(name, func(t *testing.T) {
			withStore(t, func(t *testing.T, f *fixture) {
				s, p := f.session()
				m := coord.NewMutex(s, "l")
				start(f.ctx, m.Lock).succeeded(t)
				ctx, cancel := context.WithCancel(f.ctx)
				defer cancel()
				if failure == nil {
					cancel()
				} else {
					p.on("Write", failure)
				}
				err := m.Unlock(ctx)
				p.on("Write", pass)
				time.Sleep(ttl)

				_, locked, _ := m.TryLock(f.ctx) // as another goroutine would
				if err != nil {
					require.NoError(t, m.Unlock(f.ctx))
				}
				if !locked {
					start(f.ctx, m.Lock).succeeded(t)
				}
				require.Len(t, f.items("l/"), 1, "the next holder has lost its lock")
			})
		})
	}
}

func TestABackgroundReleaseSparesTheNextLockWithItsKey(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		s, p := f.session()
		m := coord.NewMutex(s, "l")
		start(f.ctx, m.Lock).succeeded(t)
		var deliver func()
		p.on("Write", refuse(errDown), keepInFlight(&deliver), pass)
		require.NoError(t, m.Unlock(f.ctx))
		start(f.ctx, m.Lock).succeeded(t)
		deliver()
		time.Sleep(ttl)
		require.Len(t, f.items("l/"), 1)
	})
}
