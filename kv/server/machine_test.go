package server_test

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/server"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// newMachines returns a factory that stands in for a program's own, written without package fsm.
func newMachines(t *testing.T) statemachine.Factory {
	factory, err := kv.NewFactory(kv.BTree, kv.EngineOptions{})
	require.NoError(t, err)
	return factory
}

func newMachineCluster(t *testing.T) *testCluster {
	c := newCluster(t, 1, func(_ int, opts *kv.HostOptions) {
		opts.Groups = append(opts.Groups, kv.MachineGroup(4, "own", newMachines(t)))
	})
	c.LeaderOf("own")
	return c
}

func TestClientsCannotAppendToTheStateMachineOfAHost(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newMachineCluster(t)
		remote := c.Client().Log("own")
		_, one := remote.Append(t.Context(), b("junk"))
		_, batch := remote.AppendBatch(t.Context(), [][]byte{b("junk")}, client.AppendOptions{})
		for _, err := range []error{one, batch} {
			require.ErrorAs(t, err, new(*kv.InvalidError))
			require.ErrorContains(t, err, "which has a state machine")
		}
	})
}

// Released programs can depend on this.
func TestAServerFromNewAppendsToAStateMachineThatItIsGiven(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newMachineCluster(t)
		n := c.nodes[0]
		own := c.listen(n, newServer(t, server.Options{Node: n.node, Cluster: "test", Logger: silent,
			Groups: []server.Group{{ID: 4, Name: "own", Group: n.node.Group("own")}}}))
		at := call[rpc.AppendResult](c, own, "own", rpc.VerbAppend, &rpc.AppendArgs{Body: b("command")})
		require.NotZero(t, at.Index)
	})
}
