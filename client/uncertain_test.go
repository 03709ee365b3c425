package client_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
)

// requireOnlyUncertain checks that an error is uncertain, and does not say the opposite as well.
func requireOnlyUncertain(t *testing.T, err error) {
	t.Helper()
	require.ErrorIs(t, err, client.ErrUncertain)
	require.NotErrorIs(t, err, client.ErrUnavailable)
	require.NotContains(t, err.Error(), "nothing was")
}

func TestNoLaterFailureHidesAnUncertainAttempt(t *testing.T) {
	t.Parallel()
	remove := []client.MemberChange{{Kind: client.RemoveMember, ID: "n3"}}
	for _, then := range []rpc.Error{
		{Code: rpc.CodeNotLeader, Message: "raft: not the leader, and no leader is known; nothing was done, try again"},
		{Code: rpc.CodeDiskFull, Message: "node: the disk is full; nothing was written, free some space and try again"},
		{Code: rpc.CodeUncertain, Message: "node: the outcome is unknown: raft: not the leader; nothing was done, ask n2"},
		{Code: rpc.CodeBadRequest, Field: "members", Problem: "raft: no voter is left; nothing was done, add one"},
		{Code: rpc.CodeDenied, Message: "the token has expired"},
		{Code: rpc.CodeConfigurationChanged},
	} {
		t.Run(fmt.Sprint(then.Code), func(t *testing.T) {
			t.Parallel()
			for _, closing := range []bool{false, true} {
				n := newNode(t, "a", code(rpc.CodeUncertain), fail(then)) // not shared: see abandoned
				c := newClient(t, nil, n)
				requireOnlyUncertain(t, abandoned(t, n, 3, func(call context.Context) error {
					if closing {
						context.AfterFunc(call, func() { c.Close() })
						call = ctx
					}
					return c.ChangeMembers(call, "kv", remove, &client.ConfigurationID{Index: 5, Term: 6})
				}))
			}
		})
	}
}

func TestTheRetryTimeoutDoesNotHideAnUncertainAttempt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := newPipeNode(t, "a", code(rpc.CodeUncertain), code(rpc.CodeBusy))
		c := newClient(t, func(o *client.Options) { o.RetryTimeout = time.Second }, n)
		err := c.Compact(ctx, 5)
		requireOnlyUncertain(t, err)
		require.ErrorIs(t, err, context.DeadlineExceeded)
	})
}
