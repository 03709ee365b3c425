package client

import (
	"context"

	"github.com/ledgerkv/ledgerkv/internal/api/inspect"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
)

type inspectCaller = inspect.Caller

// inspect implements inspect.Call.
func (c *Client) inspect(ctx context.Context, endpoint, group string, verb rpc.Verb, args, result rpc.Message) error {
	r := newRequest(group, verb, args, result)
	r.Repeatable = true
	if endpoint == "" {
		return c.do(ctx, r)
	}
	if a, ok := args.(*rpc.BusiestArgs); ok {
		r.waits = a.Duration
	}
	return c.callEndpoint(ctx, endpoint, r)
}
