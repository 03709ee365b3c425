package main

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// readRequest is what the read flags select in a request.
type readRequest struct {
	level      model.ReadLevel
	anyReplica bool
}

// readRelay is a node that passes reads on to a cluster, and keeps the first.
type readRelay struct {
	to    *client.Client
	first atomic.Pointer[readRequest]
}

func (n *readRelay) Handle(ctx context.Context, call *rpc.Call) (rpc.Message, error) {
	switch call.Verb {
	case rpc.VerbStatus:
		return &rpc.NodeStatus{ID: "n1", Groups: []model.GroupStatus{{ID: 1, Name: "kv"}}}, nil
	case rpc.VerbStreams:
		return &rpc.StreamList{}, nil
	case rpc.VerbAccess:
		return &rpc.AccessResult{}, nil
	case rpc.VerbRange:
		var args rpc.RangeArgs
		if err := call.Decode(&args); err != nil {
			return nil, err
		}
		n.first.CompareAndSwap(nil, &readRequest{args.Level, args.AnyReplica})
		result, err := n.to.Range(ctx, args.RangeOptions)
		return (*rpc.RangeResult)(&result), err
	case rpc.VerbTxn:
		var args rpc.TxnArgs
		if err := call.Decode(&args); err != nil {
			return nil, err
		}
		n.first.CompareAndSwap(nil, &readRequest{args.Level, args.AnyReplica})
		result, err := n.to.Txn(ctx, args.Txn)
		return (*rpc.TxnResult)(&result), err
	}
	return nil, &rpc.Error{Code: rpc.CodeUnsupported}
}

func TestReadFlagsReachTheNode(t *testing.T) {
	t.Parallel()
	relay := &readRelay{to: clientOfTables(t, oneNode(t).endpoints)}
	writeShop(t, relay.to)
	s := sessionWith(t, relay)
	for command, prints := range map[string]string{
		"range items/": "pencil", "txn": "pencil", "backup": "items/",
		"table list": "items", "table get items 7": "pencil", "table rows items": "pencil",
	} {
		for flags, level := range map[string]model.ReadLevel{
			"": model.Linearizable, "--nearest": model.Linearizable, "--local": model.Local, "--lease": model.Lease,
			"--at-least 2": model.AtLeastRevision(2), "--max-staleness 1m": model.MaxStaleness(time.Minute),
		} {
			line := command + " " + flags
			relay.first.Store(nil)
			r := s.runIn("then range items/\n", strings.Fields(line)...)
			require.Zero(t, r.status, "%s: %s", line, r.err)
			assert.Contains(t, r.out, prints, line)
			assert.Equal(t, &readRequest{level, flags == "--nearest"}, relay.first.Load(), line)
		}
	}
}
