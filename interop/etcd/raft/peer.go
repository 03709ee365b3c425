package interop

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	stdlog "log"
	"time"

	"go.etcd.io/raft/v3"
	etcd "go.etcd.io/raft/v3/raftpb"

	"github.com/ledgerkv/ledgerkv/internal/harness/rafttest"
	ours "github.com/ledgerkv/ledgerkv/raft"
)

// peer adapts an etcd/raft node to rafttest.Core. It uses asynchronous storage writes: messages
// that must wait for durability are the responses of a storage append, which map to our SendSynced
// and Synced.
type peer struct {
	// Core is nil. It supplies the methods that a static schedule does not call: those for
	// snapshots and membership changes.
	rafttest.Core

	names  names
	id     ours.NodeID
	config ours.ConfigurationEntry
	node   *raft.RawNode
	log    *log

	started bool
	clock   ours.Monotonic
	// out is the next output, and handed the last entry that the caller's log has. seq, said and
	// stated are the latest output's number, soft state and hard state.
	out    ours.Output
	handed ours.Index
	seq    uint64
	said   standing
	stated ours.HardState
	// own are the messages to the node itself that wait for the next output to be durable. waiting
	// are those of outputs that were already taken.
	own     []*etcd.Message
	waiting []storageAppend
	// applying are entries that the node has handed out to be applied, not known to be applied yet.
	applying         []*etcd.Message
	applied, toApply ours.Index
}

// storageAppend holds the messages to deliver to the node once an output is durable.
type storageAppend struct {
	seq       uint64
	responses []*etcd.Message
}

type standing struct {
	commit ours.Index
	term   ours.Term
	role   ours.Role
	leader ours.NodeID
}

// tick is the interval between ticks, by which our timeouts are converted to numbers of ticks.
const tick = ours.DefaultHeartbeatInterval / 5

// electionTimeout is the default of the core.
const electionTimeout = 500 * time.Millisecond

// newPeer starts an etcd/raft node from our durable state, with settings equivalent to ours.
func newPeer(cfg ours.Config, at ours.Restart, entries []ours.Entry) (*peer, error) {
	n := namesOf(at.Base.Configuration)
	l, err := newLog(&at, entries, n)
	if err != nil {
		return nil, err
	}
	node, err := raft.NewRawNode(&raft.Config{
		ID: n.number(cfg.ID), ElectionTick: int(electionTimeout / tick),
		HeartbeatTick: int(ours.DefaultHeartbeatInterval / tick),
		Storage:       l, AsyncStorageWrites: true, MaxSizePerMsg: cfg.MaxAppendBytes, MaxCommittedSizePerReady: 1 << 20,
		MaxInflightMsgs: cfg.MaxInflightMessages, CheckQuorum: true, PreVote: true, DisableProposalForwarding: true,
		Logger: &raft.DefaultLogger{Logger: stdlog.New(io.Discard, "", 0)},
	})
	if err != nil {
		return nil, err
	}
	p := &peer{names: n, id: cfg.ID, config: ours.ConfigurationEntry{Configuration: at.Base.Configuration},
		node: node, log: l,
		handed: l.last().Index, stated: at.State}
	p.said = p.standing()
	return p, nil
}

// Tick delivers as many ticks as fit into the elapsed time. The first call sets the clock.
func (p *peer) Tick(now ours.Monotonic) {
	if !p.started {
		p.started, p.clock = true, now
	}
	for ; p.clock.Add(tick) <= now; p.clock = p.clock.Add(tick) {
		p.node.Tick()
		p.absorb()
	}
}

// Step handles a message from either kind of peer. Messages with no equivalent in etcd/raft are
// dropped, as if the network had lost them.
func (p *peer) Step(m ours.Message, entries []ours.Entry) error {
	switch {
	case m.Type == ours.MsgReadIndex && p.standing().role != ours.Leader: // etcd/raft would forward it
		return nil
	case m.Type == ours.MsgWake: // a search for the leader; etcd/raft's leader is never quiet
		return nil
	case (m.Type == ours.MsgReadIndexResp || m.Type == ours.MsgTransfer) && m.Reject: // etcd/raft has no such rejection
		return nil
	}
	t, err := p.names.toTheirs(&m, entries)
	if err != nil {
		return err
	}
	defer p.absorb()
	return p.node.Step(t)
}

