package controller

import (
	"io"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/cluster/raftwire"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/nodetest"
	"github.com/ledgerkv/ledgerkv/internal/node/process"
	"github.com/ledgerkv/ledgerkv/internal/node/process/processtest"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// OpenInstance opens a whole node. Package instance imports this one, so the external tests set it.
var OpenInstance func(config.Options) (*GroupLoader, io.Closer, error)

// handNode is n1 with a replica of one log. A test turns its loops, and says what n2 and n3 send.
type handNode struct {
	*Controller
	t     *testing.T
	disk  *disk.Disk
	clock *nodetest.Clock
	wire  *nodetest.Transport
	r     *replica.Replica
}

func newHandNode(t *testing.T) *handNode {
	h := &handNode{t: t, disk: disk.New(1), clock: &nodetest.Clock{}}
	h.open()
	return h
}

// open opens the node with what its disk holds.
func (h *handNode) open() {
	h.wire = &nodetest.Transport{}
	opts := nodetest.Options(3, h.disk, h.clock, h.wire)
	loader, node, err := OpenInstance(opts)
	require.NoError(h.t, err)
	h.t.Cleanup(func() { node.Close() })
	h.Controller = loader.node
	require.NoError(h.t, h.wire.AdmitPeers(opts))
	_, err = h.OpenGroup(nodetest.Log())
	require.NoError(h.t, err)
	h.r = h.Replica(nodetest.Log().ID)
	h.Self.SetState(process.StateFounder)
	h.WakeLoops()
}

// lead makes the node leader, with the entry of its term committed.
func (h *handNode) lead() {
	g, opts := h.r.Group(), nodetest.Log()
	for g.Role().Role != raft.PreCandidate {
		h.clock.Now += h.Opts.TickInterval
		h.Advance(1)
		processtest.Settle(h.Process)
	}
	for _, answer := range []raft.MessageType{raft.MsgPreVoteResp, raft.MsgVoteResp, raft.MsgAppendResp} {
		m := raft.Message{Type: answer, From: "n2", To: "n1", Term: 1, Last: h.r.Ledger.Last()}
		head := raftwire.AppendMessage(nil, opts.ID, config.Fingerprint(opts.HeldGroup()), &m, 0)
		h.wire.Handler.Receive("n2", transport.Control, transport.KindMessages, head, nil)
		processtest.Settle(h.Process)
	}
	require.True(h.t, g.Role().Ready)
}

// setPeersDead has the links judge the peers at a tick long after their last frames, or at one before.
func (h *handNode) setPeersDead(dead bool) {
	var tick uint64
	if dead {
		tick = 1000 * uint64(h.Opts.HeartbeatInterval/h.Opts.TickInterval)
	}
	h.Links.Tick(tick)
	require.Equal(h.t, dead, h.Links.Dead("n2"))
}
