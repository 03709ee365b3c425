package client_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// after returns a reply that is sent when ready is closed.
func after(ready <-chan struct{}, then reply) reply {
	return func(ctx context.Context, call *rpc.Call) (rpc.Message, error) {
		select {
		case <-ready:
			return then(ctx, call)
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// telling returns a reply that also closes a channel when it is first used.
func telling(then reply) (reply, <-chan struct{}) {
	came := make(chan struct{})
	var first sync.Once
	return func(ctx context.Context, call *rpc.Call) (rpc.Message, error) {
		first.Do(func() { close(came) })
		return then(ctx, call)
	}, came
}

// The client waits for a slow write, for example on a slow disk, as long as the node shows that it
// is alive. No other node knows the outcome.
func TestAWriteMayTakeLong(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := newPipeNode(t, "a")
		const questions = 4 // fewer come within an AttemptTimeout
		var asked atomic.Int32
		late := make(chan struct{})
		n.has(func(context.Context, *rpc.Call) (rpc.Message, error) {
			if asked.Add(1) == questions {
				close(late)
			}
			return &rpc.MembersResult{}, nil
		})
		n.do(after(late, give(&rpc.PutResult{Revision: 7})))
		revision, err := newClient(t, func(o *client.Options) { o.AttemptTimeout = 2 * time.Second }, n).Put(ctx, key, value)
		require.NoError(t, err)
		require.Equal(t, model.Revision(7), revision)
		require.Equal(t, 1, n.count(), "it was sent once")
	})
}

// Hashing a large store takes longer than AttemptTimeout, and no other node can do it instead.
func TestAHashMayTakeLong(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		slow := func(ctx context.Context, _ *rpc.Call) (rpc.Message, error) {
			select {
			case <-time.After(time.Minute):
				return &rpc.HashResult{Revision: 7}, nil
			case <-ctx.Done():
				return nil, ctx.Err()
			}
		}
		n := newPipeNode(t, "a", slow, slow, slow)
		long, cancel := context.WithTimeout(ctx, time.Hour)
		defer cancel()
		hash, err := newClient(t, func(*client.Options) {}, n).HashAt(long, n.address, model.Latest)
		require.NoError(t, err, "the context's deadline applies")
		require.Equal(t, model.Revision(7), hash.Revision)

		for limit, want := range map[time.Duration]error{2 * time.Minute: nil, 20 * time.Second: client.ErrUnavailable} {
			c := newClient(t, func(o *client.Options) { o.RetryTimeout = limit }, n)
			_, err := c.HashAt(long, n.address, model.Latest)
			require.ErrorIs(t, err, want, "RetryTimeout %v", limit)
		}
	})
}

// A slow read continues while the client tries other nodes, which can't serve it in this test.
func TestAReadMayTakeLong(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for _, test := range []struct {
			answer reply
			is     error
		}{
			{give(&rpc.GetResult{Found: true, GetResult: model.GetResult{Item: model.Item{Key: key, Value: value, ModRevision: 3}}}), nil},
			{fail(rpc.Error{Code: rpc.CodeNotFound, Field: "group"}), client.ErrNoGroup},
		} {
			busy, asked := telling(code(rpc.CodeUnavailable))
			a, b := newPipeNode(t, "a", after(asked, test.answer), code(rpc.CodeUnavailable)), newPipeNode(t, "b", busy)
			item, err := newClient(t, func(o *client.Options) { o.AttemptTimeout = time.Second }, a, b).Get(ctx, key)
			require.ErrorIs(t, err, test.is)
			if err == nil {
				require.Equal(t, model.Item{Key: key, Value: value, ModRevision: 3}, item)
			}
		}
	})
}

// A node that lives may wait for something that it never gets. A read is served by another one
// then.
func TestAReadIsServedByWhoCan(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a, b := newPipeNode(t, "a", hang),
			newPipeNode(t, "b", give(&rpc.GetResult{Found: true, GetResult: model.GetResult{Item: model.Item{Key: key, Value: value}}}))
		item, err := newClient(t, func(o *client.Options) { o.AttemptTimeout = 50 * time.Millisecond }, a, b).Get(ctx, key)
		require.NoError(t, err)
		require.Equal(t, value, item.Value)
	})
}

// Options.RetryTimeout bounds a call where it is set, however much its node lives.
func TestALongCallEndsInTime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := newPipeNode(t, "a", hang)
		c := newClient(t, func(o *client.Options) { o.RetryTimeout = 2 * time.Second }, n)
		_, err := c.Put(ctx, key, value)
		require.ErrorIs(t, err, client.ErrUncertain)
	})
}

// A node that answers lives, though it knows no leader yet: it is asked for as long as the caller
// has said, if that was said.
func TestALeaderIsAwaitedAsLongAsTheContextLets(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const attempts, leastPause = 200, 10 * time.Millisecond
		script := make([]reply, attempts, attempts+1)
		for i := range script {
			script[i] = leads("", "")
		}
		n := newPipeNode(t, "a", append(script, give(&rpc.PutResult{Revision: 7}))...)
		c := newClient(t, func(o *client.Options) { o.MinPause, o.MaxPause = 2*leastPause, 2*leastPause }, n)
		client.SetRetryDefault(c, attempts*leastPause*3/4)
		long, cancel := context.WithTimeout(ctx, time.Hour)
		defer cancel()
		_, err := c.Put(long, key, value)
		require.NoError(t, err)
	})
}

// If no node serves a read, it reports the damage that it found before a node was slow.
func TestASlowReadRemembersDamage(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for _, met := range []rpc.Code{rpc.CodeCorrupt, rpc.CodeCompacted} {
			a := newPipeNode(t, "a", code(met))
			besides, asked := telling(leads("a", a.address))
			b := newPipeNode(t, "b", after(asked, code(rpc.CodeUnavailable)), besides)
			c := newClient(t, func(o *client.Options) { o.AttemptTimeout, o.RetryTimeout = 200*time.Millisecond, time.Second }, a, b)
			_, err := c.Log("log").Get(ctx, 7)
			if met == rpc.CodeCorrupt {
				require.ErrorIs(t, err, client.ErrCorrupt)
			} else {
				require.ErrorAs(t, err, new(*client.CompactedError))
			}
		}
	})
}
