package memory

import (
	"context"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/memlimit"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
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

// Admit fails with ErrQuota if a member of a store's group has no memory for an entry. It may wait for memory first.
// Otherwise it counts the entry as proposed, until the caller knows the outcome and calls Finish.
func (a *Account) Admit(ctx context.Context, group *replica.Group, entry []byte) error {
	size := int64(len(entry))
	growth := growthEstimate{ctx: ctx, entry: entry}
	if err := a.admitRecords(group, &growth); err != nil {
		return err
	}
	for waited := time.Duration(0); ; waited += admitPoll {
		// The size is added first, so that concurrent writes can't all take the same memory.
		others := a.proposed.Add(size) - size
		lacking, member, lasting := a.lacksMemory(group, &growth, others)
		if lacking == 0 {
			return nil
		}
		a.proposed.Add(-size)
		patience := admitWait
		if lacking == noPuts && (a.isCompacting() || member != a.self) {
			patience = compactionWait
		}
		if lasting || waited >= patience || clock.Sleep(ctx, admitPoll) != nil {
			if !a.inMemory && member == a.self {
				return &model.InvalidError{Field: once.MemoryField, Err: model.ErrQuota, Problem: fmt.Sprintf(
					"node %s has no memory for more data, because btree stores in its process have filled it: "+
						"delete some of their data, switch them to kv.Pebble, or raise the memory limit", member)}
			}
			return memoryError(lacking, member)
		}
	}
}

// Finish ends what Admit has begun for an entry.
func (a *Account) Finish(entry []byte) { a.proposed.Add(-int64(len(entry))) }

// admitRecords fails with ErrQuota if this node has no memory for an entry's new leases or streams.
func (a *Account) admitRecords(group *replica.Group, growth *growthEstimate) error {
	m := kvmachine.Of(group)
	if !kvmachine.HasManyRecords(m) {
		return nil
	}
	excess := a.recordsExcess()
	switch {
	case excess >= 0 && growth.of(m).Records > 0:
	case excess >= shortLeaseMargin && growth.of(m).ShortLeases > 0:
	default:
		return nil
	}
	return &model.InvalidError{Field: once.MemoryField, Err: model.ErrQuota, Problem: fmt.Sprintf(
		"node %s has no memory for more leases or streams: revoke or delete some, or raise its memory limit",
		a.self)}
}

// recordsExcess returns by how much the host is over its limit for leases and streams. It is negative below that.
func (a *Account) recordsExcess() int64 {
	p := a.plan.Load()
	live, _ := a.budget.Data()
	switch {
	case p.heap == 0:
		return -1
	case a.inMemory:
		return live - p.data
	case a.budget.Tables() < p.heap/8:
		return -1 // A large cache can fill the budget by itself, and refusing these would gain little.
	}
	// With Pebble, they are a part of what is drawn.
	reserve := max(planMemory(p.limits, memlimit.Amount{}).buffers, p.heap/8)
	drawn := a.budget.Drawn()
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
func (a *Account) lacksMemory(
	group *replica.Group, growth *growthEstimate, pending int64,
) (_ memoryShortage, _ node.NodeID, lasting bool) {
	m := kvmachine.Of(group)
	p := a.plan.Load()
	live, history := a.budget.Data()
	// Small entries take more memory than log, and the gap between copies and data covers that.
	if a.inMemory && p.capacity > 0 && live+history+pending+int64(len(growth.entry)) >= p.copies {
		self, g := a.self, growth.of(m)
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
	if a.cachesCannotGrow() && noGrowth.rulesOut(growth.of(m)) {
		return noGrowth, a.self, true
	}
	shortage, member := othersShortage(group, m)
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
func (a *Account) isCompacting() bool {
	at := a.compactedAt.Load()
	return at != nil && time.Since(*at) < compactionWait
}

// memoryError is an ErrQuota, so that workers pause their copying as they do for a quota.
func memoryError(lacking memoryShortage, member node.NodeID) error {
	what, advice := "more data", "delete some"
	switch lacking {
	case noCopies:
		what = "more copies of messages"
	case noPuts:
		what, advice = "more data or history", "delete some, compact the store, lower keep_history_bytes"
	}
	return &model.InvalidError{Field: once.MemoryField, Err: model.ErrQuota, Problem: fmt.Sprintf(
		"node %s has no memory for %s: %s, raise its memory limit, or restart it on the same directory with "+
			`Options.Engine set to kv.Pebble (a server: "engine": "pebble"), which keeps the data on disk`,
		member, what, advice)}
}
