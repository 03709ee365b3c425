package sim

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// bound is a time limit: a fixed time, a number of the longest round trip between connected nodes,
// a number of their longest flush, and the time in which the slowest path between them carries the queued bytes.
type bound struct {
	fixed      time.Duration
	roundTrips int
	flushes    int
}

// The bounds are listed in docs/internals/simulator.md.
var (
	// operationBound: a forwarded write or read takes two round trips, and may wait for an earlier
	// one. A follower may learn of a commit only with the next heartbeat.
	operationBound = bound{electionTimeout / 2, 4, 10}
	// transferBound: the target catches up, is told, wins the vote and commits an entry.
	transferBound = bound{electionTimeout / 2, 5, 0}
	// catchUpBound: the leader finds the end of the follower's log, and may offer it a snapshot.
	catchUpBound = bound{2 * electionTimeout, 10, 0}
	// settleBound is the time from a fault until all follow a ready leader. It allows for split votes.
	settleBound = bound{6 * electionTimeout, 10, 16}
	// strandedBound is the time from then until the writes that the old leader took have ended.
	// A leader that is cut off waits five election timeouts for their outcome after it has stepped down.
	strandedBound = bound{6 * electionTimeout, 2, 0}
	// stallBound is the time from when a leader's disk hangs until all follow a ready successor.
	stallBound = bound{fixed: raft.DefaultStallTimeout + 100*time.Millisecond}
	// hungBound is the time from when any disk hangs until the writes in progress have ended.
	hungBound = bound{fixed: stallBound.fixed + 5*electionTimeout + 200*time.Millisecond}
)

const (
	// mostTraffic is how many bytes a path may carry for each byte of data.
	mostTraffic = 1.2
	// checkEvery is how often a bound's condition is evaluated, in virtual time.
	checkEvery = 5 * time.Millisecond
)

// limit returns a bound's value for the connected nodes, while that many bytes are queued.
func (n *networkRun) limit(b bound, bytes int) time.Duration {
	roundTrip, bandwidth := time.Duration(0), int64(math.MaxInt64)
	paths := n.Plan.Network.Paths
	var flush time.Duration
	for _, from := range n.connected {
		flush = max(flush, from.slow.most)
		for _, to := range without(n.connected, from) {
			out, back := paths[from.number][to.number], paths[to.number][from.number]
			roundTrip = max(roundTrip, out.Delay+back.Delay)
			bandwidth = min(bandwidth, out.BytesPerSecond)
		}
	}
	wire := time.Duration(mostTraffic * float64(bytes) / float64(bandwidth) * float64(time.Second))
	return b.fixed + time.Duration(b.roundTrips)*roundTrip + time.Duration(b.flushes)*flush + wire
}

// within runs until missing, which names what has not happened yet, returns "". It fails if that
// takes longer than the bound, with that many bytes queued.
func (n *networkRun) within(b bound, bytes int, missing func() string) error {
	start, limit := n.Now(), n.limit(b, bytes)
	for {
		what := missing()
		if what == "" || n.violation != nil {
			return n.violation
		}
		if n.Now()-start > limit {
			return fmt.Errorf("availability: still waiting for %s after %v", what, limit.Round(time.Millisecond))
		}
		if err := n.pass(checkEvery); err != nil {
			return err
		}
	}
}

// pass lets time pass.
func (n *networkRun) pass(d time.Duration) error {
	end := n.Now() + d
	return n.run("time to pass", d+time.Second, func() bool { return n.Now() >= end })
}

// checkElection checks that a fault or a transfer explains each request for votes, in any group.
func (n *networkRun) checkElection(from *Server, group raft.GroupID, m *raft.Message) {
	if m.Type == raft.MsgVote && n.Now() > n.electionsUntil[group] && m.Term > n.decided[group] {
		n.violate(fmt.Errorf("availability: %s starts an election for term %d of group %d without a fault",
			from.id, m.Term, group))
	}
}

// countTraffic counts frames of any class that a node sends.
func (n *networkRun) countTraffic(from *Server, to raft.NodeID, frames []transport.Frame) {
	bytes := 0
	for _, f := range frames {
		bytes += len(f.Head)
		for _, part := range f.Body {
			bytes += len(part)
		}
	}
	n.traffic[way{from.number, n.number(to)}] += bytes
}

// checkTraffic checks what each path has carried since the counts were cleared.
func (n *networkRun) checkTraffic(data int) error {
	for _, from := range n.hosts {
		for _, to := range n.hosts {
			if sent := n.traffic[way{from.number, to.number}]; float64(sent) > mostTraffic*float64(data) {
				return fmt.Errorf("availability: %s has sent %s %d bytes for %d bytes of data; expected at most %v times",
					from.id, to.id, sent, data, mostTraffic)
			}
		}
	}
	return nil
}

// quorumReceives reports whether a leader only waits for slow paths: since it was last asked, bytes
// have reached voters that complete a quorum with those that have the next entry to commit. Only
// plans with a Network have such paths.
func (w *World) quorumReceives(l *host, at int, o *leadership) bool {
	if w.Plan.Network == nil {
		return false
	}
	if o.delivered == nil {
		o.delivered = make([]uint64, len(w.hosts))
	}
	var receiving []raft.NodeID
	for _, x := range w.hosts {
		delivered := l.transport.(meter).Delivered(x.id)
		if delivered > o.delivered[x.number] {
			receiving = append(receiving, x.id)
		}
		o.delivered[x.number] = delivered
	}
	if len(receiving) == 0 {
		return false
	}
	c := l.groups[at].Members().Configuration
	return isQuorum(&c, func(id raft.NodeID) bool {
		x := w.hosts[w.number(id)]
		return slices.Contains(receiving, id) || (x.up() && x.groups[at].Ledger().Last().Index > o.commit)
	})
}
