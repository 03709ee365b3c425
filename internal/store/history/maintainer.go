package history

import (
	"cmp"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/scan/inspect"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
)

// The default limits on the age and size of a store's history.
const (
	DefaultKeep  = 10 * time.Minute
	DefaultBytes = 128 << 20
)

const (
	// A store is sampled, and compacted if necessary, samplesPerPeriod times per retention period.
	// It is also sampled at least every maxSampleInterval, and after every SampleBytes written.
	samplesPerPeriod  = 10
	maxSampleInterval = 10 * time.Second
	SampleBytes       = 8 << 20
	// compactRetry is how often Maintain repeats a compaction entry until it is applied.
	compactRetry = 20 * time.Millisecond
	// LogInterval is how often the leader may log that the byte limit shortens the history.
	LogInterval = 10 * time.Minute
)

// Maintainer compacts the store of a group and drives its lease clock. All Stores of the group on
// this node share it. It implements replica.Maintainer.
type Maintainer struct {
	group *replica.Group
	// writtenSteps is Machine.written in units of SampleBytes at the last call of Urgent, and
	// leases is whether the store had any leases then. Both belong to the node's applier goroutine.
	writtenSteps uint64
	leases       bool

	// clock belongs to the node's owner loop.
	clock kvmachine.LeaseClock

	scans   scans
	watches slowWatches
	// file is nil until OpenFile is called.
	file atomic.Pointer[File]

	mu      sync.Mutex
	deletes deleteWatch
	// inherited has the ages of the revisions from before the restart, and from other replicas. ages has those too,
	// and the ones that a File adds.
	inherited, ages inspect.Ages
	// expectsOverride is set if KeepHistory was ever called. The configured limits then ignore inherited,
	// or they would compact at startup what the next call is meant to keep.
	expectsOverride bool
	// compactAt is when compact is next due, by the node's clock; 0 means at once. It is needed
	// because Maintain is called more often than that while there are leases.
	compactAt time.Duration
	// compactTo is the revision of the last compaction that was returned. The node drops an entry
	// while an earlier one is in flight, so it is returned again until the store has applied it.
	compactTo model.Revision
	// clockSkipped is set if a compaction displaced the last clock entry, so that the clock goes next.
	clockSkipped bool
	// own holds the limits with which the store was opened. isDefault is set if none were given,
	// but KeepHistory may still supply some.
	own       kvmachine.MemberSettings
	isDefault bool
	// configured applies own and the limits of the other members; see sharedLimits.
	configured *retention
	// log is nil without a host. Nothing is logged before quietUntil, by the node's clock.
	log        *slog.Logger
	quietUntil time.Duration
	// overrides are the limits of the running calls of KeepHistory, which replace configured.
	overrides []*retention
	// lastRevision is the revision at the last call of Maintain.
	lastRevision model.Revision
	// unheld is configured without the limits that members have raised for scans. expired is the result of Expired.
	unheld  retention
	expired model.Revision
}

// MaintainerOf returns the maintainer of a group, creating it if necessary, and configures it. log
// is the logger of the group's host, or nil.
func MaintainerOf(group *replica.Group, keep time.Duration, bytes uint64, log *slog.Logger) (*Maintainer, error) {
	first := &Maintainer{group: group, log: log}
	first.open(keep, bytes) // before the node calls Maintain
	m := group.Maintain(first)
	k, ok := m.(*Maintainer)
	if !ok {
		return nil, fmt.Errorf(
			"kv: group %q already has a maintainer of type %T; a store needs its own to compact its history",
			group.Name(), m)
	}
	if k != first {
		k.open(keep, bytes)
	}
	group.MaintainAlso(kvmachine.NewIndexer(group))
	return k, nil
}

// open sets the limits with which the store was opened. If both are zero, earlier limits are kept.
func (k *Maintainer) open(keep time.Duration, bytes uint64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	isDefault := keep == 0 && bytes == 0
	if k.configured == nil || !isDefault {
		k.own, k.isDefault = kvmachine.MemberSettings{Keep: keep, Bytes: bytes}, isDefault && k.log == nil
		k.configured, k.compactTo = newRetention(keep, bytes), 0
	}
}

// SetLimits replaces the limits with which the store was opened. The samples of its history stay valid.
func (k *Maintainer) SetLimits(keep time.Duration, bytes uint64) {
	k.mu.Lock()
	k.own.Keep, k.own.Bytes = keep, bytes
	k.compactAt, k.compactTo = 0, 0
	k.mu.Unlock()
	k.group.MaintainNow()
}

