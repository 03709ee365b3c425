package rpc_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
)

func TestOnlyTheNormalEndOfALongRequestIsCountedAsOK(t *testing.T) {
	cancel := func(_ *rpc.Conn, cancel func()) { cancel() }
	leave := func(c *rpc.Conn, _ func()) { c.Close() }
	expire := func(*rpc.Conn, func()) { time.Sleep(time.Minute) }
	for name, test := range map[string]struct {
		verb rpc.Verb
		end  func(c *rpc.Conn, cancel func())
		// answer is the handler's code once its context has ended.
		answer, want rpc.Code
	}{
		"a watch is closed":        {rpc.VerbWatch, cancel, rpc.CodeTimeout, rpc.CodeOK},
		"a watcher leaves":         {rpc.VerbWatch, leave, rpc.CodeTimeout, rpc.CodeOK},
		"a tail is closed":         {rpc.VerbLogFollow, cancel, rpc.CodeTimeout, rpc.CodeOK},
		"an export is closed":      {rpc.VerbExport, cancel, rpc.CodeTimeout, rpc.CodeOK},
		"a poll is canceled":       {rpc.VerbReadStream, cancel, rpc.CodeTimeout, rpc.CodeOK},
		"a poller leaves":          {rpc.VerbWaitStreams, leave, rpc.CodeTimeout, rpc.CodeOK},
		"a keep-alive is canceled": {rpc.VerbRenew, cancel, rpc.CodeUncertain, rpc.CodeOK},
		"a poll expires":           {rpc.VerbReadStream, expire, rpc.CodeTimeout, rpc.CodeTimeout},
		"a keep-alive expires":     {rpc.VerbRenew, expire, rpc.CodeUncertain, rpc.CodeUncertain},
		"a closed watch fails":     {rpc.VerbWatch, cancel, rpc.CodeCorrupt, rpc.CodeCorrupt},
		"a get is canceled":        {rpc.VerbGet, cancel, rpc.CodeTimeout, rpc.CodeTimeout},
		"a put is canceled":        {rpc.VerbPut, cancel, rpc.CodeUncertain, rpc.CodeUncertain},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				counted, l := make(chan rpc.Code, 1), newPipes()
				c := serve(t, l, rpc.ServerOptions{
					Answered: func(_ rpc.Verb, code rpc.Code) { counted <- code },
					Handler: handlerFunc(func(ctx context.Context, _ *rpc.Call) (rpc.Message, error) {
						<-ctx.Done()
						return nil, &rpc.Error{Code: test.answer}
					}),
				}).dial(rpc.ConnOptions{Dial: l.dial})
				ctx, stop := context.WithTimeout(t.Context(), time.Second)
				defer stop()
				if test.verb.Streams() {
					stream, err := c.Stream(ctx, "g", test.verb, &rpc.Empty{})
					require.NoError(t, err)
					context.AfterFunc(ctx, stream.Close)
				} else {
					go func() { _ = c.Call(ctx, "g", test.verb, &rpc.Empty{}, &rpc.Empty{}) }()
				}
				synctest.Wait()
				test.end(c, stop)
				require.Equal(t, test.want, await(t, counted))
			})
		})
	}
}
