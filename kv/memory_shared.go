package kv

import (
	"context"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/store/history"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
)

// Every member has to apply what any member proposes. So a member that is short of memory records that among
// the store's settings, where all members see it, even while it is down. Older releases store such a record
// like any other, and ignore it.

// memoryShortage says which writes a member has no memory for. Each value includes the lower ones. The values
// are stored.
type memoryShortage uint64

const (
	noCopies memoryShortage = 1 + iota // workers' copies of messages
	noGrowth                           // writes that add data
	noPuts                             // writes that add history
)

// shortage returns the host's current shortage, or 0.
func (m *hostMemory) shortage() memoryShortage {
	p := m.plan.Load()
	live, history := m.counted.Usage()
	switch {
	case p.capacity == 0 || !m.inMemory:
		return 0
	case history >= p.room(live):
		return noPuts
	case live >= p.data:
		return noGrowth
	case live >= p.copies:
		return noCopies
	}
	return 0
}

// recordShortage corrects this node's record. Like recordSettings, it never raises the entry format.
func (w *storeMemory) recordShortage(ctx context.Context) {
	group, now := w.store.group, w.store.host.memory.shortage()
	recorded := kvmachine.RecordedSettings(kvmachine.Of(group))
	if now == 0 && len(recorded) == 0 {
		return
	}
	self, isMember := group.Self()
	if !isMember || group.Format() < kvmachine.FormatSettings {
		return
	}
	if len(group.Members().Configuration.Members) == 1 {
		now = 0
	}
	name := history.MemoryRecord + string(self.ID)
	if recorded[name].Bytes == uint64(now) || (now == w.shortage && time.Since(w.recordedAt) < memoryRetry) {
		return
	}
	w.shortage, w.recordedAt = now, time.Now()
	w.propose(ctx, kvmachine.AppendSettings(nil, name, kvmachine.MemberSettings{Bytes: uint64(now)}))
}

// othersShortage returns the worst shortage that another member has recorded, or 0.
func (s *Store) othersShortage(m *kvmachine.Machine) (worst memoryShortage, member NodeID) {
	for name, record := range kvmachine.RecordedSettings(m) {
		if !strings.HasPrefix(name, history.MemoryRecord) || memoryShortage(record.Bytes) <= worst {
			continue
		}
		self, _ := s.group.Self()
		id := history.RecordOwner(name)
		if _, isMember := s.group.Members().Configuration.Member(id); isMember && id != self.ID {
			worst, member = memoryShortage(record.Bytes), id
		}
	}
	return worst, member
}
