package behind

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Fault is a way in which the first node of a cluster stops applying entries.
type Fault struct {
	Name string
	// Leader is the index of the node that leads before the fault.
	Leader int
	// Permanent is set if Cluster.Repair does not end the fault.
	Permanent bool
	Begin     func(*Cluster)
}

// Faults are all that a Cluster can have.
var Faults = []Fault{
	{Name: "full leader", Begin: (*Cluster).Fill},
	{Name: "full follower", Leader: 1, Begin: (*Cluster).Fill},
	{Name: "leader whose write waits for space", Begin: (*Cluster).blockWrites},
	{Name: "stalled leader", Begin: func(c *Cluster) { c.flushes.shut() }},
	{Name: "stalled follower", Leader: 1, Begin: func(c *Cluster) { c.flushes.shut() }},
	{Name: "stuck machine", Leader: 1, Begin: (*Cluster).freeze},
	{Name: "heartbeats but no appends", Leader: 1, Begin: func(c *Cluster) { c.appends.shut() }},
	{Name: "cut off", Begin: func(c *Cluster) { c.Isolate(0) }},
	{Name: "removed", Leader: 1, Permanent: true, Begin: (*Cluster).remove},
	{Name: "failed", Permanent: true, Begin: (*Cluster).fail},
}

// Each runs a subtest for each fault, in a bubble with a new cluster. The test begins the fault.
func Each(t *testing.T, test func(t *testing.T, c *Cluster, f Fault)) {
	for _, f := range Faults {
		f.Run(t, test)
	}
}

// Run runs the subtest of one fault; see Each.
func (f Fault) Run(t *testing.T, test func(t *testing.T, c *Cluster, f Fault)) {
	t.Run(f.Name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { test(t, Start(t, f.Leader), f) })
	})
}

// Repair ends all faults that are not permanent.
func (c *Cluster) Repair() {
	c.flushes.open()
	c.appends.open()
	if thaw := c.thaw.Swap(nil); thaw != nil {
		(*thaw)()
	}
	c.Heal()
	c.disk.SetCapacity(0)
	c.disk.ClearFaults()
}

// freeze blocks the state machine of the first node's store.
func (c *Cluster) freeze() {
	thaw, err := kvmachine.Freeze(c.t.Context(), kvmachine.Of(bridge.Group(c.Store(0).Group())))
	require.NoError(c.t, err)
	c.thaw.Store(&thaw)
}

// Fill fills the first node's disk, and uses up the space that the logs have prepared.
func (c *Cluster) Fill() {
	c.disk.SetCapacity(1)
	for range 24 {
		c.write("filler", make([]byte, 12<<10))
	}
}

// blockWrites makes the disk refuse writes to space that was prepared, as a full copy-on-write file
// system does.
func (c *Cluster) blockWrites() {
	c.disk.Inject(disk.Fault{Ops: []disk.OpKind{disk.OpWrite}, Path: "*.seg", Err: fs.ErrNoSpace})
}

func (c *Cluster) remove() {
	for _, g := range c.Host(1).Node().Groups() {
		c.untilDone(func(ctx context.Context) error {
			_, err := g.ChangeMembers(ctx, []raft.MemberChange{{Kind: raft.RemoveMember, ID: c.ID(0)}}, nil)
			return err
		})
	}
}

func (c *Cluster) fail() {
	for _, g := range c.Host(0).Node().Groups() {
		_ = g.Fail(errors.New("a fault of the test")) // It returns its argument.
	}
}

// gate blocks callers while it is shut. The zero value is open.
type gate struct{ opened atomic.Pointer[chan struct{}] }

func (g *gate) shut() { g.opened.Store(new(make(chan struct{}))) }

func (g *gate) open() {
	if opened := g.opened.Swap(nil); opened != nil {
		close(*opened)
	}
}

func (g *gate) pass() {
	if opened := g.opened.Load(); opened != nil {
		<-*opened
	}
}

// lossyTransport drops the entries for the first node while a gate is shut.
type lossyTransport struct {
	*transport.TCP
	gate *gate
}

// Send implements transport.Transport.
func (t lossyTransport) Send(to node.NodeID, class transport.Class, frames []transport.Frame) error {
	if to == "n1" && class == transport.Bulk && t.gate.opened.Load() != nil {
		return nil
	}
	return t.TCP.Send(to, class, frames)
}
