package streams_test

import (
	"context"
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
		for _, first := range []bool{true, false} {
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

func TestLongPollsEndOnACutOffReplicaButFollowContinues(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 3)
		c.SetLeader(0)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		s := c.Store(1)
		_, err := s.Stream("s").Append(ctx, nil)
		require.NoError(t, err)
		c.Isolate(1)

		began := time.Now()
		cursors := []kv.StreamCursor{{Stream: "s", Offset: 1}}
		_, err = s.WaitStreams(ctx, kv.StreamWaitOptions{Cursors: cursors, Wait: time.Second})
		require.ErrorIs(t, err, kv.ErrBehind)
		require.Less(t, time.Since(began), 5*time.Second)
		t.Log("the first poll took", time.Since(began))

		began = time.Now()
		_, err = s.ReadStream(ctx, "s", kv.StreamReadOptions{Offset: 1, Wait: time.Second})
		require.ErrorIs(t, err, kv.ErrBehind)
		require.Equal(t, time.Second, time.Since(began))

		defer time.AfterFunc(5*time.Second, c.Heal).Stop()
		for _, err := range s.Stream("s").FollowWith(ctx, kv.StreamReadOptions{Wait: time.Second}) {
			require.NoError(t, err)
			break
		}
	})
}
