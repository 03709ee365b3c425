package node

import (
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/cluster/raftwire"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// receiver implements the transport's callbacks: it admits peers, checks their messages and hands
// them to the owners.
type receiver struct{ node *Node }

// Disconnected tells the cores that the messages in flight are lost.
func (v receiver) Disconnected(peer raft.NodeID, c transport.Class, dialed bool, err error) {
	v.node.opts.Logger.Debug("disconnected", "peer", peer, "class", c, "dialed", dialed, "err", err)
	if c == transport.Control && dialed {
		v.node.knownNodes.linkLost(peer)
	}
	if h := v.node.opts.Hooks.Disconnected; h != nil {
		h(peer, err)
	}
	if c == transport.Image {
		v.node.snapshots.disconnected(peer)
		return
	}
	v.node.failSentCalls(peer)
	// The report follows the peer's last messages through the inbox. If it overtook them, they would make a dead
	// leader look connected again, and the election would wait for the LeaderTimeout.
	report := inbound{message: raft.Message{From: peer}, disconnected: true}
	for _, r := range v.node.replicas() {
		if !r.failed() && !r.life.loading.Load() && r.inbox.push(report) {
			r.owner.work.add(r)
		} else {
			r.tellCore(func(core *raft.Core) { core.Unreachable(peer) })
		}
	}
}

// Receive checks a frame and hands its messages to the owners of their groups. If the frame is
// malformed, the rest of it is ignored and the peer is disconnected.
func (v receiver) Receive(from raft.NodeID, c transport.Class, kind uint8, head, body []byte) {
	n := v.node
	if kind == kindPass { // It is not repeated once this node is admitted.
		n.internals.Passes.receive(from, head)
		return
	}
	if !n.identity.admitted() {
		return
	}
	isBeat := kind == kindTaggedBeat || kind == transport.KindBeat
	if !isBeat && kind != kindCluster { // Neither node may have met the cluster yet.
		n.identity.settleTimeline()
	}
	n.peers.noteContact(from)
	var err error
	switch kind {
	case transport.KindMessages:
		err = v.messages(from, head, body)
	case kindTaggedBeat, transport.KindBeat:
		n.peers.receiveBeat(from, kind, head)
	case transport.KindCall:
		err = v.call(from, head, body)
	case kindCluster:
		err = n.catalog.receive(from, head)
	case kindAges:
		err = v.ages(from, head, body)
	case kindProgress:
		v.progress(from, head)
	case kindCopyProgress:
		v.copyProgress(head)
	case transport.KindImage:
		n.snapshots.receive(from, head, body)
	}
	if err != nil {
		n.opts.Logger.Warn("closing a connection that sent a malformed frame", "peer", from, "err", err)
		n.transport.Disconnect(from, c, err)
	}
}

func (v receiver) messages(from raft.NodeID, head, body []byte) error {
	reader := raftwire.NewMessageReader(from, v.node.ID(), head, body)
	frame := newReceivedFrame(body)
	defer v.node.releaseFrame(frame)
	for reader.Next() {
		m := *reader.Message()
		in := inbound{message: m, bytes: len(reader.Records())}
		if m.Type == raft.MsgAppend {
			before := len(frame.records)
			all, err := splitRecords(frame.records, &m, reader.Records())
			if err != nil {
				return err
			}
			frame.records, in.records, in.frame = all, all[before:], frame
			frame.users.Add(1)
		}
		if m.Type == raft.MsgSnapshot {
			continue // snapshots are announced on their own connection only
		}
		r := v.node.replica(reader.Group())
		if r == nil || r.failed() || !r.isSameGroup(from, reader.Mark()) { // Mark is the group's fingerprint
			continue
		}
		if m.Type == raft.MsgHeartbeat {
			r.lag.noteHeartbeat(&in.message)
		}
		if r.inbox.push(in) {
			r.owner.work.add(r)
		} else {
			v.node.reportDropped(from, 1)
		}
	}
	return reader.Err()
}

// isSameGroup reports whether a peer means this group, and not another one that it has opened under
// the same id: their logs must not mix.
func (r *replica) isSameGroup(peer raft.NodeID, fingerprint uint16) bool {
	if fingerprint == r.fingerprint {
		return true
	}
	if _, known := r.mismatchedPeers.LoadOrStore(peer, true); !known {
		r.log.Error("a peer has opened another group under this id, with a different name, kind or segment size; "+
			"its messages for this group are ignored", "peer", peer, "here", r.opts.heldGroup())
	}
	return false
}

// splitRecords splits the bytes of an append into records, and appends them to records. It verifies
// each record, their checksum chain, and that they are exactly the entries that the message names.
func splitRecords(records []ledger.Record, m *raft.Message, raw []byte) ([]ledger.Record, error) {
	// If the message names a wrong number of entries, that is detected below.
	records = slices.Grow(records, int(min(uint64(m.Last.Index-m.Prev.Index), uint64(len(raw)/raft.RecordHeaderSize))))
	at := m.Prev
	for len(raw) > 0 {
		rec, n, err := ledger.DecodeRecord(raw)
		if err != nil {
			return nil, err
		}
		if rec.ID.Index != at.Index+1 || rec.ID.Term < at.Term {
			return nil, fmt.Errorf("record %s after %s, expected the next index and no lower term", rec.ID, at)
		}
		if at != m.Prev && rec.PrevChecksum != records[len(records)-1].Checksum {
			return nil, fmt.Errorf("record %s does not chain to the one before", rec.ID)
		}
		records = append(records, rec)
		at, raw = rec.ID, raw[n:]
	}
	if at != m.Last {
		return nil, fmt.Errorf("records end at %s, the message says %s", at, m.Last)
	}
	return records, nil
}

// reportUnreachable tells every core that the connection to a peer has broken or does not exist.
func (n *Node) reportUnreachable(peer raft.NodeID) {
	for _, r := range n.replicas() {
		r.tellCore(func(core *raft.Core) { core.Unreachable(peer) })
	}
}

// HasLeft reports whether a peer has announced that it stops, so that the transport need not warn of its silence.
func (v receiver) HasLeft(peer raft.NodeID) bool {
	x := v.node.catalog.state().Node(peer)
	return x != nil && x.Leaving // The health checks report a voter that stays away.
}
