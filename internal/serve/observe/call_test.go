package observe

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/serve/monitor"
	"github.com/ledgerkv/ledgerkv/node"
)

func TestOnlyTheNormalEndOfALongRequestIsOK(t *testing.T) {
	watch, renew := Call{Port: monitor.Etcd, Verb: rpc.VerbWatch}, Call{Port: monitor.Etcd, Verb: rpc.VerbRenew}
	for name, test := range map[string]struct {
		call Call
		// The call has a deadline of a second. It is canceled after this time, with this cause.
		after      time.Duration
		cause      error
		code, want rpc.Code
	}{
		"a watch is canceled":         {watch, 0, nil, rpc.CodeTimeout, rpc.CodeOK},
		"a keep-alive is canceled":    {renew, 0, nil, rpc.CodeUncertain, rpc.CodeOK},
		"a wait is canceled":          {Call{Verb: rpc.VerbRange, Lasts: true}, 0, nil, rpc.CodeTimeout, rpc.CodeOK},
		"a range is canceled":         {Call{Verb: rpc.VerbRange}, 0, nil, rpc.CodeTimeout, rpc.CodeTimeout},
		"a canceled watch fails":      {watch, 0, nil, rpc.CodeDenied, rpc.CodeDenied},
		"the port ends a watch":       {watch, 0, node.ErrBehind, rpc.CodeTimeout, rpc.CodeTimeout},
		"the deadline passes":         {watch, time.Minute, nil, rpc.CodeTimeout, rpc.CodeTimeout},
		"the client's passes earlier": {renew, 999 * time.Millisecond, nil, rpc.CodeUncertain, rpc.CodeUncertain},
		"a program cancels a poll": {
			Call{Port: monitor.Embedded, Verb: rpc.VerbWaitStreams}, 0, node.ErrClosed, rpc.CodeTimeout, rpc.CodeOK,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				limited, stop := context.WithTimeout(t.Context(), time.Second)
				defer stop()
				ctx, cancel := context.WithCancelCause(limited)
				test.call.Begin(ctx, nil, 0)
				time.Sleep(test.after)
				cancel(test.cause)
				require.Equal(t, test.want, test.call.outcome(test.code))
			})
		})
	}
}
