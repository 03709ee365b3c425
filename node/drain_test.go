package node_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// delayedSteps makes machines that take a given time to apply entries, and to encode and decode
// their results.
type delayedSteps struct {
	tallies
	apply, encode, decode time.Duration
}

type delayedMachine struct {
	statemachine.Machine
	delays delayedSteps
}

func (f delayedSteps) Open(p statemachine.Place) (statemachine.Machine, error) {
	m, err := f.tallies.Open(p)
	return &delayedMachine{m, f}, err
}

func (m *delayedMachine) Apply(entries []statemachine.Entry, last node.Index, results []statemachine.Result) error {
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
func forwardOneWrite(t *testing.T, delays map[node.NodeID]delayedSteps) (*testCluster, node.Receipt) {
	c := newTestCluster(t, 3, storeGroup())
	for _, p := range c.peers {
		c.groups[0].Factory = delays[p.ID]
		c.start(p.ID)
	}
	require.NoError(t, c.leader("kv").Transfer(testContext(t), "n1"))
	// Links ping once a second. A ping that waits for a sleeping receiver holds a mutex, and a goroutine that waits for
	// a mutex stops virtual time. So the write begins halfway between two pings.
	time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(2500 * time.Millisecond)))
	async := node.AppendOptions{Forward: true, Async: true}
	receipt, err := c.nodes["n2"].Group("kv").Append(testContext(t), async, []byte("x"))
	require.NoError(t, err)
	time.Sleep(50 * time.Millisecond)
	return c, receipt
}

func TestALeaderDrainsUntilItHasSentItsAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, receipt := forwardOneWrite(t, map[node.NodeID]delayedSteps{"n1": {encode: 2 * time.Second}})
		require.NoError(t, c.nodes["n1"].Drain(testContext(t)))
		c.stop("n1")
		require.NoError(t, receipt.Wait(testContext(t)))
	})
}

func TestAFollowerDrainsUntilItsWritesHaveTheirOutcome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, receipt := forwardOneWrite(t, map[node.NodeID]delayedSteps{
			"n1": {apply: 100 * time.Millisecond},
			"n2": {decode: 100 * time.Millisecond, apply: time.Second},
		})
		require.NoError(t, c.nodes["n2"].Drain(testContext(t)))
		_, known, err := receipt.Pending.Poll()
		require.True(t, known)
		require.NoError(t, err)

		_, err = c.nodes["n2"].Group("kv").Append(testContext(t), node.AppendOptions{Forward: true}, []byte("y"))
		require.ErrorIs(t, err, node.ErrClosed)
	})
}

func TestANodeStaysDrainedWhenItRejoins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := runningCluster(t)
		c.wipe("n3")
		opts := c.options("n3")
		opts.Rejoin = true
		n := c.startWith(opts)
		n.DeclineLeadership(true)
		n.StartJoin()
		time.Sleep(time.Minute)
		c.requireRunningVote()
		require.ErrorIs(t, c.leader("kv").Transfer(testContext(t), "n3"), node.ErrNotTransferred)
	})
}
