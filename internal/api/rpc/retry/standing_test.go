package retry_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc/retry"
)

func TestCallsSkipEndpointsWithoutANode(t *testing.T) {
	t.Parallel()
	targets := func(r retry.Request, o retry.Outcome, attempts int) (tried []retry.Endpoint) {
		routes := routesOf(5)
		routes.SetStanding(0, retry.Unreachable)
		routes.SetStanding(1, retry.Departed)
		routes.SetStanding(3, retry.Departed)
		call := retry.Call{Request: r}
		for range attempts {
			at := call.Target(routes, 0)
			tried = append(tried, at)
			if at != retry.NoEndpoint {
				call.After(routes, at, o, 0)
			}
		}
		return tried
	}
	require.Equal(t, []retry.Endpoint{2, 4, 2, 4}, targets(write, unsent, 4))
	require.Equal(t, []retry.Endpoint{0, 2, 4, 2}, targets(nearby, unsent, 4))
	require.Equal(t, []retry.Endpoint{2, 4, 0, retry.NoEndpoint}, targets(anywhere, removed, 4))
	require.Equal(t, []retry.Endpoint{2, 3}, targets(write, led(3), 2))
}
