package client_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

var leaseExists = fail(rpc.Error{Code: rpc.CodeLeaseExists, Field: "lease"})

func TestAGrantIsRepeatedWithTheSameID(t *testing.T) {
	t.Parallel()
	requests, n := make(chan rpc.GrantArgs, 3), newNode(t, "a")
	n.do(noting(requests, n.cutting), noting(requests, leaseExists), endScript)
	c := newClient(t, nil, n)
	id, err := c.Grant(ctx, 7*time.Second)
	require.NoError(t, err, "the first attempt has granted the lease")
	for range 2 {
		require.Equal(t, rpc.GrantArgs{Lease: uint64(id), TTL: 7 * time.Second}, <-requests)
	}
	_, err = c.Grant(ctx, time.Second)
	require.ErrorContains(t, err, "its end")
}

// A repetition could not tell its own first attempt from another client's call.
func TestGrantIDAndRevokeAreNotRepeated(t *testing.T) {
	t.Parallel()
	n := newNode(t, "a")
	n.do(n.cutting, leaseExists, n.cutting, give(&rpc.Empty{}))
	c := newClient(t, nil, n)
	require.ErrorIs(t, c.GrantID(ctx, 7, time.Second), client.ErrUncertain)
	require.ErrorIs(t, c.GrantID(ctx, 7, time.Second), client.ErrLeaseExists)
	require.ErrorIs(t, c.Revoke(ctx, 7), client.ErrUncertain)
	require.Equal(t, 3, n.count())
}

func TestARenewalIsRepeatedAndReportsAMissingLease(t *testing.T) {
	t.Parallel()
	requests, n := make(chan rpc.RenewArgs, 1), newNode(t, "a")
	missing := give(&rpc.RenewResult{Missing: []rpc.LeaseID{{ID: 7}}})
	n.do(n.cutting, give(&rpc.RenewResult{}), missing, noting(requests, missing), endScript)
	c := newClient(t, nil, n)
	require.NoError(t, c.KeepAlive(ctx, 7))
	require.ErrorIs(t, c.KeepAlive(ctx, 7), client.ErrLeaseNotFound)
	gone, err := c.KeepAliveAll(ctx, 6, 7)
	require.NoError(t, err)
	require.Equal(t, []model.LeaseID{7}, gone)
	require.Equal(t, []rpc.LeaseID{{ID: 6}, {ID: 7}}, (<-requests).Leases)
	require.ErrorContains(t, c.KeepAlive(ctx, 7), "its end")
}

func TestLeasesTravel(t *testing.T) {
	t.Parallel()
	var put rpc.PutArgs
	exchange(t, &put, &rpc.PutResult{Revision: 9}, func(c *client.Client) {
		revision, err := c.PutWith(ctx, key, value, client.PutOptions{Lease: 7})
		require.NoError(t, err)
		require.Equal(t, model.Revision(9), revision)
	})
	require.Equal(t, rpc.PutArgs{Key: key, Value: value, Lease: 7}, put)

	var revoke rpc.RevokeArgs
	exchange(t, &revoke, &rpc.Empty{}, func(c *client.Client) { require.NoError(t, c.Revoke(ctx, 7)) })
	require.EqualValues(t, 7, revoke.Lease)

	var status rpc.LeasesArgs
	lease := rpc.Lease{ID: 7, TTL: time.Minute, Left: time.Second, Keys: []rpc.LeaseKey{{Key: key}}}
	exchange(t, &status, &rpc.LeasesResult{Leases: []rpc.Lease{lease}}, func(c *client.Client) {
		got, err := c.LeaseStatus(ctx, 7)
		require.NoError(t, err)
		require.Equal(t, model.LeaseStatus{ID: 7, TTL: time.Minute, Left: time.Second, Keys: [][]byte{key}}, got)
	})
	require.EqualValues(t, 7, status.Lease)
}

func TestAWriteOfASessionIsRepeatedWithItsSequence(t *testing.T) {
	t.Parallel()
	write := session.Write{ID: 7, Sequence: 5, Acknowledged: 3}
	writes, n := make(chan session.Write, 3), newNode(t, "a")
	note := func(next reply) reply {
		return func(ctx context.Context, call *rpc.Call) (rpc.Message, error) {
			writes <- call.Session
			return next(ctx, call)
		}
	}
	n.do(note(n.cutting), note(code(rpc.CodeUncertain)), note(give(&rpc.PutResult{Revision: 9})))
	c := newClient(t, nil, n)
	revision, err := c.Put(session.With(ctx, write), key, value)
	require.NoError(t, err)
	require.Equal(t, model.Revision(9), revision)
	for range 3 {
		require.Equal(t, write, <-writes)
	}

	n.do(n.cutting, code(rpc.CodeSessionEnded))
	for _, uncertain := range []bool{true, false} {
		_, err = c.Put(session.With(ctx, write), key, value)
		require.ErrorIs(t, err, client.ErrSessionEnded)
		require.Equal(t, uncertain, errors.Is(err, client.ErrUncertain))
	}
}

func TestLeasesAndTheirKeysAreCollectedFromPages(t *testing.T) {
	t.Parallel()
	n, asked := newNode(t, "a"), make(chan rpc.LeasesArgs, 6)
	page := func(more bool, leases ...rpc.Lease) reply {
		return func(_ context.Context, call *rpc.Call) (rpc.Message, error) {
			var args rpc.LeasesArgs
			err := call.Decode(&args)
			asked <- args
			return &rpc.LeasesResult{Leases: leases, More: more}, err
		}
	}
	with := func(keys ...string) rpc.Lease {
		lease := rpc.Lease{ID: 7}
		for _, key := range keys {
			lease.Keys = append(lease.Keys, rpc.LeaseKey{Key: []byte(key)})
		}
		return lease
	}
	// Each third page is from an older node, which returns everything.
	n.do(page(true, with("a")), page(true, with("b")), page(false, with("a", "b", "c")),
		page(true, rpc.Lease{ID: 1}), page(true, rpc.Lease{ID: 2}), page(false, rpc.Lease{ID: 2}, rpc.Lease{ID: 3}))
	c := newClient(t, nil, n)
	status, err := c.LeaseStatus(ctx, 7)
	require.NoError(t, err)
	require.Equal(t, [][]byte{[]byte("a"), []byte("b"), []byte("c")}, status.Keys)
	for _, from := range []string{"", "a\x00", "b\x00"} {
		require.Equal(t, from, string((<-asked).From))
	}
	list, err := c.Leases(ctx)
	require.NoError(t, err)
	require.Equal(t, []model.LeaseStatus{{ID: 1}, {ID: 2}, {ID: 3}}, list)
	for after := range uint64(3) {
		require.Equal(t, after, (<-asked).After)
	}
}
