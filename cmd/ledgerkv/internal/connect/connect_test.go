package connect

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
)

func TestAnUnavailableClusterIsNoReasonToSuggestARecovery(t *testing.T) {
	t.Parallel()
	advice := func(last error) string { return new(Flags).Explain(errors.Join(client.ErrUnavailable, last)).Error() }
	require.Contains(t, advice(&rpc.Error{Code: rpc.CodeNotLeader}), "ledgerkv status")
	require.NotContains(t, advice(&rpc.Error{Code: rpc.CodeNotLeader}), "recover")
	require.NotContains(t, advice(&rpc.Error{Code: rpc.CodeNotLeader, Leader: "n1"}), "recover")
	require.NotContains(t, advice(&rpc.Error{Code: rpc.CodeBusy}), "recover")
	require.NotContains(t, advice(errors.New("connection refused")), "recover")
}

func TestOnlySilentAddressesAreNamed(t *testing.T) {
	t.Parallel()
	nodes := []client.NodeStatus{{Endpoint: "a:7411", Reachable: true}, {Endpoint: "b:7411"}}
	require.Empty(t, Unreached(nodes[:1]))
	require.Equal(t, "; can't reach b:7411", Unreached(nodes))
}
