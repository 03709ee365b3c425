package remoting

import "context"

// Relay sends on a request that another connection has received. Its fields and body are unchanged,
// so a signature stays valid. Requests are written in the order of the calls, and Relay blocks while
// the other side does not read, until ctx is done. After an error, nothing was sent. Otherwise the
// caller must call wait, whose error leaves the outcome unknown.
//
// A two-way request keeps its Sender. A one-way request is sent as the Go client sends it, with a
// response, so that the caller knows when it may close the connection.
func (c *Conn) Relay(ctx context.Context, request *Command) (wait func(context.Context) (*Command, error), err error) {
	if c.ctx.Err() != nil {
		return nil, ErrDisconnected
	}
	return c.begin(ctx, &Command{
		Code: request.Code, Body: request.Body, fields: request.fields, binary: request.binary,
		language: request.language, version: request.version, relayed: !request.OneWay(),
	})
}
