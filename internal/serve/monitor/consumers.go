package monitor

import "github.com/ledgerkv/ledgerkv/internal/store/kvmachine"

// ConsumerSummary describes the stream consumers of a store.
type ConsumerSummary struct {
	// Count is their number. Failing counts those that have an error or are at a gap.
	Count, Failing uint64
	// MaxLag is the largest lag, in messages.
	MaxLag uint64
	// Truncated means that the other fields cover only the consumers within the limits of a scan.
	Truncated bool

	// byName has the sums of the consumers with the same name.
	byName map[string]ConsumerMessages
}

// ConsumerMessages counts the unfinished messages of a consumer. Paused is its Lag while it is paused.
type ConsumerMessages struct{ Lag, Retrying, Delayed, Dead, Paused uint64 }

// Consumers beyond maxConsumerNames names are reported as otherConsumers, which is not a valid name.
const (
	maxConsumerNames = 100
	otherConsumers   = "(other)"
)

// Add includes a consumer.
func (s *ConsumerSummary) Add(name string, m ConsumerMessages) {
	s.Count++
	s.MaxLag = max(s.MaxLag, m.Lag)
	if s.byName == nil {
		s.byName = map[string]ConsumerMessages{}
	}
	if _, known := s.byName[name]; !known && len(s.byName) >= maxConsumerNames {
		name = otherConsumers
	}
	sum := s.byName[name]
	sum.Lag += m.Lag
	sum.Retrying += m.Retrying
	sum.Delayed += m.Delayed
	sum.Dead += m.Dead
	sum.Paused += m.Paused
	s.byName[name] = sum
}

// collectConsumerMessages leaves out the names of streams: they are data, and so private and unbounded.
func collectConsumerMessages(at *scrape) {
	for i, summary := range at.consumers {
		if summary == nil {
			continue
		}
		group := at.statuses[i].Group.Name
		for name, m := range summary.byName {
			at.add(float64(m.Lag), group, name, "lag")
			at.add(float64(m.Retrying), group, name, "retrying")
			at.add(float64(m.Delayed), group, name, "delayed")
			at.add(float64(m.Dead), group, name, "dead")
		}
	}
}

func collectPausedMessages(at *scrape) {
	for i, summary := range at.consumers {
		if summary == nil {
			continue
		}
		for name, m := range summary.byName {
			at.add(float64(m.Paused), at.statuses[i].Group.Name, name)
		}
	}
}

// scanConsumers starts a scan, or returns the one that is running. Closing the machine ends it. It
// returns nil unless the replica is a store whose state is readable and current.
func (m *Monitor) scanConsumers(r *observed) *call[ConsumerSummary] {
	g := r.group.Load().Group
	if g == nil || !kvmachine.Runs(g) || g.KeepingUp() != nil {
		return nil
	}
	return r.consumers.start(func() (ConsumerSummary, error) { return m.summarize(kvmachine.Of(g)) })
}

// BeforeConsumerScan makes every later scan call f first, so that a test can stall it. It must not
// be called during a scrape.
func BeforeConsumerScan(m *Monitor, f func()) {
	m.summarize = func(machine *kvmachine.Machine) (ConsumerSummary, error) {
		f()
		return summarizeConsumers(machine)
	}
}

// ofConsumers returns a family with a series for each store that was scanned. The others have none,
// because 0 would claim that all is well.
func ofConsumers(name, help string, value func(*ConsumerSummary) uint64) family {
	return metric(name, "group", help, func(at *scrape) {
		for i, summary := range at.consumers {
			if summary != nil {
				at.add(float64(value(summary)), at.statuses[i].Group.Name)
			}
		}
	})
}
