package client_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestALeaderIsFollowedToItsNewAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		leader := newPipeNode(t, "b", done)
		follower := newPipeNode(t, "a")
		bystander := newPipeNode(t, "c")
		c := newClient(t, nil, leader, follower, bystander)
		_, err := c.Put(ctx, key, value)
		require.NoError(t, err)

		leader.stop()
		synctest.Wait()
		moved := newPipeNode(t, "b", done)
		follower.do(leads("b", moved.address))
		bystander.do(leads("b", moved.address))
		_, err = c.Put(ctx, key, value)
		require.NoError(t, err)
		require.Equal(t, 1, moved.count())
		require.Equal(t, 1, follower.count()+bystander.count(), "one hint is enough")
	})
}
