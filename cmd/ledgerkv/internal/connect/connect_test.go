package connect

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
)

func TestARecoveryIsMentionedOnlyIfANodeKnowsNoLeader(t *testing.T) {
	t.Parallel()
	advice := func(last error) string { return new(Flags).Explain(errors.Join(client.ErrUnavailable, last)).Error() }
	require.Contains(t, advice(&rpc.Error{Code: rpc.CodeNotLeader}), "ledgerkv recover")
	require.NotContains(t, advice(&rpc.Error{Code: rpc.CodeNotLeader, Leader: "n1"}), "recover")
	require.NotContains(t, advice(&rpc.Error{Code: rpc.CodeBusy}), "recover")
	require.NotContains(t, advice(errors.New("connection refused")), "recover")
}
