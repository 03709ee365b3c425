package replica

import (
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/cluster/raftwire"
	"github.com/ledgerkv/ledgerkv/internal/node/links"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// inlet checks the messages of admitted peers, and hands them to the Raft loops.
type inlet struct{ node *Runtime }

// Inlet returns the receiver of the frames that admitted peers send.
func (n *Runtime) Inlet() inlet { return inlet{n} }

// Disconnected tells the cores that the messages in flight are lost.
func (v inlet) Disconnected(peer raft.NodeID, c transport.Class, dialed bool, err error) {
	v.node.Opts.Logger.Debug("disconnected", "peer", peer, "class", c, "dialed", dialed, "err", err)
	if c == transport.Control && dialed {
		v.node.Roster.LinkLost(peer)
	}
	if h := v.node.Opts.Hooks.Disconnected; h != nil {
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
	for _, r := range v.node.Replicas() {
		if !r.Failed() && !r.life.loading.Load() && r.inbox.push(report) {
			r.raftLoop.work.Add(r)
		} else {
			r.tell(peerUnreachable{peer})
		}
	}
}

// Receive checks a frame and hands its messages to the Raft loops of their groups. If the frame is
// malformed, the rest of it is ignored and the peer is disconnected.
func (v inlet) Receive(from raft.NodeID, c transport.Class, kind uint8, head, body []byte) {
	n := v.node
	if kind == links.KindPass { // It is not repeated once this node is admitted.
		n.Links.Passes.Receive(from, head)
		return
	}
	if !n.Self.Admitted() {
		return
	}
	isBeat := kind == links.KindTaggedBeat || kind == transport.KindBeat
	if !isBeat && kind != links.KindCluster { // Neither node may have met the cluster yet.
		n.records.SettleTimeline()
	}
	n.Links.NoteContact(from)
	var err error
	switch kind {
	case transport.KindMessages:
		err = v.messages(from, head, body)
	case links.KindTaggedBeat, transport.KindBeat:
		n.Links.ReceiveBeat(from, kind, head)
	case transport.KindCall:
		err = v.call(from, head, body)
	case links.KindCluster:
		err = n.events.Frame(from, head)
	case links.KindAges:
		err = v.ages(from, head, body)
	case kindProgress:
		v.progress(from, head)
	case kindCopyProgress:
		v.copyProgress(head)
	case transport.KindImage:
		n.snapshots.receive(from, head, body)
	}
	if err != nil {
		n.Opts.Logger.Warn("closing a connection that sent a malformed frame", "peer", from, "err", err)
		n.Links.Transport.Disconnect(from, c, err)
	}
}

func (v inlet) messages(from raft.NodeID, head, body []byte) error {
	reader := raftwire.NewMessageReader(from, v.node.ID(), head, body)
	frame := links.NewReceivedFrame(body)
	defer v.node.Links.ReleaseFrame(frame)
	for reader.Next() {
		m := *reader.Message()
		in := inbound{message: m, bytes: len(reader.Records())}
		if m.Type == raft.MsgAppend {
			before := len(frame.Records)
			all, err := splitRecords(frame.Records, &m, reader.Records())
			if err != nil {
				return err
			}
			frame.Records, in.records, in.frame = all, all[before:], frame
			frame.Users.Add(1)
		}
		if m.Type == raft.MsgSnapshot {
			continue // snapshots are announced on their own connection only
		}
		r := v.node.Replica(reader.Group())
		if r == nil || r.Failed() || !r.isSameGroup(from, reader.Mark()) { // Mark is the group's fingerprint
			continue
		}
		if m.Type == raft.MsgHeartbeat {
			r.lag.noteHeartbeat(&in.message)
		}
		if r.inbox.push(in) {
			r.raftLoop.work.Add(r)
		} else {
			v.node.ReportDropped(from, 1)
		}
	}
	return reader.Err()
}

// isSameGroup reports whether a peer means this group, and not another one that it has opened under
// the same id: their logs must not mix.
func (r *Replica) isSameGroup(peer raft.NodeID, fingerprint uint16) bool {
	if fingerprint == r.fingerprint {
		return true
	}
	if _, known := r.mismatchedPeers.LoadOrStore(peer, true); !known {
		r.Log.Error("a peer has opened another group under this id, with a different name, kind or segment size; "+
			"its messages for this group are ignored", "peer", peer, "here", r.opts.HeldGroup())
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

// Arriving is called by the TCP transport, several times a second, while it reads a large amount of data from a peer.
func (v inlet) Arriving(from raft.NodeID, c transport.Class) { v.node.Links.NoteArriving(from, c) }
