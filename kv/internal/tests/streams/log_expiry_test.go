package streams_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

func TestTheEntriesOfAQuietLogExpireAcrossRestarts(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, c := t.Context(), kvtest.New(t, 1)
		_, err := c.Host(0).CreateGroup(ctx, kv.NewGroup{Name: "logins", Log: true, KeepFor: time.Minute})
		require.NoError(t, err)
		old, err := c.Host(0).Log("logins").Append(ctx, []byte("old"))
		require.NoError(t, err)
		time.Sleep(55 * time.Second)
		c.Restart(0)
		logins, group := c.Host(0).Log("logins"), c.Host(0).Group("logins")
		time.Sleep(2 * time.Second)
		_, err = logins.Get(ctx, old.Index)
		require.NoError(t, err)
		time.Sleep(35 * time.Second)
		_, err = logins.Get(ctx, old.Index)
		require.ErrorIs(t, err, kv.ErrCompacted)

		end := group.Committed()
		time.Sleep(90 * time.Second)
		require.Equal(t, end, group.Committed(), "a trim causes no further trims")
		_, err = logins.Append(ctx, []byte("new"))
		require.NoError(t, err)
		time.Sleep(30 * time.Second)
		require.Equal(t, old.Index+1, group.First(), "a reader that has seen the old entry can continue")
	})
}
