package links

import (
	"slices"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/cluster/codec"
	"github.com/ledgerkv/ledgerkv/raft"
)

// By itself, a node can't tell a peer that is down from one that only fails to reach it. So while any node misses
// a peer, the nodes tell each other whom they hear. The reports serve to explain, and for AwaitMembers.

const (
	// reachLifetime is for how many election timeouts a report counts. It is repeated after one.
	reachLifetime = 4
	// maxReachBytes bounds a report.
	maxReachBytes = 64 << 10
)

// reach is a node's report about its peers. It is immutable once it is shared.
type reach struct {
	hears, misses []raft.NodeID
	// at is the tick at which this node made or received the report.
	at uint64
}

func (r *reach) code(c *codec.Coder) {
	codec.List(c, &r.hears, codec.String[raft.NodeID])
	codec.List(c, &r.misses, codec.String[raft.NodeID])
}

// linkReach holds the reports of a control link.
type linkReach struct {
	// due is the encoded report to send. Ticker to the link's loop.
	due atomic.Pointer[[]byte]
	// received is the peer's last report. Written by the receiver; any goroutine may read it.
	received atomic.Pointer[reach]
}

// reachOf returns a peer's report, which is empty unless it is recent. Any goroutine.
func (p *Links) reachOf(x *peer) reach {
	r := x.control.reach.received.Load()
	if r == nil || x.dead.Load() || r.at+reachLifetime*p.node.ElectionTicks() < p.node.CurrentTick() {
		return reach{}
	}
	return *r
}

// misses reports whether this node misses a peer. That takes an election timeout longer than to count it as dead,
// so a node that has stopped is never missed by one peer while another still hears it. Any goroutine.
func (p *Links) misses(x *peer) bool {
	silence := uint64(p.node.Opts.LeaderTimeout/p.node.Opts.TickInterval) + p.node.ElectionTicks()
	return x.lastContact.Load()+silence < p.node.CurrentTick()
}

// shareReach reports to all peers while any node misses one, and once more when that ends. Ticker.
func (p *Links) shareReach(now uint64) {
	n, all := p.node, p.table.Load().order
	troubled := slices.ContainsFunc(all, func(x *peer) bool { return p.misses(x) || len(p.reachOf(x).misses) > 0 })
	if !troubled && len(p.shared.misses) == 0 {
		return
	}
	if !n.Self.Admitted() {
		return // It ignores all frames, so it would miss everyone.
	}
	r := reach{at: now}
	for _, x := range all {
		if p.misses(x) {
			r.misses = append(r.misses, x.id)
		} else if x.lastContact.Load()+n.ElectionTicks() >= now {
			r.hears = append(r.hears, x.id)
		}
	}
	same := slices.Equal(r.hears, p.shared.hears) && slices.Equal(r.misses, p.shared.misses)
	if same && now < p.shared.at+n.ElectionTicks() {
		return
	}
	p.shared = r
	report := codec.Encode(r.code)
	for _, x := range all {
		x.control.reach.due.Store(&report)
		x.control.loop.Notify()
	}
}

// sendReach sends the report that is due. A link that is down drops it.
func (l *link) sendReach() {
	if report := l.reach.due.Swap(nil); report != nil {
		l.sendBeat(beatReach, *report)
	}
}

// receiveReach keeps the report that a node heartbeat has carried. It ignores one that it can't decode, which a
// later release may have sent. Receiver.
func (p *Links) receiveReach(from raft.NodeID, report []byte) {
	if len(report) > maxReachBytes {
		return
	}
	r := &reach{at: p.node.CurrentTick()}
	if x := p.find(from); x != nil && codec.Decode(report, r.code) == nil {
		x.control.reach.received.Store(r)
	}
}
