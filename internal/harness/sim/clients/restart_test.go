package clients

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"testing/synctest"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

func TestLocalReadOnANodeThatRestartedWithoutAMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 3)
		remote := c.Client()
		_, err := remote.Put(t.Context(), []byte("flag"), []byte("on"))
		require.NoError(t, err)
		time.Sleep(time.Second) // every node applies it
		getLocal := func() (model.GetResult, error) {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			return remote.GetWith(ctx, []byte("flag"), client.GetOptions{Level: client.Local})
		}
		c.Crash(1)
		c.Crash(2)
		c.Stop(0)

		c.Restart(0)
		got, err := getLocal()
		require.NoError(t, err, "after a clean stop")
		require.Equal(t, "on", string(got.Item.Value))

		c.Stop(0)
		c.Restart(1)
		_, err = getLocal()
		require.ErrorContains(t, err, "unavailable: node: this replica is not ready", "after a crash")

		c.Restart(2)
		got, err = getLocal()
		require.NoError(t, err, "with a majority")
		require.Equal(t, "on", string(got.Item.Value))
	})
}