// KeepsFor returns the longest age limit of the history, or a negative time if there is none. The node calls it.
func (k *Maintainer) KeepsFor() time.Duration {
	k.mu.Lock()
	defer k.mu.Unlock()
	expires := func(h *retention) bool { return h.keep >= 0 }
	if len(k.overrides) > 0 && !slices.ContainsFunc(k.overrides, expires) {
		return -1 // The overrides replace the configured limit.
	}
	keep := k.configured.keep
	for _, h := range k.overrides {
		keep = max(keep, h.keep)
	}
	return keep
}

// Override applies the limits of a call of kv.Store.KeepHistory, until end is called.
func (k *Maintainer) Override(keep time.Duration, bytes uint64) (end func()) {
	h := newRetention(keep, bytes)
	k.begin(h)
	return func() { k.end(h) }
}

// begin applies the limits of a call of KeepHistory.
func (k *Maintainer) begin(h *retention) {
	k.mu.Lock()
	k.overrides = append(k.overrides, h)
	k.expectsOverride = true
	if k.isDefault { // the default must not compact between two calls
		k.own.Keep, k.configured, k.isDefault = -1, newRetention(-1, 0), false
	}
	k.compactAt, k.compactTo = 0, 0
	k.mu.Unlock()
	k.group.MaintainNow()
}

// end removes the limits that begin applied. Old samples of the configured limits are obsolete,
// because the store may have been compacted further since.
func (k *Maintainer) end(h *retention) {
	k.mu.Lock()
	k.overrides = slices.DeleteFunc(k.overrides, func(x *retention) bool { return x == h })
	k.configured.samples = nil
	k.compactAt, k.compactTo = 0, 0
	k.mu.Unlock()
	k.group.MaintainNow()
}

// Urgent reports whether SampleBytes more were written, or the lease clock has to start, stop,
// resume or expire a lease; see replica.Maintainer.
func (k *Maintainer) Urgent() bool {
	m := kvmachine.Of(k.group)
	steps := kvmachine.Written(m) / SampleBytes
	urgent := steps != k.writtenSteps
	k.writtenSteps = steps
	if urgent {
		k.mu.Lock()
		k.compactAt = 0
		k.mu.Unlock()
	}
	some, overdue := kvmachine.HasLeases(m)
	urgent = urgent || some != k.leases || overdue || kvmachine.PauseInterrupted(m)
	k.leases = some
	return urgent
}

// JoinWrite reports whether the lease clock has an entry for the flush of a write. The node calls it.
func (k *Maintainer) JoinWrite() bool { return k.clock.JoinWrite() }

// Upkeep returns an index after which the store has only kept its leases, and whether the lease clock
// is in a long pause. The node calls it.
func (k *Maintainer) Upkeep() (after node.Index, rare bool) {
	m := kvmachine.Of(k.group)
	return kvmachine.LastChange(m), kvmachine.InLongPause(m)
}

// Maintain returns the next entry of the lease clock or a compaction, if due; see replica.Maintainer.
func (k *Maintainer) Maintain(clock node.Clock, leads bool) (entry []byte, wait time.Duration) {
	now := time.Duration(clock.Monotonic())
	var term node.Term
	switch role := k.group.Role(); {
	case leads:
		term = role.Term
	case role.Leader == "":
		k.clock.NoLeader(now)
	}
	entry, wait = k.clock.Entry(kvmachine.Of(k.group), now, term, k.group.Applied())
	k.mu.Lock()
	defer k.mu.Unlock()
	if !leads || k.compactTo <= kvmachine.Of(k.group).Compacted() {
		k.compactTo = 0
	}
	next := k.compactAt - now
	switch {
	case k.compactTo != 0:
		k.clockSkipped = k.clockSkipped || entry != nil
		entry = kvmachine.AppendCompact(nil, k.compactTo)
	case entry != nil:
		k.clockSkipped = false
	case k.clockSkipped && leads && wait != 0:
		return nil, wait
	case wait == 0:
		if entry, wait = k.compact(clock, leads); entry == nil {
			return nil, wait
		}
	case next <= 0:
		entry, next = k.compact(clock, leads)
		next = cmp.Or(next, kvmachine.ClockInterval) // by then there are further entries
		k.compactAt = now + next
	}
	if k.compactTo != 0 {
		return entry, min(cmp.Or(wait, compactRetry), compactRetry)
	}
	return entry, max(min(wait, next), 1)
}