// Propose appends a batch to the leader's log. It does not set the entries' IDs.
func (p *peer) Propose(batch []ours.Entry) error {
	t := entriesToTheirs(batch)
	for _, e := range t {
		e.Index, e.Term = nil, nil
	}
	defer p.absorb()
	err := p.node.Step(&etcd.Message{Type: etcd.MsgProp.Enum(), From: new(p.names.number(p.id)), Entries: t})
	if errors.Is(err, raft.ErrProposalDropped) {
		return &ours.NotLeaderError{Leader: p.said.leader}
	}
	return err
}

// ReadIndex is for leaders, as ours is.
func (p *peer) ReadIndex(id ours.ReadID) error {
	if err := p.mustLead(); err != nil {
		return err
	}
	return p.ForwardRead(id)
}

// ForwardRead is for any member that knows a leader.
func (p *peer) ForwardRead(id ours.ReadID) error {
	if p.standing().leader == ours.None {
		return &ours.NotLeaderError{}
	}
	p.node.ReadIndex(readContext(id))
	p.absorb()
	return nil
}

// LeaseRead always fails. etcd/raft's leases are neither requested nor promised explicitly, so ours
// would not trust them.
func (p *peer) LeaseRead(ours.Monotonic) (ours.Index, bool) { return 0, false }

// Wake does nothing: etcd/raft's groups never go quiet, and ours must not in this test.
func (p *peer) Wake() {}

// Unreadable does nothing: etcd/raft's leaders read entries from memory.
func (p *peer) Unreadable(ours.NodeID, bool) {}

// DiskStalled does nothing: etcd/raft's leaders don't monitor their disks.
func (p *peer) DiskStalled(bool) {}

// Transfer starts a leadership transfer.
func (p *peer) Transfer(to ours.NodeID) error {
	if err := p.mustLead(); err != nil {
		return err
	}
	if m, _ := p.config.Configuration.Member(to); !m.Voter {
		return ours.ErrNotVoter
	}
	p.node.TransferLeader(p.names.number(to))
	p.absorb()
	return nil
}

// Resign is not supported by etcd/raft.
func (p *peer) Resign(string) error { return errors.ErrUnsupported }

func (p *peer) mustLead() error {
	if s := p.standing(); s.role != ours.Leader {
		return &ours.NotLeaderError{Leader: s.leader}
	}
	return nil
}

// Unreachable reports a broken connection to the node.
func (p *peer) Unreachable(id ours.NodeID) {
	if id != p.id {
		p.node.ReportUnreachable(p.names.number(id))
		p.absorb()
	}
}

// Synced delivers the node's messages to itself that waited for the outputs up to seq.
func (p *peer) Synced(seq uint64) {
	for len(p.waiting) > 0 && p.waiting[0].seq <= seq {
		responses := p.waiting[0].responses
		p.waiting = p.waiting[1:]
		for _, m := range responses {
			p.tell(m)
		}
	}
}

// Applied answers the storage applies up to i.
func (p *peer) Applied(i ours.Index) {
	p.applied = i
	p.answerApplies()
}

func (p *peer) answerApplies() {
	for len(p.applying) > 0 {
		m := p.applying[0]
		if idOf(m.GetEntries()[len(m.GetEntries())-1]).Index > p.applied {
			return
		}
		p.applying = p.applying[1:]
		for _, r := range m.GetResponses() {
			p.tell(r)
		}
	}
}

// tell delivers a message from the node's own storage or from the node itself.
func (p *peer) tell(m *etcd.Message) {
	if err := p.node.Step(m); err != nil {
		panic(fmt.Sprintf("interop: %s refuses its own %s: %v", p.id, m.GetType(), err))
	}
	p.absorb()
}

// absorb moves the node's pending work into the next output. It is called after every input to the
// node, so that messages are translated against the log as it was when they were created.
func (p *peer) absorb() {
	for p.node.HasReady() {
		rd := p.node.Ready()
		for _, m := range rd.Messages {
			if m.GetType() == etcd.MsgStorageAppend {
				p.write(m.GetEntries())
			}
		}
		for _, r := range rd.ReadStates {
			p.out.Reads = append(p.out.Reads, ours.Read{ID: readOf(r.RequestCtx), Index: ours.Index(r.Index)})
		}
		for _, m := range rd.Messages {
			p.dispatch(m)
		}
	}
	p.answerApplies()
}

// write adds entries to the next output. They replace any entries at or after their first index.
func (p *peer) write(entries []*etcd.Entry) {
	if len(entries) == 0 {
		return
	}
	first := idOf(entries[0]).Index
	o := &p.out
	for len(o.Append) > 0 && o.Append[len(o.Append)-1].ID.Index >= first {
		o.Append = o.Append[:len(o.Append)-1]
	}
	if first <= p.handed {
		o.Truncate, p.handed = first, first-1
	}
	o.Append = append(o.Append, entriesToOurs(entries)...)
	if err := p.log.write(entries); err != nil {
		panic(fmt.Sprintf("interop: %s: %v", p.id, err))
	}
}

