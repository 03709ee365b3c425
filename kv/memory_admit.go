package kv

import (
	"context"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/memlimit"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
)

const (
	// A write waits up to admitWait for other writes to end, or for another member to apply a delete. While
	// history is being compacted to free memory, it waits up to compactionWait, because a snapshot in progress
	// keeps that history. It checks every admitPoll.
	admitWait      = 250 * time.Millisecond
	compactionWait = 30 * time.Second
	admitPoll      = 5 * time.Millisecond
	// shortLeaseMargin is what short leases may take beyond the limit, since clients need one to delete data.
	shortLeaseMargin = 6 << 20
)

// admit fails with ErrQuota if a member has no memory for an entry. Otherwise it adds the entry's size to
// hostMemory.proposed, and the caller subtracts that once the outcome is known. REQUIRES: s has a host.
func (s *Store) admit(ctx context.Context, entry []byte) error {
	memory, size := s.host.memory, int64(len(entry))
	growth := growthEstimate{ctx: ctx, entry: entry}
	if err := s.admitRecords(&growth); err != nil {
		return err
	}
	for waited := time.Duration(0); ; waited += admitPoll {
		// The size is added first, so that concurrent writes can't all take the same memory.
		others := memory.proposed.Add(size) - size
		lacking, member, lasting := s.lacksMemory(&growth, others)
		if lacking == 0 {
			return nil
		}
		memory.proposed.Add(-size)
		patience := admitWait
		if lacking == noPuts && (memory.isCompacting() || member != s.host.opts.Node.ID) {
			patience = compactionWait
		}
		if lasting || waited >= patience || clock.Sleep(ctx, admitPoll) != nil {
			if !memory.inMemory && member == s.host.opts.Node.ID {
				return &InvalidError{Field: once.MemoryField, Err: ErrQuota, Problem: fmt.Sprintf(
					"node %s has no memory for more data, because btree stores in its process have filled it: "+
						"delete some of their data, switch them to kv.Pebble, or raise the memory limit", member)}
			}
			return memoryError(lacking, member)
		}
	}
}

// admitRecords fails with ErrQuota if this node has no memory for an entry's new leases or streams.
func (s *Store) admitRecords(growth *growthEstimate) error {
	m := s.replica.Current()
	if !kvmachine.HasManyRecords(m) {
		return nil
	}
	excess := s.host.memory.recordsExcess()
	switch {
	case excess >= 0 && growth.of(m).Records > 0:
	case excess >= shortLeaseMargin && growth.of(m).ShortLeases > 0:
	default:
		return nil
	}
	return &InvalidError{Field: once.MemoryField, Err: ErrQuota, Problem: fmt.Sprintf(
		"node %s has no memory for more leases or streams: revoke or delete some, or raise its memory limit",
		s.host.opts.Node.ID)}
}

// recordsExcess returns by how much the host is over its limit for leases and streams. It is negative below that.
func (m *hostMemory) recordsExcess() int64 {
	p := m.plan.Load()
	live, _ := m.budget.Data()
	switch {
	case p.heap == 0:
		return -1
	case m.inMemory:
		return live - p.data
	case m.budget.Tables() < p.heap/8:
		return -1 // A large cache can fill the budget by itself, and refusing these would gain little.
	}
	// With Pebble, they are a part of what is drawn.
	reserve := max(planMemory(p.limits, memlimit.Amount{}).buffers, p.heap/8)
	drawn := m.budget.Drawn()
	return drawn.Heap + live + reserve - p.limits.HeapBeside(memlimit.Amount{Outside: drawn.Outside})
}

// growthEstimate computes an entry's growth on first use, because that takes a read of each key.
type growthEstimate struct {
	ctx   context.Context // of the write
	entry []byte
	known bool
	value kvmachine.Growth
}

func (e *growthEstimate) of(m *kvmachine.Machine) kvmachine.Growth {
	if !e.known {
		e.value, e.known = kvmachine.GrowthOf(m, e.entry), true
		if session.GrantOf(e.ctx).Essential {
			e.value.Records = 0
			e.value.ShortLeases = 0
		}
	}
	return e.value
}

// lacksMemory returns the shortage that rules out an entry and the member that has it, or 0. pending is the size
// of the other writes in progress. lasting is set if waiting won't help.
func (s *Store) lacksMemory(growth *growthEstimate, pending int64) (_ memoryShortage, _ NodeID, lasting bool) {
	memory, m := s.host.memory, s.replica.Current()
	p := memory.plan.Load()
	live, history := memory.budget.Data()
	// Small entries take more memory than log, and the gap between copies and data covers that.
	if memory.inMemory && p.capacity > 0 && live+history+pending+int64(len(growth.entry)) >= p.copies {
		self, g := s.host.opts.Node.ID, growth.of(m)
		// A write is admitted while any memory is left. So the usage reaches the limit, and the other members
		// and the health checks learn of it. p.capacity leaves enough for the largest entry.
		switch {
		case g.Data > 0 && live+pending >= p.data:
			return noGrowth, self, live >= p.data
		case g.Copies > 0 && live+pending >= p.copies:
			return noCopies, self, live >= p.copies
		case g.Written > 0 && history+pending >= p.room(live):
			return noPuts, self, false
		case g.Progress > 0 && history >= p.room(live)+p.buffers/2:
			return noPuts, self, false // Consumers go on for longer, but their history is not free either.
		}
	}
	if memory.cachesCannotGrow() && noGrowth.rulesOut(growth.of(m)) {
		return noGrowth, s.host.opts.Node.ID, true
	}
	shortage, member := s.othersShortage(m)
	if shortage != 0 && shortage.rulesOut(growth.of(m)) {
		return shortage, member.Name(), false
	}
	return 0, "", false
}

// rulesOut reports whether a member with shortage s has no memory for an entry with growth g.
func (s memoryShortage) rulesOut(g kvmachine.Growth) bool {
	switch {
	case g.Copies > 0:
		return s >= noCopies // Copies stop first, so that a backlog can't take the last memory.
	case g.Data > 0 && s >= noGrowth:
		return true // The current keys fill their share, and no compaction frees that.
	case g.Records > 0 && s >= noGrowth:
		return true // Leases and streams are a part of that share.
	case g.Written > 0:
		return s >= noPuts // A put that only replaces a value still leaves the old one in the history.
	default:
		return false // Deletes, compactions and consumers' progress go on, because they end a shortage.
	}
}

// isCompacting reports whether the host has recently asked for a compaction to free memory.
func (m *hostMemory) isCompacting() bool {
	at := m.compactedAt.Load()
	return at != nil && time.Since(*at) < compactionWait
}

// memoryError is an ErrQuota, so that workers pause their copying as they do for a quota.
func memoryError(lacking memoryShortage, member NodeID) error {
	what, advice := "more data", "delete some"
	switch lacking {
	case noCopies:
		what = "more copies of messages"
	case noPuts:
		what, advice = "more data or history", "delete some, compact the store, lower keep_history_bytes"
	}
	return &InvalidError{Field: once.MemoryField, Err: ErrQuota, Problem: fmt.Sprintf(
		"node %s has no memory for %s: %s, raise its memory limit, or restart it on the same directory with "+
			`Options.Engine set to kv.Pebble (a server: "engine": "pebble"), which keeps the data on disk`,
		member, what, advice)}
}
