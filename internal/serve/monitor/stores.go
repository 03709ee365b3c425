package monitor

import (
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
)

// machine returns the machine of a store that is serving, and otherwise nil.
func (g *Group) machine() *kvmachine.Machine {
	if g.Group == nil || !kvmachine.Runs(g.Group) || g.Group.Serving() != nil {
		return nil
	}
	return kvmachine.Of(g.Group)
}

const (
	// countInterval is how often countKeys looks for stores that have loaded a state.
	countInterval = time.Second
	// countRetry is the pause after a count that has failed.
	countRetry = time.Minute
)

// Expose starts the work that only metrics need. Call it when they become available to a reader;
// further calls do nothing. So a program that embeds a store without metrics never scans it.
func (m *Monitor) Expose() { m.counting.Do(func() { go m.countKeys() }) }

// countKeys counts the keys of each state that a store loads, one store at a time, so that no scrape
// has to. It ends with m.ctx. As with a sharedCall, Close does not wait for it.
func (m *Monitor) countKeys() {
	for pause := countInterval; ; {
		if clock.Sleep(m.ctx, pause) != nil {
			return
		}
		pause = countInterval
		for _, r := range m.replicas.all() {
			g := r.group.Load()
			machine := g.machine()
			if machine == nil {
				continue
			}
			// A machine that was closed or replaced meanwhile is no failure.
			if err := kvmachine.CountKeys(m.ctx, machine); err != nil && m.ctx.Err() == nil && g.machine() == machine {
				m.opts.Logger.Warn("the keys of a store could not be counted", "group", g.Name, "err", err)
				pause = countRetry
			}
		}
	}
}

// storeStats returns nil unless g is a store that is serving.
func storeStats(g *Group) *kvmachine.Stats {
	if machine := g.machine(); machine != nil {
		return new(kvmachine.StatsOf(machine))
	}
	return nil
}

// ofStores returns a family with a series for each store that is serving.
func ofStores(name, help string, value func(*kvmachine.Stats) uint64) family {
	return metric(name, "group", help, func(at *scrape) {
		for i, s := range at.stores {
			if s != nil {
				at.add(float64(value(s)), at.statuses[i].Group.Name)
			}
		}
	})
}

func storeKeys(at *scrape) {
	for i, s := range at.stores {
		if s != nil && s.KeysKnown {
			at.add(float64(s.Keys), at.statuses[i].Group.Name)
		}
	}
}

// space is the size of the device that holds the node's directory, in bytes.
type space struct{ free, total uint64 }

// measureSpace starts to look up the space. It returns nil while the node is being opened.
func (m *Monitor) measureSpace() *call[space] {
	n := m.node.Load()
	if n == nil {
		return nil
	}
	return m.space.start(func() (s space, err error) {
		s.free, s.total, err = n.Space()
		if err == nil {
			m.lastSpace.Store(new(s))
		}
		return s, err
	})
}

// ofDisk returns a family with one series, or none if the space is unknown.
func ofDisk(name, help string, value func(*space) uint64) family {
	return metric(name, "", help, func(at *scrape) {
		if at.disk != nil {
			at.add(float64(value(at.disk)))
		}
	})
}
