package replica

import (
	"encoding/binary"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/loop"
	"github.com/ledgerkv/ledgerkv/internal/node/nodetest"
	"github.com/ledgerkv/ledgerkv/internal/node/process"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// handNode is a node whose loops a test turns by hand, among peers that are not there: the test
// says what they send.
type handNode struct {
	commitTimeout time.Duration // Options.CommitTimeout
	leaderTimeout time.Duration // Options.LeaderTimeout
	*wholeNode
	// receiver takes what a transport would bring.
	receiver transport.Handler
	wire     *nodetest.Transport
	t        *testing.T
	disk     *disk.Disk
	clock    *nodetest.Clock
	r        *Replica
	// turning are the loops whose turns are under way.
	turning []*loop.Loop
}

// link has the node's control link reach a peer.
func (h *handNode) link(id raft.NodeID) {
	hello := nodetest.Hello(id, h.Roster.Get(id).Directory[0])
	hello.Class = transport.Control
	require.NoError(h.t, h.receiver.Admit(hello, true))
}

func newHandNode(t *testing.T, size int, g config.GroupOptions) *handNode {
	return openHandNode(t, size, g, false)
}

// openHandNode is newHandNode for a node that may be one that joins.
func openHandNode(t *testing.T, size int, g config.GroupOptions, join bool) *handNode {
	h := &handNode{t: t, disk: disk.New(1), clock: &nodetest.Clock{}}
	h.open(size, g, join)
	return h
}

// open opens the node with what its disk holds.
func (h *handNode) open(size int, g config.GroupOptions, join bool) {
	t := h.t
	wire := &nodetest.Transport{}
	opts := nodetest.Options(size, h.disk, h.clock, wire)
	opts.Join = join
	opts.ScrubInterval = time.Hour // skipTicks counts them one by one
	opts.CommitTimeout = h.commitTimeout
	opts.LeaderTimeout = h.leaderTimeout
	n, err := openNode(opts)
	require.NoError(t, err)
	t.Cleanup(func() { n.Close() })
	require.NoError(t, wire.AdmitPeers(opts))
	group, err := n.OpenGroup(g)
	require.NoError(t, err)
	if !join {
		n.Self.SetState(process.StateFounder)
	}
	n.WakeLoops()
	h.wholeNode = n
	h.receiver = wire.Handler
	h.wire = wire
	h.r = group.r
}

// tick lets a tick pass and the Raft loop see it.
func (h *handNode) tick() {
	h.clock.Now += h.Opts.TickInterval
	h.runTick()
	h.raftLoops[0].loop.Turn()
}

// skipTicks advances the count of ticks, without the work that they bring.
func (h *handNode) skipTicks(d time.Duration) {
	for range d / h.Opts.TickInterval {
		h.CountTick()
	}
}

// loopNamed returns one of the node's loops, such as "peers" or "control-n2".
func (h *handNode) loopNamed(name string) *loop.Loop {
	h.t.Helper()
	all := h.AllLoops()
	i := slices.IndexFunc(all, func(l *loop.Loop) bool { return l.Name() == name })
	require.NotEqual(h.t, -1, i, "there is no loop %s", name)
	return all[i]
}

// settle turns every loop until none has anything to do. What a loop calls may settle the others:
// to them its turn takes long.
func (h *handNode) settle() {
	for busy := true; busy; {
		busy = false
		for _, l := range h.AllLoops() {
			if l.Ready() && !slices.Contains(h.turning, l) {
				h.turning = append(h.turning, l)
				l.Turn()
				h.turning = h.turning[:len(h.turning)-1]
				busy = true
			}
		}
	}
}

// say puts a peer's message into the inbox.
func (h *handNode) say(m raft.Message, records ...ledger.Record) {
	m.To = "n1"
	in := inbound{message: m, records: records}
	for _, r := range records {
		in.bytes += len(r.Raw)
	}
	require.True(h.t, h.r.inbox.push(in))
	h.raftLoops[0].work.Add(h.r)
}

// acked is n2's answer that it has the whole log.
func (h *handNode) acked() {
	h.say(raft.Message{Type: raft.MsgAppendResp, From: "n2", Term: h.r.roles.load().Term, Last: h.r.Ledger.Last()})
	h.settle()
}

// campaign makes the node a candidate in the next term, with its own vote durable.
func (h *handNode) campaign() {
	for h.r.roles.load().Role != raft.PreCandidate {
		h.tick()
	}
	h.say(raft.Message{Type: raft.MsgPreVoteResp, From: "n2", Term: h.r.roles.load().Term + 1})
	h.settle()
	require.Equal(h.t, raft.Candidate, h.r.roles.load().Role)
}

// lead makes the node leader, with the entry of its term committed.
func (h *handNode) lead() {
	if h.Opts.Peers[len(h.Opts.Peers)-1].ID == h.Opts.ID {
		for !h.r.roles.load().Ready {
			h.tick()
			h.settle()
		}
		return
	}
	h.campaign()
	h.say(raft.Message{Type: raft.MsgVoteResp, From: "n2", Term: h.r.roles.load().Term})
	h.settle()
	h.say(raft.Message{Type: raft.MsgAppendResp, From: "n2", Term: h.r.roles.load().Term, Last: h.r.Ledger.Last()})
	h.settle()
	require.True(h.t, h.r.roles.load().Ready)
}

func (h *handNode) submit(body string) *request.Pending {
	h.t.Helper()
	p, err := startAppend(&Group{h.r}, AppendOptions{}, []byte(body))
	require.NoError(h.t, err)
	return p
}

// appended is what a leader of a term sends to have entries of these kinds follow entry prev of the
// log, with what it has committed.
func (h *handNode) appended(
	term raft.Term, prev, commit raft.Index, kinds ...raft.Kind,
) (raft.Message, []ledger.Record) {
	h.t.Helper()
	at, err := h.r.Ledger.BaseAt(prev)
	require.NoError(h.t, err)
	m := raft.Message{Type: raft.MsgAppend, From: "n3", Term: term, Prev: at.ID, Last: at.ID, Commit: commit}
	var records []ledger.Record
	for _, kind := range kinds {
		m.Last = raft.EntryID{Index: m.Last.Index + 1, Term: term}
		var body []byte
		switch kind {
		case raft.KindData:
			body = make([]byte, 4000)
		case raft.KindTrim:
			body = raft.AppendTrim(nil, 1<<40)
		case raft.KindFormat:
			body = binary.LittleEndian.AppendUint32(nil, config.HighestFormat)
		case raft.KindConfig:
			members := h.Opts.Members()
			if h.Self.Joined() { // A leader names the directory of a node that it adds.
				members.Members[0].Directory = h.Directory()
			}
			body = raft.AppendConfiguration(nil, members)
		}
		segment := raft.Position(h.r.opts.SegmentSize)
		if left := segment - at.Position%segment; left < raft.Position(raft.RecordSize(len(body))) {
			at.Position += left
		}
		raw := ledger.AppendRecord(nil, &ledger.Record{ID: m.Last, Kind: kind, Time: at.LogTime,
			Position: at.Position, PrevChecksum: at.Checksum,
			Body: body, BodyCRC: ledger.BodyChecksum(body)})
		record, n, err := ledger.DecodeRecord(raw)
		require.NoError(h.t, err)
		at.Position, at.Checksum = at.Position+raft.Position(n), record.Checksum
		records = append(records, record)
	}
	return m, records
}
