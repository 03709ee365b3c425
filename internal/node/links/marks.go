package links

import (
	"time"

	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// MarkOf returns what this node remembers of a peer, for the hello. Any goroutine.
func (p *Links) MarkOf(peer raft.NodeID) transport.Mark {
	directory, _ := p.node.Roster.Directory(peer)
	return p.node.Runs.MarkOf(directory)
}

// receiveMark records the mark that a peer's heartbeat has carried. Receiver.
func (p *Links) receiveMark(from raft.NodeID, mark []byte) {
	directory, _ := p.node.Roster.Directory(from)
	p.node.Runs.Receive(directory, mark, func() time.Duration {
		x := p.find(from)
		if x == nil {
			return 0
		}
		now := p.node.CurrentTick()
		return time.Duration(now-x.control.markedAt.Swap(now)) * p.node.Opts.TickInterval
	})
}

// announce schedules sending the current mark to a peer. Any goroutine.
func (p *peer) announce() {
	p.control.markDue.Store(true)
	p.control.loop.Notify()
}

// sendMark sends the node's mark if that is due. After an error, the next connection makes it due again.
func (l *link) sendMark() {
	if !l.markDue.Swap(false) {
		return
	}
	if mark, ok := l.peers.node.Runs.OwnMark(); ok {
		l.sendBeat(beatMark, mark[:])
	}
}

// AnnounceMark sends the node's present mark to all peers. Any goroutine.
func (p *Links) AnnounceMark() {
	for _, x := range p.table.Load().order {
		x.announce()
	}
}
