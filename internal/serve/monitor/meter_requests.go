package monitor

import (
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
)

// Access says whether a request reads or writes.
type Access uint8

// The kinds of access.
const (
	Reads Access = iota
	Writes
)

var accessNames = [...]string{"read", "write"}

// The outcomes of a request.
const (
	served = iota
	refused
	failed
)

var requestOutcomes = [...]string{"ok", "refused", "failed"}

// outcomeOf tells the failures of the service from the requests that are wrong or not allowed.
func outcomeOf(code rpc.Code) int {
	switch code {
	case rpc.CodeOK, rpc.CodeNotFound, rpc.CodeNoStream:
		return served
	case rpc.CodeNotLeader, rpc.CodeBusy, rpc.CodeUncertain, rpc.CodeDiskFull, rpc.CodeCorrupt, rpc.CodeClosed,
		rpc.CodeTimeout, rpc.CodeUnavailable, rpc.CodeFailed:
		return failed
	}
	return refused
}

// lane counts the reads or the writes of one shard.
//
// Reading the clock twice would slow an embedded get by a large part, so a busy lane times only some calls. Each
// stands for itself and for the untimed ones before it.
type lane struct {
	// untimed counts the calls that were served without being timed. They are not in outcomes. A call is timed once
	// untimed has reached due, and credited is its value at the last timed call.
	untimed, due, credited atomic.Uint64
	// timedAt is when that call began, by the monitor's uptime.
	timedAt  atomic.Int64
	outcomes [len(requestOutcomes)]atomic.Uint64
	latency  histogram
}

const (
	// A lane is busy while its calls begin less than busyInterval apart.
	busyInterval = time.Millisecond
	// maxUntimed is how many calls in a row a busy lane leaves untimed.
	maxUntimed = 63
)

func (l *lane) count(outcome int) uint64 {
	if outcome == served {
		return l.outcomes[served].Load() + l.untimed.Load()
	}
	return l.outcomes[outcome].Load()
}

// Reading is an embedded call that a Meter counts. The zero value counts nothing.
type Reading struct {
	lane  *lane
	shard uint8
	// weight is the number of calls that this one's latency stands for, or 0 if it is not timed.
	weight uint64
	began  time.Duration
}

// Begin starts to count an embedded call in r. Unless the store was idle, it neither blocks nor allocates. t must not
// be nil.
func (t *Meter) Begin(r *Reading, access Access) {
	a := t.account.Load() // This saves a get the call of open.
	if a == nil {
		a = t.open()
	}
	if a == nil {
		return
	}
	r.shard = uint8(shard())
	l := &a.shards[r.shard].lanes[access]
	r.lane = l
	if untimed := l.untimed.Load(); untimed >= l.due.Load() {
		r.startTiming(untimed, t.monitor.Uptime())
	}
}

// startTiming takes the weight at the start of a call. At the end, the fastest of concurrent calls would get it.
func (r *Reading) startTiming(untimed uint64, now time.Duration) {
	l := r.lane
	r.began = now
	r.weight = 1
	if credited := l.credited.Load(); untimed > credited && l.credited.CompareAndSwap(credited, untimed) {
		r.weight += untimed - credited
	}
	// The gaps grow step by step, so that a short burst does not leave the next minutes of a quiet store untimed.
	if since := now - time.Duration(l.timedAt.Swap(int64(now))); since < time.Duration(r.weight)*busyInterval {
		l.due.Store(untimed + min(r.weight, maxUntimed))
	}
}

// Untimed reports whether a Meter counts the call, but does not time it.
func (r *Reading) Untimed() bool { return r.lane != nil && r.weight == 0 }

// Served replaces both Request and Meter.End for an untimed call that has succeeded without waiting for messages.
// Their branches would be a noticeable part of a local get.
func (c *Counters) Served(verb rpc.Verb, r *Reading) {
	c.calls[r.shard].ok[verb].Add(1)
	r.lane.untimed.Add(1)
}

// End counts a call that Begin has started. The duration of one that waits for messages is no latency.
func (t *Meter) End(r *Reading, code rpc.Code, waits bool) {
	switch outcome := outcomeOf(code); {
	case r.lane == nil:
	case waits:
		r.lane.outcomes[outcome].Add(1)
	case r.weight > 0:
		r.lane.record(outcome, t.monitor.Uptime()-r.began, r.weight)
	case outcome == served:
		r.lane.untimed.Add(1)
	default:
		r.lane.outcomes[outcome].Add(1)
	}
}

func (l *lane) record(outcome int, took time.Duration, weight uint64) {
	l.outcomes[outcome].Add(1)
	l.latency.observeMany(storeBounds[:], took, weight)
}

// Request counts a request that its port has timed. waits is as for End.
func (t *Meter) Request(access Access, code rpc.Code, took time.Duration, waits bool) {
	a := t.open()
	if a == nil {
		return
	}
	l := &a.shards[shard()].lanes[access]
	if waits {
		l.outcomes[outcomeOf(code)].Add(1)
	} else {
		l.record(outcomeOf(code), took, 1)
	}
}

// TxnOutcome is how an attempt to commit a transaction has ended.
type TxnOutcome uint8

// The outcomes of a commit.
const (
	Committed TxnOutcome = iota
	Conflict
	Uncertain
	NotCommitted
)

var txnOutcomes = [...]string{"committed", "conflict", "uncertain", "failed"}

// Transaction counts an attempt to commit.
func (t *Meter) Transaction(outcome TxnOutcome) {
	if a := t.open(); a != nil {
		a.shards[shard()].transactions[outcome].Add(1)
	}
}

// storeBounds reach from an embedded get to a write that waits for an election.
var storeBounds = [...]time.Duration{
	time.Microsecond, 10 * time.Microsecond, 100 * time.Microsecond, 500 * time.Microsecond, time.Millisecond,
	2500 * time.Microsecond, 5 * time.Millisecond, 10 * time.Millisecond, 25 * time.Millisecond,
	100 * time.Millisecond, 500 * time.Millisecond, 2500 * time.Millisecond,
}

func storeRequests(at *scrape, u *storeUsage) {
	for access, counts := range u.requests {
		for outcome, n := range counts {
			at.add(float64(n), u.group, accessNames[access], requestOutcomes[outcome])
		}
	}
}

func storeLatencies(at *scrape, u *storeUsage) {
	for access := range u.latencies {
		at.addBuckets(&u.latencies[access], storeBounds[:], u.group, accessNames[access])
	}
}

func storeTransactions(at *scrape, u *storeUsage) {
	for outcome, n := range u.transactions {
		at.add(float64(n), u.group, txnOutcomes[outcome])
	}
}
