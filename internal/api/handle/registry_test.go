package handle

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// fakeRemotes has the names of the stores that exist, and of those that it remembers.
type fakeRemotes struct{ stores, remembered sync.Map }

func (f *fakeRemotes) Forget(name string, _ uint64) { f.remembered.Delete(name) }

func (*fakeRemotes) KnownID(string) uint64 { return 0 }

func (f *fakeRemotes) Open(name string, id *atomic.Uint64) Store {
	f.remembered.Store(name, true)
	return fakeStore{remotes: f, name: name, id: id}
}

type fakeStore struct {
	Store
	remotes *fakeRemotes
	name    string
	id      *atomic.Uint64
}

func (s fakeStore) Range(context.Context, model.RangeOptions) (model.RangeResult, error) {
	if _, exists := s.remotes.stores.Load(s.name); !exists {
		return model.RangeResult{}, model.ErrNoGroup
	}
	s.id.Store(1)
	return model.RangeResult{}, nil
}

func sizeOf(m *sync.Map) (n int) {
	for range m.Range {
		n++
	}
	return n
}

func TestOnlyStoresThatExistKeepMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var remotes fakeRemotes
		registry := NewRegistry(&remotes, nil)
		defer registry.Close(t.Context())
		use := func(name string) error {
			_, err := registry.Handle(name, nil).Range(t.Context(), model.RangeOptions{})
			synctest.Wait()
			return err
		}
		require.ErrorIs(t, use("unknown"), model.ErrNoGroup)
		require.Zero(t, sizeOf(&registry.routes)+sizeOf(&remotes.remembered))

		remotes.stores.Store("kept", true)
		require.NoError(t, use("kept"))
		address := txscope.AddressOf(registry.Handle("kept", nil))
		for i := range 10 * firstSweep {
			name := fmt.Sprint(i)
			remotes.stores.Store(name, true)
			require.NoError(t, use(name))
			remotes.stores.Delete(name)
		}
		require.Less(t, max(sizeOf(&registry.routes), sizeOf(&remotes.remembered)), firstSweep)
		type hidden = model.DB
		require.Same(t, address, txscope.AddressOf(struct{ hidden }{registry.Handle("kept", nil)}))
	})
}

func TestALocalReadSeesTheWritesOfTheOtherPath(t *testing.T) {
	var r route
	levelOn := func(on path) model.ReadLevel {
		level, err := atLevel(&r, on, model.Local, func(l model.ReadLevel) (model.ReadLevel, error) { return l, nil })
		require.NoError(t, err)
		return level
	}
	r.noteWrite(remote, 7)
	r.noteWrite(remote, 6)
	require.Equal(t, model.Local, levelOn(remote))
	require.Equal(t, model.AtLeastRevision(7), levelOn(local))
	require.Equal(t, model.Local, levelOn(local))
	r.noteWrite(local, 8)
	for range 2 {
		require.Equal(t, model.AtLeastRevision(8), levelOn(remote))
	}
}

func TestARemoteWriteSlowsOnlyLocalGets(t *testing.T) {
	var r route
	r.replica.Store(&Replica{})
	r.noteWrite(remote, 7)
	require.Nil(t, r.shortcut(model.Local))
	require.NotNil(t, r.shortcut(model.Linearizable))
}

func TestADeadHandleLeavesTheNextStoreAlone(t *testing.T) {
	var remotes fakeRemotes
	registry := NewRegistry(&remotes, nil)
	defer registry.Close(t.Context())
	use := func(h *Handle) error {
		_, err := h.Range(t.Context(), model.RangeOptions{})
		return err
	}
	old := registry.Handle("store", nil)
	remotes.stores.Store("store", true)
	require.NoError(t, use(old))
	remotes.stores.Clear()
	require.ErrorIs(t, use(old), model.ErrNoGroup)
	remotes.stores.Store("store", true)
	require.NoError(t, use(registry.Handle("store", nil)))
	require.ErrorIs(t, use(old), model.ErrNoGroup)
	require.Equal(t, 1, sizeOf(&remotes.remembered))
}
