package client_test

import (
	"context"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
)

// TestAnOlderNodeDoesNotSupportCountOrAdd scripts the answers of the released versions.
func TestAnOlderNodeDoesNotSupportCountOrAdd(t *testing.T) {
	t.Parallel()
	txn := client.If(client.Count(nil, nil).Equals(0)).Then(client.Add([]byte("n"), 1))
	n := newNode(t, "a")
	c := newClient(t, nil, n)
	for field, problem := range map[string]string{
		"if comparison 1: target":     "expected version, create, mod, value or lease, found target(6)",
		"then operation 1: operation": "expected put, delete, delete range, get, range or txn, found op(7)",
	} {
		n.do(fail(rpc.Error{Code: rpc.CodeBadRequest, Field: field, Problem: problem}))
		_, err := c.Txn(t.Context(), txn)
		require.ErrorIs(t, err, client.ErrUnsupported)
		require.ErrorContains(t, err, field+": the node runs an older version")
	}
	n.do(fail(rpc.Error{Code: rpc.CodeBadRequest, Field: "format", Problem: "n2 is not connected"}))
	_, err := c.Txn(t.Context(), txn)
	require.ErrorContains(t, err, "n2 is not connected")
	n.do(fail(rpc.Error{Code: rpc.CodeBadCounter, Field: `add to "n"`, Problem: "not a number"}))
	_, err = c.Txn(t.Context(), txn)
	require.ErrorIs(t, err, client.ErrBadCounter)
}

func TestAnOlderNodeCannotWaitForManyStreams(t *testing.T) {
	t.Parallel()
	n := newNode(t, "a")
	c := newClient(t, nil, n)
	n.do(fail(rpc.Error{Code: rpc.CodeUnsupported, Field: "verb", Problem: "this node does not know verb(42); upgrade it"}))
	_, err := c.WaitStreams(t.Context(), client.StreamWaitOptions{Cursors: []client.StreamCursor{{Stream: "s"}}})
	require.ErrorIs(t, err, client.ErrUnsupported)
	require.ErrorContains(t, err, "older version without WaitStreams")
}

func TestAFetchReadsEachStreamAtANodeThatOnlyWaits(t *testing.T) {
	t.Parallel()
	messages := []client.Message{{Stream: "whole", Offset: 5, Body: []byte("body")}}
	read := func(_ context.Context, call *rpc.Call) (rpc.Message, error) {
		var args rpc.ReadStreamArgs
		if err := call.Decode(&args); err != nil {
			return nil, err
		}
		assert.Equal(t, client.AtLeastIndex(9), args.Level)
		assert.EqualValues(t, 3, args.Seen)
		if args.Stream == "deleted" {
			return nil, &rpc.Error{Code: rpc.CodeStreamDeleted}
		}
		return &rpc.StreamPage{Messages: messages, Info: client.StreamInfo{Name: args.Stream}}, nil
	}
	c := newClient(t, nil, newNode(t, "a", give(&rpc.WaitStreamsResult{Ready: []int{1, 2}, Applied: 9}), read))
	cursors := []client.StreamCursor{{Stream: "idle"}, {Stream: "deleted", Generation: 1}, {Stream: "whole", Offset: 5}}
	found, err := c.WaitStreams(t.Context(), client.StreamWaitOptions{Cursors: cursors, Seen: 3, MaxBytes: 1 << 20})
	require.NoError(t, err)
	require.Len(t, found.Fetched, 2)
	slices.SortFunc(found.Fetched, func(a, b client.StreamFetch) int { return a.Cursor - b.Cursor })
	require.ErrorIs(t, found.Fetched[0].Err, client.ErrStreamDeleted)
	require.Equal(t, client.StreamFetch{Cursor: 2, Messages: messages}, found.Fetched[1])
}