// compact samples the store. It returns an entry that compacts it, if one is due, and when to call
// again; 0 means after further entries. REQUIRES: mu.
func (k *Maintainer) compact(clock node.Clock, leads bool) (entry []byte, wait time.Duration) {
	m := kvmachine.Of(k.group)
	at := sample{revision: m.Revision()}
	// Read these after the revision, so that the revision is at least as old as they are.
	at.written, at.time = kvmachine.Written(m), time.Duration(clock.Monotonic())
	held := k.group.SnapshotBytes() / 2 // a snapshot holds the history, too
	histories := k.overrides
	k.expired = 0
	if len(histories) == 0 {
		shared, unheld := k.sharedLimits(m, true), k.sharedLimits(m, false)
		deleted := k.deletes.observe(kvmachine.StatsOf(m), k.group.Ledger().SegmentSize())
		if deleted && hasDefaultAge(k.own, shared) {
			shared.Keep, unheld.Keep = undoHistory, undoHistory
		}
		if unheld.Keep >= 0 {
			k.unheld.setLimits(unheld.Keep, unheld.Bytes)
			k.expired = k.unheld.observe(m, at, held)
		}
		k.configured.setLimits(shared.Keep, shared.Bytes)
		histories = []*retention{k.configured}
	}
	var forget model.Revision
	var strictest *retention
	pause, bounded := maxSampleInterval, false
	for _, h := range histories {
		mayGetLimits := k.isDefault && !leads && len(h.samples) == 0 // from an attached store's KeepHistory
		if h.keep < 0 || mayGetLimits {
			continue
		}
		if revision := h.observe(m, at, held); revision > forget {
			forget, strictest = revision, h
		}
		expired := min(model.Revision(k.inherited.At(h.keep).Revision), at.revision)
		if expired > forget && (h != k.configured || !k.expectsOverride) {
			forget = expired
			strictest = nil
		}
		pause, bounded = min(pause, max(h.keep/samplesPerPeriod, 1)), true
	}
	k.expired = max(k.expired, forget)
	forget = min(forget, k.scans.oldest(at, m.Compacted()))
	if leads && forget > m.Compacted() { // Only then, because this visits every watch.
		forget = min(forget, k.watches.oldest(at, kvmachine.OldestWatch(m)))
	}
	grown := at.revision != k.lastRevision
	k.lastRevision = at.revision
	switch {
	case !bounded, at.revision <= m.Compacted():
		return nil, 0 // There is nothing to compact, and a timer would keep an idle group from resting.
	case !leads && !grown:
		return nil, 0 // The leader compacts. A follower only samples new revisions, in case it takes over.
	}
	if forget > m.Compacted() && leads {
		entry, k.compactTo = kvmachine.AppendCompact(nil, forget), forget
		kvmachine.NoteRoutineCompaction(m, forget)
		k.logShortHistory(strictest, at.time, held)
	}
	return entry, pause
}

// Expired returns the revision to which the store would be compacted if no member had a scan.
func (k *Maintainer) Expired() model.Revision {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.expired
}

// logShortHistory logs a compaction to the oldest sample of h, if the byte limit has caused it.
// h is nil if an inherited age has. REQUIRES: mu.
func (k *Maintainer) logShortHistory(h *retention, now time.Duration, held uint64) {
	if h == nil {
		return
	}
	kept := now - h.samples[0].time
	if k.log == nil || kept >= h.keep || now < k.quietUntil {
		return
	}
	k.quietUntil = now + LogInterval
	k.log.Warn("the byte limit has cut the history short; raise keep_history_bytes to keep revisions for longer",
		"kept", kept.Round(time.Millisecond), "keep_history", h.keep, "limit_bytes", max(h.bytes, held),
		"revision", h.samples[0].revision)
}

// retention holds the limits of a store's history, and the samples that are needed to apply them.
type retention struct {
	keep    time.Duration // negative means forever
	bytes   uint64
	machine *kvmachine.Machine
	samples []sample
}

func newRetention(keep time.Duration, bytes uint64) *retention {
	h := &retention{}
	h.setLimits(keep, bytes)
	return h
}

// setLimits changes the limits, with the defaults for zero values. The samples stay valid.
func (h *retention) setLimits(keep time.Duration, bytes uint64) {
	h.keep, h.bytes = cmp.Or(keep, DefaultKeep), cmp.Or(bytes, DefaultBytes)
}

// sample is the state of a machine at a time.
type sample struct {
	time     time.Duration
	written  uint64
	revision model.Revision
}

// observe adds a sample and returns the newest revision that need not be kept, 0 if none is known.
// held is the size of the store in bytes. REQUIRES: h.keep is not negative.
func (h *retention) observe(m *kvmachine.Machine, now sample, held uint64) model.Revision {
	if m != h.machine {
		h.machine, h.samples = m, nil // a new machine counts from 0
	}
	most := max(h.bytes, held)
	over := func(m sample) bool { return now.time-m.time >= h.keep || now.written-m.written >= most }
	if n := len(h.samples); n == 0 || h.samples[n-1].revision != now.revision { // keep the earliest of each revision
		h.samples = append(h.samples, now)
	}
	for len(h.samples) > 1 && over(h.samples[1]) {
		h.samples = h.samples[1:]
	}
	if !over(h.samples[0]) {
		return 0
	}
	return h.samples[0].revision
}