// dispatch routes one of the node's messages.
func (p *peer) dispatch(m *etcd.Message) {
	switch m.GetType() {
	case etcd.MsgStorageAppend:
		for _, r := range m.GetResponses() {
			if r.GetTo() == p.names.number(p.id) {
				p.own = append(p.own, r)
			} else {
				p.out.SendSynced = append(p.out.SendSynced, p.translate(r))
			}
		}
	case etcd.MsgStorageApply:
		p.checkApply(m.GetEntries())
		p.applying = append(p.applying, m)
	case etcd.MsgPreVote, etcd.MsgVote:
		p.out.SendSynced = append(p.out.SendSynced, p.translate(m))
	default:
		p.out.Send = append(p.out.Send, p.translate(m))
	}
}

func (p *peer) translate(m *etcd.Message) ours.Message {
	t, err := p.names.toOurs(m, p.log)
	if err != nil {
		panic(err)
	}
	if t.Type == ours.MsgReadIndex {
		t.Term = p.standing().term
	}
	return t
}

// checkApply checks that the entries that the node hands out to be applied continue its log from
// the last applied entry. The harness's state machines apply the log itself.
func (p *peer) checkApply(entries []*etcd.Entry) {
	for _, e := range entries {
		p.toApply++
		held, err := p.log.Entries(uint64(p.toApply), uint64(p.toApply)+1, 1)
		if err != nil || idOf(held[0]) != idOf(e) || idOf(e).Index != p.toApply ||
			!bytes.Equal(held[0].GetData(), e.GetData()) {
			panic(fmt.Sprintf("law 4: %s hands out %s to be applied; its log has %v (%v) at %d",
				p.id, idOf(e), held, err, p.toApply))
		}
	}
}

func (p *peer) standing() standing {
	b := p.node.BasicStatus()
	s := standing{
		commit: ours.Index(b.HardState.GetCommit()), term: ours.Term(b.HardState.GetTerm()),
		leader: p.names.id(b.Lead),
	}
	switch b.RaftState {
	case raft.StateLeader:
		s.role = ours.Leader
	case raft.StateCandidate:
		s.role = ours.Candidate
	case raft.StatePreCandidate:
		s.role = ours.PreCandidate
	case raft.StateFollower:
		s.role = ours.Follower
		if !p.config.Configuration.IsVoter(p.id) {
			s.role = ours.Learner
		}
	}
	return s
}

func (p *peer) hardState() ours.HardState {
	b := p.node.BasicStatus()
	return ours.HardState{Term: ours.Term(b.HardState.GetTerm()), Vote: p.names.id(b.HardState.GetVote())}
}

// HasOutput reports whether Output would return anything new.
func (p *peer) HasOutput() bool {
	o := &p.out
	return len(o.Append)+len(o.Send)+len(o.SendSynced)+len(o.Reads)+len(p.own) > 0 ||
		p.standing() != p.said || p.hardState() != p.stated
}

// Output returns the work that has accumulated since the last call.
func (p *peer) Output() ours.Output {
	o := p.out
	p.out = ours.Output{}
	p.seq++
	p.said, p.handed = p.standing(), p.log.last().Index
	o.Seq, o.Commit, o.Role, o.Leader, o.Term, o.Configuration =
		p.seq, p.said.commit, p.said.role, p.said.leader, p.said.term, p.config
	if h := p.hardState(); h != p.stated {
		o.State, p.stated = &h, h
	}
	if len(p.own) > 0 {
		p.waiting, p.own = append(p.waiting, storageAppend{p.seq, p.own}), nil
	}
	return o
}

// Status returns the parts of the node's state that the harness uses.
func (p *peer) Status() ours.Status {
	s := p.standing()
	st := ours.Status{ID: p.id, Role: s.role, Leader: s.leader, State: p.hardState(),
		Last: p.log.last(), Commit: s.commit, Applied: p.applied,
		Configuration: p.config, Uncommitted: uint64(p.log.last().Index - s.commit)}
	if s.role != ours.Leader {
		return st
	}
	st.TermStart = st.Last.Index + 1
	for i := st.Last.Index; i > 0 && p.log.id(i).Term == s.term; i-- {
		st.TermStart = i
	}
	return st
}
