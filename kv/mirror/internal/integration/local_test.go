package integration_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/mirror"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

func TestOnlyALocalMirrorLoadsWithoutAQuorum(t *testing.T) {
	withCluster(t, 3, func(t *testing.T, f *fixture) {
		f.SetLeader(0)
		_, err := f.Store(0).Put(f.ctx, []byte("m/a"), []byte("old"))
		require.NoError(t, err)
		_, err = f.Store(2).Get(f.ctx, []byte("m/a"))
		require.NoError(t, err)
		f.Isolate(2)
		_, err = f.Store(0).Put(f.ctx, []byte("m/a"), []byte("new"))
		require.NoError(t, err)

		strict := mirror.New(f.ctx, f.Store(2), options)
		defer strict.Close()
		local := mirror.New(f.ctx, f.Store(2), mirror.Options{Prefix: options.Prefix, Local: true})
		defer local.Close()
		before, err := local.Snapshot(f.ctx)
		require.NoError(t, err)
		require.ErrorContains(t, local.Stale(), "not confirmed by a quorum")

		time.Sleep(time.Second)
		empty := strict.Peek()
		require.Zero(t, empty.Len())
		_, err = empty.Get("m/a")
		require.ErrorIs(t, err, model.ErrNotFound)
		for entry := range empty.All() {
			t.Errorf("found %s before the load", entry.Key)
		}

		f.Heal()
		time.Sleep(10 * time.Second)
		require.NoError(t, local.Stale())
		require.Len(t, strict.Peek().ChangesSince(empty), 1)
		local.Close()
		changes := local.Peek().ChangesSince(before)
		require.Len(t, changes, 1)
		require.Equal(t, "old", string(changes[0].Old.Value))
		require.Equal(t, "new", string(changes[0].New.Value))
	})
}
