package replica

import (
	"errors"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/cluster/transfer"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/snapshot"
)

// sentSnapshot is a snapshot in transit to a peer, or one that has just arrived.
type sentSnapshot struct {
	peer  raft.NodeID
	group raft.GroupID
	// index is the entry after which the peer needs the log.
	index raft.Index
	// until is the time up to which the log after the snapshot is kept for the peer, once the
	// snapshot has arrived; 0 while it is in transit.
	until raft.Monotonic
	// probes is how often the peer was probed again instead of being sent another snapshot.
	probes int
}

// The log above a snapshot that a peer has received is kept for it for catchUpTime, or
// catchUpFactor times as long as the transfer took: the peer installs the snapshot, which takes
// longer the larger it is, and fetches what follows. Otherwise a log that is trimmed as fast as it
// is written would make the peer need one snapshot after another.
const (
	catchUpTime   = 10 * time.Second
	catchUpFactor = 3
)

// offer queues the sending of a snapshot to a peer. Any loop.
func (m *snapshots) offer(r *Replica, to raft.NodeID, term raft.Term) {
	m.tell(offerSnapshot{r, to, term})
}

// startOffer begins to send a peer the newest snapshot, or, in a log-only group, the base. The receiver treats the
// sender as the leader of that term, so nothing is sent for another term, nor after this node has stopped leading.
func (m *snapshots) startOffer(r *Replica, to raft.NodeID, term raft.Term) {
	if role := r.roles.load(); role.Role != raft.Leader || role.Term != term {
		return
	}
	if m.probeAgain(r, to) {
		return
	}
	o, err := r.snapshots.newOffer(to, term)
	if err != nil {
		if !errors.Is(err, errNoSnapshot) {
			r.Log.Warn("no snapshot to send", "peer", to, "err", err)
		}
		m.wantForPeer(r, to)
		m.tellAfter(failurePause, r, snapshotSent{peer: to})
		return
	}
	start := r.addLogBase(&o)
	m.sentSnapshots = append(m.sentSnapshots, sentSnapshot{peer: to, group: r.opts.ID, index: start})
	m.keepLogForPeers(r)
	m.offers.Offer(o)
}

// maxProbesAfterSnapshot is how often probeAgain probes a peer before it is sent another snapshot.
const maxProbesAfterSnapshot = 4

// probeAgain has the core probe a peer above the snapshot that it has just received, and reports
// whether it did. The peer's answers wait for its disk, so those from before the snapshot can arrive
// late and make it look as if it needed another.
func (m *snapshots) probeAgain(r *Replica, peer raft.NodeID) bool {
	for i, s := range slices.Backward(m.sentSnapshots) {
		if s.peer != peer || s.group != r.opts.ID {
			continue
		}
		if s.until == 0 || s.probes == maxProbesAfterSnapshot {
			return false
		}
		m.sentSnapshots[i].probes++
		r.tell(snapshotSent{peer: peer, at: raft.EntryID{Index: s.index}, ok: true})
		return true
	}
	return false
}

var errNoSnapshot = errors.New("there is no full snapshot at or above the base yet; one is being made")

func (s *snapshotState) newOffer(to raft.NodeID, term raft.Term) (transfer.Offer, error) {
	base := s.ledger.Base()
	o := transfer.Offer{Peer: to, Term: term}
	if s.store == nil {
		o.Meta = snapshot.BaseOnly(s.identity, base)
		return o, nil
	}
	meta, ok := s.store.Newest()
	if !ok || meta.Checkpoint || meta.Base.ID.Index < base.ID.Index {
		return o, errNoSnapshot
	}
	source, err := s.store.Open(meta)
	if err != nil {
		return o, err
	}
	o.Meta, o.Source = meta, source
	return o, nil
}

// sent ends an offer.
func (m *snapshots) sent(s transfer.Sent) {
	r := m.node.Replica(s.Group)
	if r == nil {
		return
	}
	i := slices.IndexFunc(m.sentSnapshots, func(o sentSnapshot) bool {
		return o.peer == s.Peer && o.group == s.Group && o.until == 0
	})
	if s.Err != nil {
		if i >= 0 {
			m.sentSnapshots = slices.Delete(m.sentSnapshots, i, i+1)
		}
		m.keepLogForPeers(r)
		r.Log.Warn("a snapshot did not reach its peer", "peer", s.Peer, "image", s.ID, "err", s.Err)
		m.tellAfter(failurePause, r, snapshotSent{peer: s.Peer, at: s.ID})
		return
	}
	base := s.ID
	if i >= 0 {
		base.Index = min(base.Index, m.sentSnapshots[i].index)
		now := m.node.Opts.Clock.Monotonic()
		m.sentSnapshots[i].until = now.Add(max(catchUpTime, catchUpFactor*now.Sub(s.Began)))
	}
	m.node.ReportSnapshot(s.Group, model.SnapshotSent, s.ID.Index)
	r.tell(snapshotSent{peer: s.Peer, at: base, ok: true})
}

// releaseKeptLog ends the time for which the log is kept for peers that install a snapshot.
func (m *snapshots) releaseKeptLog(now raft.Monotonic) {
	for i := 0; i < len(m.sentSnapshots); {
		o := m.sentSnapshots[i]
		if o.until == 0 || now < o.until {
			i++
			continue
		}
		m.sentSnapshots = slices.Delete(m.sentSnapshots, i, i+1)
		if r := m.node.Replica(o.group); r != nil {
			m.keepLogForPeers(r)
		}
	}
}

// keepLogForPeers keeps the log after snapshots that are in transit or have just arrived, because
// the peer needs those entries next.
func (m *snapshots) keepLogForPeers(r *Replica) {
	lowest := raft.Index(0)
	for _, o := range m.sentSnapshots {
		if o.group == r.opts.ID && (lowest == 0 || o.index < lowest) {
			lowest = o.index
		}
	}
	if r.snapshots.sending.Swap(uint64(lowest)) != uint64(lowest) {
		r.tell(freeLog{}) // a trim may have waited for the transfer to end
	}
}
