package kv_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

func TestSetRetentionOutwaitsTheLossOfItsLeader(t *testing.T) {
	t.Parallel()
	for name, caller := range map[string]int{"leader": 0, "follower": 1} {
		for _, first := range []bool{true, false} { // The first one also raises the entry format.
			synctest.Test(t, func(t *testing.T) {
				c := kvtest.New(t, 3)
				c.SetLeader(0)
				_, err := c.Store(caller).Put(t.Context(), []byte("k"), nil)
				require.NoError(t, err)
				s := c.Store(caller).Stream("s")
				if !first {
					require.NoError(t, s.SetRetention(t.Context(), kv.Retention{RemoveConsumed: true}))
				}
				c.Cut(0, 1)
				c.Cut(0, 2)
				defer time.AfterFunc(20*time.Second, c.Heal).Stop()
				want := kv.Retention{RemoveConsumed: true, KeepFor: time.Hour}
				require.NoError(t, s.SetRetention(t.Context(), want), "%s, first: %v", name, first)
				info, err := s.Info(t.Context())
				require.NoError(t, err)
				require.Equal(t, want, info.Retention)
			})
		}
	}
}
