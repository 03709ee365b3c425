package hosts_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

func TestTheDropOfALostGroupNamesTheNodesToRemove(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 3)
		_, err := c.Host(0).CreateGroup(t.Context(), kv.NewGroup{Name: "acme", Nodes: []string{string(c.ID(2))}})
		require.NoError(t, err)
		c.Crash(2)
		wayOut := `start ["` + string(c.ID(2)) + `"] or, if they are lost, remove them now with "ledgerkv member remove"`

		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		err = c.Host(0).DropGroup(ctx, "acme")
		require.ErrorIs(t, err, kv.ErrUncertain)
		require.ErrorContains(t, err, wayOut)
		ctx, cancel = context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		_, err = c.Host(0).CreateGroup(ctx, kv.NewGroup{Name: "acme", Replicas: 1})
		require.ErrorContains(t, err, `the nodes ["n3"] may still serve`)
		require.ErrorContains(t, err, `if they are lost, remove them now with "ledgerkv member remove"`)
	})
}
