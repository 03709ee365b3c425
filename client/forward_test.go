package client_test

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
)

// forwardsOr serves requests that ask to be forwarded, and answers the others with refusal.
func forwardsOr(refusal reply) reply {
	return func(ctx context.Context, call *rpc.Call) (rpc.Message, error) {
		if call.Forward {
			return done(ctx, call)
		}
		return refusal(ctx, call)
	}
}

func TestAWriteIsForwardedToALeaderWithoutAUsableAddress(t *testing.T) {
	t.Parallel()
	for _, address := range []string{"", "0.0.0.0:7411", ":7411"} {
		synctest.Test(t, func(t *testing.T) {
			follower := newPipeNode(t, "a", forwardsOr(leads("b", address)))
			_, err := newClient(t, nil, follower).Put(ctx, key, value)
			require.NoError(t, err, "leader at %q", address)
		})
	}
}

func TestAWriteIsForwardedIfAllNodesAdvertiseOneAddress(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		follower := newPipeNode(t, "a")
		follower.do(forwardsOr(leads("b", follower.address)))
		_, err := newClient(t, nil, follower).Put(ctx, key, value)
		require.NoError(t, err)
	})
}

func TestAnElectionDoesNotStartForwarding(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		follower := newPipeNode(t, "a", forwardsOr(leads("", "")))
		_, err := newClient(t, nil, follower).Put(ctx, key, value)
		require.ErrorIs(t, err, client.ErrUnavailable)
	})
}
