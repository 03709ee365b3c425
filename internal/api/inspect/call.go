package inspect

import (
	"context"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
)

// Caller is embedded in client.Client, under an unexported name, so that the verbs of this package
// need no public API.
type Caller func(ctx context.Context, endpoint, group string, verb rpc.Verb, args, result rpc.Message) error

func (c Caller) caller() Caller { return c }

// Client is a *client.Client.
type Client interface{ caller() Caller }

// Call sends a repeatable request: to the group's leader, or once to an endpoint unless that is empty.
func Call(ctx context.Context, c Client, endpoint, group string, verb rpc.Verb, args, result rpc.Message) error {
	return c.caller()(ctx, endpoint, group, verb, args, result)
}
