package client_test

import (
	"context"
	"fmt"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// seen decodes a request into args and answers it.
func seen(args, result rpc.Message, groups *[]string) reply {
	return func(_ context.Context, call *rpc.Call) (rpc.Message, error) {
		*groups = append(*groups, call.Group)
		return result, call.Decode(args)
	}
}

// exchange runs a call against a node and returns the group that was asked.
func exchange(t *testing.T, args, result rpc.Message, f func(c *client.Client)) string {
	t.Helper()
	var groups []string
	n := newNode(t, "a", seen(args, result, &groups))
	c := newClient(t, nil, n)
	f(c)
	n.stop()
	require.Len(t, groups, 1)
	return groups[0]
}

func TestPutTravels(t *testing.T) {
	t.Parallel()
	var args rpc.PutArgs
	group := exchange(t, &args, &rpc.PutResult{Revision: 9}, func(c *client.Client) {
		revision, err := c.Put(ctx, key, value)
		require.NoError(t, err)
		require.Equal(t, model.Revision(9), revision)
	})
	require.Equal(t, rpc.PutArgs{Key: key, Value: value}, args)
	require.Equal(t, "kv", group)
}

func TestGetTravels(t *testing.T) {
	t.Parallel()
	var args rpc.GetArgs
	item := model.Item{Key: key, Value: value, CreateRevision: 1, ModRevision: 2, Version: 3, Lease: 4}
	exchange(t, &args, &rpc.GetResult{Found: true, GetResult: model.GetResult{Item: item, Revision: 5, Applied: 6}}, func(c *client.Client) {
		got, err := c.GetWith(ctx, key, client.GetOptions{Level: client.Local, Revision: 5})
		require.NoError(t, err)
		require.Equal(t, model.GetResult{Revision: 5, Applied: 6,
			Item: model.Item{Key: key, Value: value, CreateRevision: 1, ModRevision: 2, Version: 3, Lease: 4}}, got)
	})
	require.Equal(t, rpc.GetArgs{Key: key, GetOptions: model.GetOptions{Revision: 5, Level: model.Local}}, args)
	exchange(t, &args, &rpc.GetResult{GetResult: model.GetResult{Revision: 9}}, func(c *client.Client) {
		_, err := c.GetWith(ctx, key, client.GetOptions{Level: client.AtLeastRevision(9)})
		require.ErrorIs(t, err, client.ErrNotFound)
	})
	require.Equal(t, rpc.GetArgs{Key: key, GetOptions: model.GetOptions{Level: model.AtLeastRevision(9)}}, args)
	exchange(t, &args, &rpc.GetResult{GetResult: model.GetResult{Revision: 5, Applied: 6}}, func(c *client.Client) {
		got, err := c.GetWith(ctx, key, client.GetOptions{})
		require.ErrorIs(t, err, client.ErrNotFound)
		require.Equal(t, model.GetResult{Revision: 5, Applied: 6}, got)
	})
}

func TestDeleteTravels(t *testing.T) {
	t.Parallel()
	result := &rpc.DeleteResult{Revision: 5, Deleted: 2}
	want := model.DeleteResult{Revision: 5, Deleted: 2}
	for _, test := range []struct {
		call func(c *client.Client) (model.DeleteResult, error)
		args rpc.DeleteArgs
	}{
		{func(c *client.Client) (model.DeleteResult, error) { return c.Delete(ctx, key) }, rpc.DeleteArgs{Key: key}},
		{func(c *client.Client) (model.DeleteResult, error) { return c.DeleteRange(ctx, key, value) },
			rpc.DeleteArgs{Range: &model.RangeOptions{From: key, To: value}}},
		{func(c *client.Client) (model.DeleteResult, error) { return c.DeletePrefix(ctx, key) },
			rpc.DeleteArgs{Range: &model.RangeOptions{Prefix: key}}},
	} {
		var args rpc.DeleteArgs
		exchange(t, &args, result, func(c *client.Client) {
			got, err := test.call(c)
			require.NoError(t, err)
			require.Equal(t, want, got)
		})
		require.Equal(t, test.args, args)
	}
}

func TestRangeTravels(t *testing.T) {
	t.Parallel()
	var args rpc.RangeArgs
	opts := client.RangeOptions{From: key, To: value, Limit: 1, MaxBytes: 2,
		Reverse: true, KeysOnly: true, CountOnly: true, Revision: 3,
		Level: client.Local}
	result := model.RangeResult{
		Items: []model.Item{{Key: key, ModRevision: 1}, {Key: value, ModRevision: 2}}, Count: 2,
		More: true, Revision: 3, Applied: 4,
	}
	exchange(t, &args, (*rpc.RangeResult)(&result), func(c *client.Client) {
		got, err := c.Range(ctx, opts)
		require.NoError(t, err)
		require.Equal(t, result, got)
	})
	require.Equal(t, rpc.RangeArgs{RangeOptions: opts}, args)
}

func TestTxnTravels(t *testing.T) {
	t.Parallel()
	txn := client.If(client.ModRevision(key).Equals(7), model.Value(key).NotEquals(value),
		model.KeyLease(key).Equals(3).ForRange(value)).
		Then(client.Put(key, value), model.DeletePrefix([]byte("p"))).
		Else(client.Get(key), client.Range(client.RangeOptions{Prefix: key, Limit: 3}),
			model.Nested(client.Do(client.Delete(key))))
	var args rpc.TxnArgs
	result := model.TxnResult{Revision: 8, Succeeded: true, Results: []model.OpResult{
		{Kind: model.OpPut},
		{Kind: model.OpGet, Found: true, Item: model.Item{Key: key, ModRevision: 1}},
		{Kind: model.OpRange, Range: &model.RangeResult{Items: []model.Item{{Key: key}}, Count: 1}},
		{Kind: model.OpTxn, Txn: &model.TxnResult{Results: []model.OpResult{{Kind: model.OpDelete, Deleted: 2}}}},
	}}
	exchange(t, &args, (*rpc.TxnResult)(&result), func(c *client.Client) {
		got, err := c.Txn(ctx, txn)
		require.NoError(t, err)
		require.Equal(t, result, got)
	})
	require.Equal(t, rpc.TxnArgs{Txn: txn}, args)
}

func TestAPutThatKeepsIsNotSentAsAPlainOne(t *testing.T) {
	t.Parallel()
	c, err := client.Open(client.Options{Endpoints: []string{newNode(t, "a").address}})
	require.NoError(t, err)
	defer c.Close()
	for _, put := range []model.Op{
		{Kind: model.OpPut, Key: key, KeepValue: true}, {Kind: model.OpPut, Key: key, KeepLease: true},
	} {
		_, err = c.Txn(ctx, client.Do().Else(model.Nested(client.Do(put))))
		require.ErrorIs(t, err, model.ErrUnsupported)
	}
}

func TestSwapTravels(t *testing.T) {
	t.Parallel()
	var args rpc.SwapArgs
	exchange(t, &args, &rpc.SwapResult{Swapped: true, Revision: 9}, func(c *client.Client) {
		got, err := c.CompareAndSwap(ctx, key, 4, value)
		require.NoError(t, err)
		require.Equal(t, model.SwapResult{Swapped: true, Revision: 9}, got)
	})
	require.Equal(t, rpc.SwapArgs{Key: key, Expected: 4, Value: value}, args)
	exchange(t, &args, &rpc.SwapResult{Revision: 9, Found: true, Current: model.Item{Key: key, ModRevision: 5}}, func(c *client.Client) {
		got, err := c.CompareAndSwap(ctx, key, 4, value)
		require.NoError(t, err, "that a comparison failed is no error")
		require.Equal(t, model.SwapResult{Revision: 9, Found: true, Current: model.Item{Key: key, ModRevision: 5}}, got)
	})
}

func TestCompactAndHashTravel(t *testing.T) {
	t.Parallel()
	var compact rpc.CompactArgs
	exchange(t, &compact, &rpc.Empty{}, func(c *client.Client) { require.NoError(t, c.Compact(ctx, 6)) })
	require.Equal(t, rpc.CompactArgs{Revision: 6}, compact)

	n := newNode(t, "a", give(&rpc.HashResult{Hash: []byte{1}, Revision: 2, Applied: 3}), leads("b", ""))
	c := newClient(t, nil, n)
	got, err := c.HashAt(ctx, n.address, 2)
	require.NoError(t, err)
	require.Equal(t, client.StateHash{Hash: []byte{1}, Revision: 2, Applied: 3}, got)
	_, err = c.HashAt(ctx, n.address, 2)
	require.ErrorIs(t, err, client.ErrUnavailable)
	require.Equal(t, 2, n.count(), "this node was meant, and no other")
}

func TestWhatCannotBeDoneIsNotSent(t *testing.T) {
	t.Parallel()
	n := newNode(t, "a", done)
	c := newClient(t, nil, n)
	var invalid *client.InvalidError
	for i, call := range []func() error{
		func() error { _, err := c.Put(ctx, nil, value); return err },
		func() error { _, err := c.Get(ctx, nil); return err },
		func() error {
			_, err := c.GetWith(ctx, key, client.GetOptions{Level: client.ReadLevel{Kind: 9}})
			return err
		},
		func() error { _, err := c.Delete(ctx, nil); return err },
		func() error { _, err := c.Range(ctx, client.RangeOptions{Limit: -1}); return err },
		func() error { _, err := c.Txn(ctx, client.Do(client.Put(nil, nil))); return err },
		func() error { _, err := c.CompareAndSwap(ctx, nil, 0, nil); return err },
		func() error { return c.Compact(ctx, 0) },
		func() error { _, err := c.Log("log").Get(ctx, 0); return err },
		func() error { _, err := c.Put(ctx, key, make([]byte, 17<<20)); return err },
	} {
		require.ErrorAs(t, call(), &invalid, "call %d", i)
	}
	require.Zero(t, n.count())
}

func TestTheLogTravels(t *testing.T) {
	t.Parallel()
	var appended rpc.AppendArgs
	group := exchange(t, &appended, &rpc.AppendResult{Index: 1, Term: 2, Position: 3, Length: 4}, func(c *client.Client) {
		got, err := c.Log("log").Append(ctx, value)
		require.NoError(t, err)
		require.Equal(t, model.Appended{Index: 1, Term: 2, Position: 3, Length: 4}, got)
	})
	require.Equal(t, rpc.AppendArgs{Body: value}, appended)
	require.Equal(t, "log", group)

	var asked rpc.LogGetArgs
	exchange(t, &asked, &rpc.Record{Index: 1, Term: 2, Kind: 2, Position: 3, Time: 4, Body: value}, func(c *client.Client) {
		got, err := c.Log("log").Get(ctx, 1)
		require.NoError(t, err)
		require.Equal(t, model.Record{Index: 1, Term: 2, Kind: model.KindData, Position: 3, Time: time.Unix(0, 4), Body: value}, got)
	})
	require.Equal(t, rpc.LogGetArgs{Index: 1}, asked)

	n := newNode(t, "a", fail(rpc.Error{Code: rpc.CodeCompacted, First: 8, Position: 512}))
	_, err := newClient(t, nil, n).Log("log").Get(ctx, 1)
	var compacted *client.CompactedError
	require.ErrorAs(t, err, &compacted)
	require.Equal(t, client.CompactedError{FirstIndex: 8, FirstPosition: 512}, *compacted)
	require.ErrorContains(t, err, "index 8")
}

func TestAppendsByLevelTravel(t *testing.T) {
	t.Parallel()
	var one rpc.AppendArgs
	exchange(t, &one, &rpc.AppendResult{Index: 1, Term: 2, Position: 3, Length: 4}, func(c *client.Client) {
		got, err := c.Log("log").AppendWith(ctx, value, client.AppendOptions{Ack: model.AckAll})
		require.NoError(t, err)
		require.Equal(t, model.AckQuorum, got.Ack, "what the node says, not what was asked for")
	})
	require.Equal(t, rpc.AppendArgs{Body: value, Ack: 2}, one)

	var many rpc.AppendBatchArgs
	places := []rpc.EntryPlace{{Position: 100, Length: 72}, {Position: 172, Length: 64}}
	exchange(t, &many, &rpc.AppendBatchResult{Index: 7, Term: 2, Places: places, Ack: 1}, func(c *client.Client) {
		got, err := c.Log("log").AppendBatch(ctx, [][]byte{value, {}}, client.AppendOptions{Ack: model.AckLeader})
		require.NoError(t, err)
		require.Equal(t, []model.Appended{
			{Index: 7, Term: 2, Position: 100, Length: 72, Ack: model.AckLeader},
			{Index: 8, Term: 2, Position: 172, Length: 64, Ack: model.AckLeader},
		}, got)
	})
	require.Equal(t, rpc.AppendBatchArgs{Bodies: []rpc.EntryBody{{Body: value}, {Body: []byte{}}}, Ack: 1}, many)
}

func TestBatchesThatAreNotSent(t *testing.T) {
	t.Parallel()
	n := newNode(t, "a", code(rpc.CodeFailed))
	log := newClient(t, nil, n).Log("log")
	for _, bodies := range [][][]byte{nil, make([][]byte, client.MaxBatchEntries+1), {make([]byte, client.MaxRequestBytes)}} {
		var invalid *client.InvalidError
		_, err := log.AppendBatch(ctx, bodies, client.AppendOptions{})
		require.ErrorAs(t, err, &invalid)
		require.Equal(t, "entries", invalid.Field)
	}
	require.Zero(t, n.count())
}

func TestStatusAsksEveryNode(t *testing.T) {
	t.Parallel()
	b := newNode(t, "b", give(&rpc.NodeStatus{ID: "b", PID: 2}))
	dead := deadPort(t)
	said := rpc.NodeStatus{ID: "a", PID: 1, Version: "v", Client: "c", Peer: "p", Admin: "m", Dir: "d",
		Groups: []model.GroupStatus{{ID: 1, Name: "kv", Role: "leader", Term: 2, Leader: "a", Commit: 3, Applied: 4, Synced: 5, First: 6,
			Last: 7, Position: 8, Checksum: 9, Ready: true, DiskFull: true, Problem: "x", Engine: "btree", Revision: 10, Compacted: 11,
			Members: []model.Member{
				{ID: "b", Peer: "pb", Client: b.address, Voter: true, Priority: 3},
				{ID: "c", Client: dead},
				{ID: "d"},
			}}}}
	a := newNode(t, "a", give(&said))
	nodes, err := newClient(t, nil, a).Status(ctx)
	require.NoError(t, err)
	require.Len(t, nodes, 3)
	require.False(t, nodes[0].Reachable)
	require.Equal(t, dead, nodes[0].Endpoint)
	require.Error(t, nodes[0].Err)
	require.Equal(t, client.NodeStatus{Endpoint: a.address, Reachable: true, ID: "a", PID: 1, Version: "v", Client: "c", Peer: "p",
		Admin: "m", Dir: "d", Groups: []client.GroupStatus{{ID: 1, Name: "kv", Role: "leader", Term: 2, Leader: "a", Commit: 3, Applied: 4,
			Synced: 5, First: 6, Last: 7, Position: 8, Checksum: 9, Ready: true, DiskFull: true, Problem: "x", Machine: "btree",
			Revision: 10, Compacted: 11, Members: []client.Member{{ID: "b", Peer: "pb", Client: b.address, Voter: true, Priority: 3},
				{ID: "c", Client: dead}, {ID: "d"}}}}, Report: model.NodeStatus(said)}, nodes[1])
	require.Equal(t, "b", nodes[2].ID)
	require.Equal(t, b.address, nodes[2].Endpoint)
}

func TestStatusOfNobodyFails(t *testing.T) {
	t.Parallel()
	c := newClient(t, func(o *client.Options) { o.Endpoints = []string{deadPort(t), deadPort(t)} })
	nodes, err := c.Status(ctx)
	require.ErrorIs(t, err, client.ErrUnavailable)
	require.Len(t, nodes, 2)
}

func TestANodeWithTwoEndpointsIsListedOnce(t *testing.T) {
	t.Parallel()
	n := newNode(t, "a", give(&rpc.NodeStatus{ID: "a"}))
	c := newClient(t, func(o *client.Options) {
		_, port, ok := cutPort(n.address)
		require.True(t, ok)
		o.Endpoints = []string{n.address, "localhost:" + port}
	})
	nodes, err := c.Status(ctx)
	require.NoError(t, err)
	require.Len(t, nodes, 1)
}

func TestMembersAreLearned(t *testing.T) {
	t.Parallel()
	b := newNode(t, "b", done)
	a := newNode(t, "a", leads("b", ""), code(rpc.CodeUnavailable))
	a.has(give(&rpc.MembersResult{Cluster: "c", Leader: "b", Term: 3, Members: []model.Member{{ID: "b", Client: b.address}}}))
	c := newClient(t, nil, a)
	m, err := c.Members(ctx, "kv")
	require.NoError(t, err)
	require.Equal(t, client.Members{Cluster: "c", Leader: "b", Term: 3, Members: []client.Member{{ID: "b", Client: b.address}}}, m)
	_, err = c.Put(ctx, key, value)
	require.NoError(t, err)
	require.Equal(t, 1, b.count())
	n := newNode(t, "a")
	n.has(code(rpc.CodeFailed))
	_, err = newClient(t, nil, n).Members(ctx, "kv")
	require.ErrorIs(t, err, client.ErrFailed)
}

// TestOneEndpointIsEnough: a client is configured with one node. When that node is gone, the client
// still finds the others, although no redirect has named them.
func TestOneEndpointIsEnough(t *testing.T) {
	t.Parallel()
	b := newNode(t, "b", give(&rpc.GetResult{Found: true}))
	a := newNode(t, "a", done)
	asked := make(chan struct{})
	a.has(func(_ context.Context, call *rpc.Call) (rpc.Message, error) {
		defer close(asked)
		if call.Group != "" { // the cluster may have no group of that name
			return nil, &rpc.Error{Code: rpc.CodeNotFound}
		}
		return &rpc.MembersResult{Members: []model.Member{{ID: "a", Client: a.address}, {ID: "b", Client: b.address}}}, nil
	})
	c := newClient(t, nil, a)
	_, err := c.Put(ctx, key, value)
	require.NoError(t, err)
	<-asked
	require.Eventually(t, func() bool { return client.Known(c) == 2 }, time.Minute, time.Millisecond)
	a.stop()
	_, err = c.Get(ctx, key)
	require.NoError(t, err)
	require.Equal(t, 1, b.count())
}

// TestOwnNamesAreNotLearned: on another machine, a node's local address leads to whatever listens
// there, which may be another cluster.
func TestOwnNamesAreNotLearned(t *testing.T) {
	t.Parallel()
	other := newNode(t, "a", done)
	_, port, err := net.SplitHostPort(other.address)
	require.NoError(t, err)
	for name, m := range map[string]model.Member{
		"its own":           {ID: "a", Client: other.address},
		"any address":       {ID: "b", Client: "0.0.0.0:" + port},
		"no host":           {ID: "b", Client: ":" + port},
		"no address at all": {ID: "b"},
	} {
		t.Run(name, func(t *testing.T) {
			a := newNode(t, "a", done)
			c := newClient(t, nil, a)
			a.has(give(&rpc.MembersResult{Members: []model.Member{m}}))
			_, err := c.Put(ctx, key, value)
			require.NoError(t, err)
			_, err = c.Members(ctx, "kv")
			require.NoError(t, err)
			require.Equal(t, 1, client.Known(c))
		})
	}
	t.Run("loopback from afar", func(t *testing.T) {
		a := newNode(t, "a", leads("b", other.address))
		c := newClient(t, func(o *client.Options) {
			o.Dial = func(ctx context.Context, address string) (net.Conn, error) {
				conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", address)
				return afar{conn}, err
			}
		}, a)
		err := abandoned(t, a, 2, func(ctx context.Context) error {
			_, err := c.Put(ctx, key, value)
			return err
		})
		require.ErrorIs(t, err, context.Canceled)
		require.Equal(t, 1, client.Known(c))
	})
	require.Zero(t, other.count())
}

// afar is a connection to another machine, by what it says.
type afar struct{ net.Conn }

func (afar) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 7411} }

// TestEndpointsAreForgotten: nodes get another address each time they start, for years.
func TestEndpointsAreForgotten(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := newPipeNode(t, "a", done)
		b := newPipeNode(t, "b", done)
		c := newClient(t, nil, a)
		_, err := c.Put(ctx, key, value)
		require.NoError(t, err)
		for i := range 1000 {
			a.do(leads("x", fmt.Sprintf("gone-%d:1", i)))
			short, cancel := context.WithTimeout(ctx, time.Millisecond)
			_, _ = c.Put(short, key, value)
			cancel()
			require.LessOrEqual(t, client.Known(c), 256)
		}
		a.do(leads("b", b.address))
		_, err = c.Put(ctx, key, value)
		require.NoError(t, err)
		require.Equal(t, 1, b.count())
	})
}

func TestTransferTravels(t *testing.T) {
	t.Parallel()
	var args rpc.TransferArgs
	group := exchange(t, &args, &rpc.Empty{}, func(c *client.Client) { require.NoError(t, c.Transfer(ctx, "kv", "b")) })
	require.Equal(t, rpc.TransferArgs{To: "b"}, args)
	require.Equal(t, "kv", group)
}
