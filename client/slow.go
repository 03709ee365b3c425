package client

import (
	"context"
	"reflect"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc/retry"
)

// hedgeRead hedges a read: while one node is slow to respond, it also sends the read to others. The
// first result cancels the other attempts.
func (c *Client) hedgeRead(
	s *span, call *retry.Call, around *damageReport, e *endpoint, first *rpc.Unfinished, r request,
) (final bool, err error) {
	c.mu.Lock()
	call.After(&c.routes, e.number, retry.Outcome{Status: retry.Slow, Leader: retry.NoEndpoint}, c.now())
	c.mu.Unlock()
	ctx, cancel := context.WithCancel(s.caller)
	defer cancel()
	result := reflect.New(reflect.TypeOf(r.result).Elem())
	type outcome struct {
		final bool
		err   error
	}
	ended := make(chan outcome, 1)
	go func() {
		own := retry.Call{Request: r.Request}
		step, err := c.nextStep(&own, e, first.Wait(ctx, result.Interface().(rpc.Message)))
		final := err == nil || step == retry.Finish
		ended <- outcome{final, err}
		if final {
			cancel() // the others
		}
	}()
	others := span{caller: ctx, until: s.until}
	defer others.end()
	final, err = c.attempts(&others, call, around, r)
	if final {
		cancel()
	}
	if first := <-ended; first.final && !final {
		if first.err == nil {
			reflect.ValueOf(r.result).Elem().Set(result.Elem())
		}
		return true, around.explain(first.err)
	}
	return final, err
}
