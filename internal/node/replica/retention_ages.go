package replica

import (
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// ages holds lower bounds for the ages of a log's entries, measured by the monotonic clock since
// a replica received them. The time of day and the entries' timestamps are never used: a clock
// that was set forward is indistinguishable from time that has passed. The ages file
// (retention_file.go) preserves the bounds across a restart, and retention_share.go passes them on. Raft loop.
type ages struct {
	// samples say where the log ended at certain times, oldest first. Dropping any of them is safe: it
	// only makes entries look younger.
	samples []ageSample
	// savedAt is when the samples were last loaded from the ages file or handed over to be saved.
	savedAt raft.Monotonic
	// lastData is the log's last data entry. If the log has none, it is at most the log's base.
	lastData raft.Index
}

// ageSample records that the log ended with the entry last, at the position end, at a given time.
type ageSample struct {
	at   raft.Monotonic
	last raft.EntryID
	end  raft.Position
	data raft.Index // ages.lastData at that time; not saved
}

const (
	// ageSteps is the resolution: an entry looks at most KeepFor/ageSteps younger than it is.
	ageSteps = 64
	// maxAgeSamples bounds the samples. There are about 2*ageSteps unless KeepFor was raised.
	maxAgeSamples = 256
)

// note records the log's present end.
func (a *ages) note(now raft.Monotonic, tip ledger.Tip, keep time.Duration) {
	if n := len(a.samples); n == 0 || a.samples[n-1].last != tip.ID {
		a.add(ageSample{now, tip.ID, tip.End, min(a.lastData, tip.ID.Index)}, keep)
	}
}

// add appends the newest sample, and drops those that are no longer needed.
func (a *ages) add(s ageSample, keep time.Duration) {
	if n := len(a.samples); n > 1 && s.at.Sub(a.samples[n-2].at) < keep/ageSteps {
		a.samples = a.samples[:n-1]
	}
	for len(a.samples) >= maxAgeSamples || (len(a.samples) > 1 && s.at.Sub(a.samples[1].at) >= keep) {
		a.samples = a.samples[1:]
	}
	a.samples = append(a.samples, s)
}

// truncate lowers the samples to the log's new end. Entries appended after it are new.
func (a *ages) truncate(tip ledger.Tip) {
	a.lastData = min(a.lastData, tip.ID.Index)
	for i := range a.samples { // A snapshot can end at a lower index, but at a higher position.
		a.samples[i].data = min(a.samples[i].data, a.lastData)
	}
	if i := slices.IndexFunc(a.samples, func(s ageSample) bool { return s.end >= tip.End }); i >= 0 {
		a.samples = append(a.samples[:i], ageSample{a.samples[i].at, tip.ID, tip.End, a.samples[i].data})
	}
}

// olderThan returns the position up to which entries are at least keep old; 0 if none is.
func (a *ages) olderThan(now raft.Monotonic, keep time.Duration) raft.Position {
	return a.expired(now, keep).end
}

// expired returns the newest sample that is at least keep old, or the zero sample.
func (a *ages) expired(now raft.Monotonic, keep time.Duration) (newest ageSample) {
	for _, s := range a.samples {
		if now.Sub(s.at) >= keep {
			newest = s
		}
	}
	return newest
}
