package links

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/cluster/raftwire"
	"github.com/ledgerkv/ledgerkv/internal/node/nodetest"
	"github.com/ledgerkv/ledgerkv/internal/node/process/processtest"
	"github.com/ledgerkv/ledgerkv/internal/node/roster"
	"github.com/ledgerkv/ledgerkv/internal/node/runs"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// replicas stands for a node's replicas, and keeps what it is told.
type replicas struct {
	members []raft.NodeID
	failed  bool
	heard   []string
}

func (r *replicas) Members() roster.Addresses {
	all := roster.Addresses{}
	for _, id := range r.members {
		all.Add(id, "memory:"+string(id))
	}
	return all
}

func (r *replicas) hear(event string, peer raft.NodeID) {
	r.heard = append(r.heard, event+" "+string(peer))
}

func (r *replicas) IsMember(id raft.NodeID) bool        { return slices.Contains(r.members, id) }
func (r *replicas) IsInCluster(id raft.NodeID) bool     { return r.IsMember(id) }
func (r *replicas) LacksSpace() bool                    { return false }
func (r *replicas) Failed() bool                        { return r.failed }
func (r *replicas) Unreachable(peer raft.NodeID)        { r.hear("unreachable", peer) }
func (r *replicas) Died(peer raft.NodeID)               { r.hear("died", peer) }
func (r *replicas) CallsLost(peer raft.NodeID)          { r.hear("calls lost", peer) }
func (r *replicas) SnapshotFramesLost(peer raft.NodeID) { r.hear("snapshot frames lost", peer) }
func (r *replicas) OpenGroups() []raft.GroupID          { return nil }
func (r *replicas) RolledBack()                         {}
func (r *replicas) WantTick()                           {}
func (r *replicas) SnapshotFramesSent()                 {}
func (r *replicas) AppendLost(peer raft.NodeID)         { r.hear("append lost", peer) }
func (r *replicas) AgesLost(peer raft.NodeID)           { r.hear("ages lost", peer) }

func (r *replicas) Unreadable(peer raft.NodeID, _ *ledger.CorruptionError, _ raft.Index) {
	r.hear("unreadable", peer)
}

// messageWire keeps the types of the messages that are sent on each class of connection. If err is set, it fails.
type messageWire struct {
	nodetest.Transport
	sent map[transport.Class][]raft.MessageType
	err  error
}

func (w *messageWire) Send(to raft.NodeID, class transport.Class, frames []transport.Frame) error {
	if w.err != nil {
		return w.err
	}
	for _, f := range frames {
		if f.Kind != transport.KindMessages {
			continue
		}
		for r := raftwire.NewMessageReader("n1", to, f.Head, nil); r.Next(); {
			w.sent[class] = append(w.sent[class], r.Message().Type)
		}
	}
	return nil
}

// fixture is the links of n1 to n2 and n3, without the rest of a node.
type fixture struct {
	*Links
	events *replicas
	source *Source
	wire   *messageWire
}

func newFixture(t *testing.T) *fixture {
	events := &replicas{members: []raft.NodeID{"n1", "n2", "n3"}}
	wire := &messageWire{sent: map[transport.Class][]raft.MessageType{}}
	p := New(processtest.New(nodetest.Options(3, disk.New(1), &nodetest.Clock{}, wire)), events)
	p.node.Roster.Reset(map[raft.NodeID]model.UUID{"n2": {2}, "n3": {3}})
	o := &p.node.Opts
	require.NoError(t, p.node.Runs.Load(runs.Options{FS: o.FS, Dir: o.Dir, Directory: p.node.Directory(),
		TickInterval: o.TickInterval, Logger: o.Logger, Node: events}, nil))
	require.NoError(t, p.OpenTransport())
	return &fixture{Links: p, events: events, source: &Source{Group: 1, Events: events}, wire: wire}
}

// pass lets time go by, and calls each before every tick.
func (f *fixture) pass(d time.Duration, each func()) {
	for range d / f.node.Opts.TickInterval {
		each()
		f.Tick(f.node.CountTick())
		processtest.Settle(f.node)
	}
}

func (f *fixture) send(types ...raft.MessageType) {
	for _, kind := range types {
		f.SendMessage(f.source, &raft.Message{Type: kind, From: "n1", To: "n2", Term: 1})
	}
	processtest.Settle(f.node)
}

func TestLinksToARemovedMemberStayUpForAWhile(t *testing.T) {
	f := newFixture(t)
	require.Equal(t, []raft.NodeID{"n2", "n3"}, f.PeerIDs())
	f.events.members = []raft.NodeID{"n1", "n2"}
	f.Refresh()
	f.pass(3*f.node.Opts.ElectionTimeout, func() {})
	require.True(t, f.IsPeer("n3"), "it has yet to learn that it was removed")
	f.pass(2*f.node.Opts.ElectionTimeout, func() {})
	require.Equal(t, []raft.NodeID{"n2"}, f.PeerIDs())
}
