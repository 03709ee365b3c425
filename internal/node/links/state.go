package links

import (
	"slices"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// States returns the state of this node's peers, sorted by ID. It does not block.
func (p *Links) States() []model.PeerState {
	var all []model.PeerState
	for _, x := range p.table.Load().order {
		s := model.PeerState{ID: x.id, Addresses: slices.Clone(x.addresses), RoundTrip: p.RoundTrip(x.id)}
		if heard, now := x.lastContact.Load(), p.node.CurrentTick(); heard < now {
			s.Silent = time.Duration(now-heard) * p.node.Opts.TickInterval
		}
		report := p.reachOf(x)
		s.Hears, s.Misses = slices.Clone(report.hears), slices.Clone(report.misses)
		known, refusal, _ := p.node.Roster.Watch(x.id)
		s.Recognised = known.Recognised
		s.Accepted = known.CalledControl && known.CalledBulk
		s.Connected, s.Heard = known.Answered, !x.dead.Load()
		s.Hosts = strings.Fields(known.Hosts)
		if !s.Connected {
			s.Problem = p.connectionProblem(refusal, x.addresses)
		}
		all = append(all, s)
	}
	return all
}

// Reaches reports whether a node is connected, and was heard within a LeaderTimeout. Any goroutine.
func (p *Links) Reaches(id raft.NodeID) bool { return p.IsConnected(id) && !p.Dead(id) }

// IsConnected reports whether this node has an open connection to a peer. Any goroutine.
func (p *Links) IsConnected(id raft.NodeID) bool {
	_, connected := p.Met(id)
	return connected
}

// Met returns the UUID of the given peer's data directory, or the zero UUID if this node does not
// know it. The second result reports whether this node has an open connection to that peer, for
// example after StartInvite.
func (p *Links) Met(id raft.NodeID) (model.UUID, bool) {
	x := p.node.Roster.Get(id)
	isKnown := x.Directory != model.UUID{}
	return x.Directory, x.Answered || (isKnown && id == p.node.ID())
}

// IsAlive reports whether this node is connected to a member, or has heard from it lately. After a
// start, every member counts as just heard.
func (p *Links) IsAlive(id raft.NodeID) bool {
	if _, connected := p.Met(id); connected {
		return true
	}
	heard := p.LastContact(id)
	lostAfter := config.LostAfterTimeouts * p.node.Opts.ElectionTimeout
	return p.node.CurrentTick() < heard+uint64(lostAfter/p.node.Opts.TickInterval)
}

// LastContact returns the tick of a peer's last frame, or 0.
func (p *Links) LastContact(id raft.NodeID) uint64 {
	if x := p.find(id); x != nil {
		return x.lastContact.Load()
	}
	return 0
}

// PeerIDs returns the IDs of the peers in ascending order. The result must not be modified. Any goroutine.
func (p *Links) PeerIDs() []raft.NodeID { return p.table.Load().ids }

// DialedAddresses returns all addresses at which peers are dialed. Any goroutine.
func (p *Links) DialedAddresses() (all []string) {
	for _, x := range p.table.Load().order {
		all = append(all, x.addresses...)
	}
	return all
}

// HasLink reports whether our control link to a peer is up. Any goroutine.
func (p *Links) HasLink(id raft.NodeID) bool { return p.node.Roster.Get(id).Answered }

// AnnouncedFormat returns the highest format that a node, possibly this one, has announced. It
// returns 0 while our control link to the node is down.
func (p *Links) AnnouncedFormat(id raft.NodeID) uint32 {
	if id == p.node.ID() {
		return p.node.Opts.Format
	}
	return p.node.Roster.Get(id).Format
}

// AnnouncedProtocol returns the highest peer protocol that a node has announced, or 0 while it is
// not connected. Any goroutine.
func (p *Links) AnnouncedProtocol(id raft.NodeID) uint32 {
	return p.node.Roster.Get(id).Protocol
}

// CanQueryState reports whether a node can be sent a raft.MsgStateQuery. The node may be a voter that
// only newer configurations name, so it is dialed if it has called this one. Any goroutine.
func (p *Links) CanQueryState(id raft.NodeID) bool {
	if p.find(id) == nil && p.node.Roster.Get(id).Address != "" {
		p.NoteContact(id)
	}
	return p.HasLink(id)
}

// HeardSince reports whether a peer is connected, and has sent something after a tick. A peer that was cut off a
// moment ago still counts as alive, so only a new message proves anything.
func (p *Links) HeardSince(id raft.NodeID, tick uint64) bool {
	x := p.find(id)
	return x != nil && x.lastContact.Load() > tick && p.AnnouncedFormat(id) > 0
}

// ReportedApart reports whether one of two peers says that it misses the other.
func (p *Links) ReportedApart(a, b raft.NodeID) bool {
	says := func(who, missed raft.NodeID) bool {
		x := p.find(who)
		return x != nil && slices.Contains(p.reachOf(x).misses, missed)
	}
	return says(a, b) || says(b, a)
}

// Addr returns the address on which the node listens for peers, or "" if it has no peer port.
func (p *Links) Addr() string {
	if p.Transport == nil {
		return ""
	}
	return p.Transport.Addr()
}
