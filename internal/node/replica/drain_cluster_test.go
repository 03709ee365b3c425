package replica_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/clustertest"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// delayedSteps makes machines that take a given time to apply entries, and to encode and decode
// their results.
type delayedSteps struct {
	clustertest.Tallies
	apply, encode, decode time.Duration
}

type delayedMachine struct {
	statemachine.Machine
	delays delayedSteps
}

func (f delayedSteps) Open(p statemachine.Place) (statemachine.Machine, error) {
	m, err := f.Tallies.Open(p)
	return &delayedMachine{m, f}, err
}

func (m *delayedMachine) Apply(entries []statemachine.Entry, last raft.Index, results []statemachine.Result) error {
	err := m.Machine.Apply(entries, last, results)
	for i := range results {
		time.Sleep(m.delays.apply)
		results[i].Data = true
	}
	return err
}

func (m *delayedMachine) AppendResult(dst []byte, _ any) []byte {
	time.Sleep(m.delays.encode)
	return dst
}

func (m *delayedMachine) DecodeResult([]byte) (any, error) {
	time.Sleep(m.delays.decode)
	return true, nil
}

// forwardOneWrite starts three nodes that n1 leads, and has n2 forward a write.
func forwardOneWrite(t *testing.T, delays map[raft.NodeID]delayedSteps) (*clustertest.Cluster, request.Receipt) {
	c := clustertest.New(t, 3, clustertest.StoreGroup())
	for _, p := range c.Peers {
		c.Groups[0].Factory = delays[p.ID]
		c.Start(p.ID)
	}
	require.NoError(t, c.Leader("kv").Transfer(clustertest.Context(t), "n1"))
	// Links ping once a second. A ping that waits for a sleeping receiver holds a mutex, and a goroutine that waits for
	// a mutex stops virtual time. So the write begins halfway between two pings.
	time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(2500 * time.Millisecond)))
	async := replica.AppendOptions{Forward: true, Async: true}
	receipt, err := c.Nodes["n2"].Group("kv").Append(clustertest.Context(t), async, []byte("x"))
	require.NoError(t, err)
	time.Sleep(50 * time.Millisecond)
	return c, receipt
}

func TestALeaderDrainsUntilItHasSentItsAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, receipt := forwardOneWrite(t, map[raft.NodeID]delayedSteps{"n1": {encode: 2 * time.Second}})
		require.NoError(t, c.Nodes["n1"].Drain(clustertest.Context(t)))
		c.Stop("n1")
		require.NoError(t, receipt.Wait(clustertest.Context(t)))
	})
}

func TestAFollowerDrainsUntilItsWritesHaveTheirOutcome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, receipt := forwardOneWrite(t, map[raft.NodeID]delayedSteps{
			"n1": {apply: 100 * time.Millisecond},
			"n2": {decode: 100 * time.Millisecond, apply: time.Second},
		})
		require.NoError(t, c.Nodes["n2"].Drain(clustertest.Context(t)))
		_, known, err := receipt.Pending.Poll()
		require.True(t, known)
		require.NoError(t, err)

		_, err = c.Nodes["n2"].Group("kv").Append(clustertest.Context(t), replica.AppendOptions{Forward: true},
			[]byte("y"))
		require.ErrorIs(t, err, config.ErrClosed)
	})
}

func TestANodeStaysDrainedWhenItRejoins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Running(t)
		c.Wipe("n3")
		opts := c.Options("n3")
		opts.Rejoin = true
		n := c.StartWith(opts)
		n.DeclineLeadership(true)
		n.StartJoin()
		time.Sleep(time.Minute)
		c.RequireRunningVote()
		require.ErrorIs(t, c.Leader("kv").Transfer(clustertest.Context(t), "n3"), config.ErrNotTransferred)
	})
}
