package replica_test

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/clustertest"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// fragileEngine is a factory whose machines fail from when it is damaged until it is discarded.
type fragileEngine struct {
	clustertest.Tallies
	damaged, hasAside, refusesDiscard atomic.Bool
	open, discards                    atomic.Int32
}

func (e *fragileEngine) Open(statemachine.Place) (statemachine.Machine, error) {
	if e.damaged.Load() {
		return nil, statemachine.ErrDamaged
	}
	e.open.Add(1)
	return &fragileMachine{engine: e}, nil
}

func (e *fragileEngine) Discard() error {
	switch {
	case e.open.Load() > 0:
		panic("the engine is discarded while a machine is open")
	case e.refusesDiscard.Load():
		return errors.New("the files can't be renamed")
	}
	e.discards.Add(1)
	e.hasAside.Store(true)
	e.damaged.Store(false)
	return nil
}

func (e *fragileEngine) RemoveDiscarded() error {
	e.hasAside.Store(false)
	return nil
}

func (e *fragileEngine) HasDiscarded() bool { return e.hasAside.Load() }

type fragileMachine struct {
	clustertest.Tally
	engine *fragileEngine
	closed atomic.Bool
}

func (m *fragileMachine) Apply(entries []statemachine.Entry, last statemachine.Index, out []statemachine.Result) error {
	if m.engine.damaged.Load() {
		return errors.Join(statemachine.ErrFailed, statemachine.ErrDamaged)
	}
	return m.Tally.Apply(entries, last, out)
}

func (m *fragileMachine) Close() error {
	if !m.closed.Swap(true) {
		m.engine.open.Add(-1)
	}
	return nil
}

// engineNode is a single node whose groups "a" and "b" share an engine, and have one entry each.
type engineNode struct {
	*clustertest.Cluster
	engine *fragileEngine
	a, b   config.GroupOptions
}

func withEngineNode(t *testing.T, test func(t *testing.T, c *engineNode)) {
	synctest.Test(t, func(t *testing.T) {
		c := &engineNode{engine: new(fragileEngine)}
		c.a = config.GroupOptions{ID: 1, Name: "a", Factory: c.engine, SegmentSize: 1 << 16}
		c.b = config.GroupOptions{ID: 2, Name: "b", Factory: c.engine, SegmentSize: 1 << 16}
		c.Cluster = clustertest.New(t, 1, c.a, c.b)
		c.StartAll()
		c.Propose("a", "first")
		c.Propose("b", "first")
		test(t, c)
	})
}

// restartWith restarts the node, and opens only one group.
func (c *engineNode) restartWith(g config.GroupOptions, meanwhile func()) *instance.Node {
	c.Stop("n1")
	meanwhile()
	c.Groups = []config.GroupOptions{g}
	n := c.Start("n1")
	time.Sleep(3 * time.Second)
	return n
}

// requireRebuilt checks that the engine was discarded once, and that the repair has ended.
func (c *engineNode) requireRebuilt(inA ...string) {
	c.T.Helper()
	time.Sleep(3 * time.Second)
	require.EqualValues(c.T, 1, c.engine.discards.Load())
	require.False(c.T, c.engine.HasDiscarded())
	for group, want := range map[string][]string{"a": inA, "b": {"first"}} {
		c.Propose(group, "last")
		require.Equal(c.T, append(want, "last"), c.Leader(group).Machine().(*fragileMachine).All())
	}
}

func TestAllMachinesOfADamagedEngineAreRebuiltOnceItCanBeSetAside(t *testing.T) {
	withEngineNode(t, func(t *testing.T, c *engineNode) {
		c.engine.refusesDiscard.Store(true)
		c.engine.damaged.Store(true)
		_, err := c.Leader("a").Append(t.Context(), replica.AppendOptions{Async: true}, []byte("second"))
		require.NoError(t, err)
		time.Sleep(3 * time.Second)
		require.Error(t, c.Nodes["n1"].Group("b").Serving())

		c.engine.refusesDiscard.Store(false)
		time.Sleep(10 * time.Second)
		c.requireRebuilt("first", "second")
	})
}

func TestAnEngineThatIsSetAsideIsKeptUntilEveryGroupIsRebuilt(t *testing.T) {
	withEngineNode(t, func(t *testing.T, c *engineNode) {
		c.restartWith(c.a, func() { c.engine.damaged.Store(true) })
		require.True(t, c.engine.HasDiscarded(), "b has not been opened")
		n := c.restartWith(c.a, func() {})
		require.True(t, c.engine.HasDiscarded(), "b has not been opened")
		_, err := n.OpenGroup(c.b)
		require.NoError(t, err)
		c.requireRebuilt("first")
	})
}

func TestAGroupThatFindsASharedEngineDamagedOpensAfterTheRepair(t *testing.T) {
	withEngineNode(t, func(t *testing.T, c *engineNode) {
		n := c.restartWith(c.a, func() {})
		c.engine.damaged.Store(true)
		_, err := n.OpenGroup(c.b)
		require.ErrorAs(t, err, new(*model.RepairingError))
		require.NoError(t, n.AwaitRepair(clustertest.Context(t), c.b.ID))
		_, err = n.OpenGroup(c.b)
		require.NoError(t, err)
		c.requireRebuilt("first")
	})
}
