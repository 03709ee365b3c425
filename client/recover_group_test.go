package client

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

func TestRecoveryChoosesTheLogThatWouldWinAnElection(t *testing.T) {
	replica := func(endpoint string, term, lastTerm, last uint64) (n NodeStatus) {
		n.Endpoint = endpoint
		n.Report.Groups = []model.GroupStatus{{ID: 1, Name: "orders", Term: term, LastTerm: lastTerm, Last: last}}
		return n
	}
	nodes := []NodeStatus{replica("learner", 7, 2, 100), replica("voter", 6, 6, 5000), replica("deposed", 5, 5, 6000)}
	require.Equal(t, "voter", mostAdvanced(nodes, "orders").Endpoint)
}
