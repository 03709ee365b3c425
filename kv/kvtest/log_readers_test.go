package kvtest_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

func TestOneConnectionServesManyFollowers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		remote := kvtest.New(t, 1).Client()
		_, err := remote.CreateGroup(ctx, kv.NewGroup{Name: "events", Log: true})
		require.NoError(t, err)
		at, err := remote.Log("events").Append(ctx, []byte("created"))
		require.NoError(t, err)
		for i := range 300 {
			follower := remote.Log("events").Follow(kv.FollowOptions{})
			defer follower.Close()
			record, err := follower.Next(ctx)
			require.NoError(t, err, "follower %d", i)
			require.Equal(t, at.Index, record.Index)
		}
	})
}

func TestAReaderDoesNotResumeInAnotherLogOfTheSameName(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
			defer cancel()
			remote := kvtest.New(t, nodes).Client()
			resume := func(after kv.Appended) (kv.Record, error) {
				follower := remote.Log("events").Follow(kv.FollowOptions{From: after.Index + 1, Term: after.Term})
				defer follower.Close()
				return follower.Next(ctx)
			}
			var dropped []kv.Appended
			for range 3 {
				_, err := remote.CreateGroup(ctx, kv.NewGroup{Name: "events", Log: true})
				require.NoError(t, err)
				places, err := remote.Log("events").AppendBatch(ctx, [][]byte{{1}, {2}}, kv.AppendOptions{})
				require.NoError(t, err)
				record, err := resume(places[0])
				require.NoError(t, err)
				require.Equal(t, []byte{2}, record.Body)
				for _, at := range dropped {
					_, err = resume(at)
					require.ErrorIs(t, err, kv.ErrRestored)
				}
				dropped = append(dropped, places...)
				require.NoError(t, remote.DropGroup(ctx, "events"))
			}
		})
	}
}
