package raft

import "time"

// ProgressState says how a leader replicates to a peer.
type ProgressState uint8

const (
	// Probe means that the leader is searching for the last entry that its log shares with the
	// peer's. The leader sends one empty append at a time.
	Probe ProgressState = iota
	// Replicate means that the leader sends appends without waiting for each response.
	Replicate
	// Snapshot means that the peer needs entries that the leader has trimmed or cannot read. The
	// core has asked its caller to send the peer a snapshot.
	Snapshot
)

// String returns "probe" for Probe, "replicate" for Replicate, and "image" for Snapshot.
func (s ProgressState) String() string {
	switch s {
	case Replicate:
		return "replicate"
	case Snapshot:
		return "image" // as the first release named it
	}
	return "probe"
}

// vote is a peer's response in the current election.
type vote uint8

const (
	unanswered vote = iota
	granted
	refused
)

// peer is another member of the active configuration, and the leader's view of it.
type peer struct {
	Member
	// vote belongs to the current election.
	vote vote
	// preVoted is the last term for which the peer has granted a pre-vote.
	preVoted Term

	// The fields below are used by a leader only.

	state ProgressState
	// match is the last entry known to match the leader's log and to be durable on the peer. next
	// is the first entry not sent yet.
	// Invariant: match < next.
	match, next Index
	matchTerm   Term
	// While paused is set, no probe is sent until the peer has answered the last one, or a heartbeat.
	paused bool
	// sentCommit is the highest commit index sent to the peer.
	sentCommit Index
	inflight   inflight
	// lastContact is when the peer last answered in this term, ackedRound the highest heartbeat round
	// that it answered.
	lastContact Monotonic
	ackedRound  uint64
	// roundTrip is how long its last answer to a heartbeat took, up to an ElectionTimeout.
	roundTrip time.Duration
	// flushes are the times that its latest acknowledgements took beyond the round trip.
	flushes [4]time.Duration
	// reportedLast is the peer's last entry by its latest heartbeat answer. progressAt is when match
	// or reportedLast last changed, or when the first unacknowledged append was sent. After
	// resendAfter without progress the leader checks whether an append was lost.
	reportedLast Index
	progressAt   Monotonic
	resendAfter  time.Duration
	// receivedAt is when the peer was last seen to receive what it needs next. It is valid if receives is set.
	receivedAt Monotonic
	receives   bool
	// leaseStart is when the latest heartbeat was sent that the peer answered with a vote promise.
	leaseStart Monotonic
	// quiet is true if the peer expects no more heartbeats.
	quiet bool
	// noSpace is true if the peer has no disk space for entries. declinedAt is when it last
	// declined leadership, or said that it would.
	noSpace    bool
	declinedAt Monotonic
	// declines is true if the peer's last heartbeat response said that it would refuse to lead.
	declines bool
	// willing is true if that response said that the peer is a volunteer; see Core.Volunteer.
	willing bool
	// steadySince is the time since which the peer has been continuously reachable and caught up.
	// It is kept up to date only while a voter has a higher priority than the leader.
	steadySince Monotonic
}

// probe forgets what was sent to the peer, and searches for the last common entry, starting at
// next. The probe is sent at once or, if paused is set, after the peer's next response.
func (p *peer) probe(next Index, paused bool) {
	if p.state == Replicate {
		p.receives = false // Something was lost, so the bytes that arrived may have been those of other groups.
	}
	p.state, p.next, p.paused = Probe, max(next, p.match+1), paused
	p.inflight.clear()
}

// disconnected forgets what was sent to the peer, and pauses until it responds.
func (p *peer) disconnected() {
	next := p.match + 1
	if p.state == Probe {
		// A new leader's match is 0. Searching from there would send a snapshot to a peer that has the log.
		next = p.next
	}
	p.probe(next, true)
}

func (p *peer) replicate() {
	p.state, p.next, p.paused = Replicate, p.match+1, false
	p.inflight.clear()
}

// inflight is the queue of appends that a peer has not acknowledged.
type inflight struct {
	appends []sentAppend
	bytes   uint64
}

type sentAppend struct {
	last   Index
	bytes  uint64
	sentAt Monotonic
}

func (f *inflight) clear() { f.appends, f.bytes = f.appends[:0], 0 }

func (f *inflight) add(last Index, bytes uint64, now Monotonic) {
	f.appends = append(f.appends, sentAppend{last, bytes, now})
	f.bytes += bytes
}

// acked removes the appends up to match.
func (f *inflight) acked(match Index) {
	n := 0
	for n < len(f.appends) && f.appends[n].last <= match {
		f.bytes -= f.appends[n].bytes
		n++
	}
	f.appends = f.appends[:copy(f.appends, f.appends[n:])]
}

// full reports whether the in-flight limits forbid sending more.
func (f *inflight) full(cfg *Config) bool {
	return len(f.appends) >= cfg.MaxInflightMessages || f.bytes >= cfg.MaxInflightBytes
}
