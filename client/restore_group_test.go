package client_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

var (
	loading  = &rpc.RestorePart{Step: "loading", Done: 1, Total: 2}
	restored = &rpc.RestorePart{Group: rpc.GroupInfo{ID: 7, Name: "kv"}}
)

func TestARestoreMayTakeHours(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const reports = 40
		request := model.GroupRestore{Name: "kv", From: "acme", Time: time.Unix(1e9, 1)}
		slowly := func(ctx context.Context, call *rpc.Call) (rpc.Message, error) {
			var args rpc.RestoreGroupArgs
			assert.NoError(t, call.Decode(&args))
			assert.Equal(t, request, model.GroupRestore(args))
			for range reports {
				assert.NoError(t, call.Send(ctx, loading))
				assert.NoError(t, clock.Sleep(ctx, 3*time.Minute))
			}
			return nil, call.Send(ctx, restored)
		}
		n := newPipeNode(t, "a", code(rpc.CodeUnavailable), slowly)
		c := newClient(t, func(o *client.Options) { o.RetryTimeout = time.Second }, n)
		seen := 0
		ctx := fault.WithProgress(t.Context(), func(p *fault.Progress) {
			assert.Equal(t, fault.Progress{Step: "loading", Done: 1, Total: 2}, *p)
			seen++
		})
		info, err := c.RestoreGroup(ctx, request)
		require.NoError(t, err)
		require.Equal(t, client.GroupInfo(restored.Group), info)
		require.Equal(t, reports, seen)

		n.do(func(_ context.Context, call *rpc.Call) (rpc.Message, error) {
			assert.Equal(t, info.ID, call.GroupID, "the client continues with the restored store")
			return &rpc.PutResult{}, nil
		})
		require.NoError(t, putOnce(t, c))
	})
}

func TestAnUnansweredRestoreIsNotRepeated(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*fakeNode) reply{
		"the connection breaks": func(n *fakeNode) reply { return n.cutting },
		"the context ends":      func(*fakeNode) reply { return hang },
		"the node is uncertain": func(*fakeNode) reply { return code(rpc.CodeUncertain) },
		"the group is missing":  func(*fakeNode) reply { return give(nil) },
		"the node falls silent": func(n *fakeNode) reply {
			n.has(hang)
			return hang
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newPipeNode(t, "a")
				n.do(sendParts(end(n), loading), sendParts(give(nil), restored))
				ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
				defer cancel()
				_, err := newClient(t, nil, n).RestoreGroup(ctx, model.GroupRestore{Name: "kv"})
				requireOnlyUncertain(t, err)
				require.Equal(t, 1, n.count())
				require.Equal(t, name == "the context ends", ctx.Err() != nil)
			})
		})
	}
}

func TestAnUnknownVerbIsUnsupported(t *testing.T) {
	t.Parallel()
	answer := rpc.Error{Code: rpc.CodeUnsupported, Field: "verb", Problem: "this node does not know verb(43); upgrade it"}
	c := newClient(t, nil, newNode(t, "a", fail(answer)))
	_, err := c.RestoreGroup(t.Context(), model.GroupRestore{Name: "acme"})
	require.ErrorIs(t, err, client.ErrUnsupported)
	require.ErrorContains(t, err, "upgrade it")
}

// Such a node would let the copy run its source's jobs.
func TestANodeOfThePreviousReleaseMakesNoCopyThatShouldBePaused(t *testing.T) {
	t.Parallel()
	previous := func(ctx context.Context, call *rpc.Call) (rpc.Message, error) {
		if call.Verb != rpc.VerbRestoreGroup {
			return nil, &rpc.Error{Code: rpc.CodeUnsupported, Field: "verb", Problem: "upgrade it"}
		}
		return nil, call.Send(ctx, restored)
	}
	for request, want := range map[model.GroupRestore]error{
		{Name: "kv", From: "acme"}:               client.ErrUnsupported,
		{Name: "kv", From: "acme@7"}:             client.ErrUnsupported,
		{Name: "kv", From: "acme", Resume: true}: nil,
		{Name: "kv", From: "kv"}:                 nil,
		{Name: "kv"}:                             nil,
	} {
		_, err := newClient(t, nil, newNode(t, "a", previous)).RestoreGroup(t.Context(), request)
		require.ErrorIs(t, err, want, "%+v", request)
	}
}
