package broker

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
)

// connection leads to the master, whichever broker that is.
type connection struct {
	address string

	mu   sync.Mutex
	conn *remoting.Conn
}

// open connects, unless the last connection still works.
func (c *connection) open(ctx context.Context) (_ *remoting.Conn, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.conn != nil {
		select {
		case <-c.conn.Done():
		default:
			return c.conn, nil
		}
	}
	c.conn, err = remoting.Dial(ctx, c.address, nil)
	return c.conn, err
}

// call sends a request. Any answer but a success is an error.
func (c *connection) call(ctx context.Context, request *remoting.Command) (*remoting.Command, error) {
	conn, err := c.open(ctx)
	if err != nil {
		return nil, err
	}
	answer, err := conn.Call(ctx, request)
	if err == nil && answer.Code != remoting.Success {
		err = fmt.Errorf("broker: the master answers %d: %s", answer.Code, answer.Remark)
	}
	return answer, err
}

// retry calls until that succeeds, or ctx is done.
func (c *connection) retry(ctx context.Context, request *remoting.Command) (*remoting.Command, error) {
	for {
		answer, err := c.call(ctx, request)
		if err == nil {
			return answer, nil
		}
		select {
		case <-time.After(20 * time.Millisecond):
		case <-ctx.Done():
			return nil, fmt.Errorf("broker: waiting for a master: %w; the last attempt: %w", ctx.Err(), err)
		}
	}
}
