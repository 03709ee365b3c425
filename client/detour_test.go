package client_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// damaged is a node on which what is read is damaged. Its status names the client ports of others.
func damaged(others ...string) reply {
	return func(_ context.Context, call *rpc.Call) (rpc.Message, error) {
		if call.Verb == rpc.VerbStatus {
			var members []model.Member
			for _, address := range others {
				members = append(members, model.Member{Client: address})
			}
			return &rpc.NodeStatus{Groups: []model.GroupStatus{{Members: members}}}, nil
		}
		return nil, &rpc.Error{Code: rpc.CodeCorrupt, Message: "scripted damage"}
	}
}

func TestAReadGoesAroundDamage(t *testing.T) {
	t.Parallel()
	b := newNode(t, "b", give(&rpc.Record{Index: 7}))
	a := newNode(t, "a", damaged(b.address))
	c := newClient(t, nil, a) // It learns of b when it needs it.
	for range 2 {
		r, err := c.Log("log").Get(ctx, 7)
		require.NoError(t, err)
		require.Equal(t, model.Index(7), r.Index)
	}
}

func TestDamageEverywhereIsReportedOnce(t *testing.T) {
	t.Parallel()
	b := newNode(t, "b", damaged())
	a := newNode(t, "a", damaged(b.address))
	third := newNode(t, "c", leads("a", a.address)) // does not have the entry, and knows the leader
	_, err := newClient(t, nil, a, b, third).Log("log").Get(ctx, 7)
	require.ErrorIs(t, err, client.ErrCorrupt)
	require.Equal(t, 1, strings.Count(err.Error(), "scripted damage"), "%v", err)
	require.Equal(t, 1, strings.Count(err.Error(), "damaged on the disk"), "%v", err)
}

func TestDamageIsReportedWithWhatElseWentWrong(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := newPipeNode(t, "a", damaged())
		busy := newPipeNode(t, "b", code(rpc.CodeBusy))
		c := newClient(t, func(o *client.Options) { o.RetryTimeout = 2 * time.Second }, a, busy)
		_, err := c.Log("log").Get(ctx, 7)
		require.ErrorIs(t, err, client.ErrCorrupt)
		require.ErrorIs(t, err, client.ErrUnavailable)
		require.Equal(t, 1, strings.Count(err.Error(), "scripted damage"), "%v", err)
	})
}

func TestAFollowerGoesAroundDamage(t *testing.T) {
	t.Parallel()
	a, b := newNode(t, "a"), newNode(t, "b")
	// Each has damage where the other has none, and is asked for its status then.
	a.do(logUpTo(4, damaged(b.address)), damaged(), logUpTo(12, damaged()), damaged(), logUpTo(15, hang))
	b.do(logUpTo(8, damaged()), damaged(a.address), logUpTo(14, hang))
	f := newClient(t, nil, a, b).Log("log").Follow(client.FollowOptions{AllKinds: true})
	defer f.Close()
	for i := model.Index(1); i <= 14; i++ {
		r, err := f.Next(ctx)
		require.NoError(t, err)
		require.Equal(t, i, r.Index)
	}
}

func TestAFollowerEndsWhereAllIsDamaged(t *testing.T) {
	t.Parallel()
	b := newNode(t, "b", damaged())
	a := newNode(t, "a", logUpTo(3, damaged()), damaged(b.address))
	f := newClient(t, nil, a).Log("log").Follow(client.FollowOptions{AllKinds: true})
	defer f.Close()
	for range 3 {
		_, err := f.Next(ctx)
		require.NoError(t, err)
	}
	for range 2 {
		_, err := f.Next(ctx)
		require.ErrorIs(t, err, client.ErrCorrupt)
	}
}

// TestAClientFindsThoseWhoReplacedAll: the nodes that it was given are replaced one after the other
// while it is in use.
func TestAClientFindsThoseWhoReplacedAll(t *testing.T) {
	t.Parallel()
	for given := 1; given <= 2; given++ {
		a, b, d := newNode(t, "a", done), newNode(t, "b", done), newNode(t, "d", done)
		c := newClient(t, nil, []*fakeNode{a, b}[:given]...)
		_, err := c.Put(ctx, key, value)
		require.NoError(t, err)
		replaced := give(&rpc.MembersResult{Members: []model.Member{{ID: "d", Client: d.address}}})
		a.has(replaced)
		b.has(replaced)
		a.do(leads("", "")) // as a leader answers that was removed
		b.do(leads("", ""))
		_, err = c.Put(ctx, key, value)
		require.NoError(t, err)
		require.Equal(t, 1, d.count())

		a.stop()
		b.stop()
		_, err = c.Put(ctx, key, value)
		require.NoError(t, err)
	}
}

// TestLearnedAddressesLeadToTheSameCluster: an address that a node names may lead elsewhere from
// here.
func TestLearnedAddressesLeadToTheSameCluster(t *testing.T) {
	t.Parallel()
	a, stranger := newNode(t, "a", done), newNode(t, "x", done)
	stranger.stop()
	stranger.cluster = "another"
	stranger.start(stranger.address)
	a.has(give(&rpc.MembersResult{Members: []model.Member{{ID: "b", Client: stranger.address}}}))
	c := newClient(t, nil, a)
	_, err := c.Put(ctx, key, value)
	require.NoError(t, err)
	require.Eventually(t, func() bool { return client.Known(c) == 2 }, time.Minute, time.Millisecond)
	a.do(code(rpc.CodeUnavailable), done)
	_, err = c.Put(ctx, key, value)
	require.NoError(t, err)
	require.Zero(t, stranger.count())
}
