package client

import (
	"context"

	"github.com/ledgerkv/ledgerkv/internal/api/handle"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
)

// internals has the methods of a client that a host and the command use.
type internals struct{ client *Client }

// Internal is for LedgerKV's own packages. Its result may change in any release.
func (c *Client) Internal() internals { return internals{c} }

// Call sends a repeatable request: to the group's leader, or once to an endpoint unless that is empty.
func (i internals) Call(ctx context.Context, endpoint, group string, verb rpc.Verb, args, result rpc.Message) error {
	r := newRequest(group, verb, args, result)
	r.Repeatable = true
	if endpoint == "" {
		return i.client.do(ctx, r)
	}
	if a, ok := args.(*rpc.BusiestArgs); ok {
		r.waits = a.Duration
	}
	return i.client.callEndpoint(ctx, endpoint, r)
}

// WorkFor makes a client that has not been used yet work for a node.
func (i internals) WorkFor(n handle.Node) handle.Remotes {
	i.client.node = n
	i.client.followNode()
	return remotes(i)
}
