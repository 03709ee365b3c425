package memory

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/internal/store/history"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/node"
)

// Every member has to apply what any member proposes. So a member that is short of memory records that among
// the store's settings, where all members see it, even while it is down.

// memoryShortage says which writes a member has no memory for. Each value includes the lower ones. The values
// are stored.
type memoryShortage uint8

const (
	noCopies memoryShortage = 1 + iota // workers' copies of messages
	noGrowth                           // writes that add data
	noPuts                             // writes that add history
)

// passingShortageAge is how long the leader lets a shortage stand that a compaction would end. It is less than
// compactionWait, so that the writes that wait for it succeed.
const passingShortageAge = 10 * time.Second

// shortageRecord is what a member records. lasting is what remains of now once the default history is compacted.
type shortageRecord struct{ now, lasting memoryShortage }

func decodeShortage(s kvmachine.MemberSettings) shortageRecord {
	return shortageRecord{now: memoryShortage(s.Bytes), lasting: memoryShortage(s.Bytes >> 8)}
}

// entry returns the log entry that stores r under a name.
func (r shortageRecord) entry(name string) []byte {
	return kvmachine.AppendSettings(nil, name, kvmachine.MemberSettings{Bytes: uint64(r.now) | uint64(r.lasting)<<8})
}

// shortage returns the host's current shortage, if all its history is the default one.
func (a *Account) shortage() (r shortageRecord) {
	p := a.plan.Load()
	live, history := a.budget.Data()
	switch {
	case a.cachesCannotGrow():
		return shortageRecord{now: noGrowth, lasting: noGrowth}
	case p.capacity == 0 || !a.inMemory:
		return r
	case live >= p.data:
		r.lasting = noGrowth
	case live >= p.copies:
		r.lasting = noCopies
	}
	r.now = r.lasting
	if history >= p.room(live) {
		r.now = noPuts
	}
	return r
}

// recordShortage corrects this node's record.
func (w *watchedStore) recordShortage(ctx context.Context) {
	group, own := w.store.Group(), w.account.shortage()
	recorded := kvmachine.RecordedSettings(kvmachine.Of(group))
	if own.now == 0 && len(recorded) == 0 {
		return
	}
	self, isMember := group.Self()
	if !isMember {
		return
	}
	if len(group.Members().Configuration.Members) == 1 {
		own = shortageRecord{}
	}
	if isDefault, _ := w.store.Maintainer().HasDefaultBytes(kvmachine.Of(group)); !isDefault {
		own.lasting = own.now
	}
	name := history.MemoryRecord + string(self.ID)
	if decodeShortage(recorded[name]) == own || (own == w.shortage && time.Since(w.recordedAt) < memoryRetry) {
		return
	}
	w.shortage, w.recordedAt = own, time.Now()
	w.propose(ctx, own.entry(name))
}

// endPassingShortages has the leader lower old records to their lasting part. Otherwise one member that fails just
// before a compaction would stop all puts until it returns. A member that runs and is still short records that again.
func (w *watchedStore) endPassingShortages(ctx context.Context) {
	var lowered [][]byte
	for name, settings := range kvmachine.RecordedSettings(kvmachine.Of(w.store.Group())) {
		if r := decodeShortage(settings); strings.HasPrefix(name, history.MemoryRecord) && r.now > r.lasting {
			lowered = append(lowered, shortageRecord{now: r.lasting, lasting: r.lasting}.entry(name))
		}
	}
	switch {
	case len(lowered) == 0:
		w.passingSince = time.Time{}
	case w.passingSince.IsZero():
		w.passingSince = time.Now()
	case time.Since(w.passingSince) >= passingShortageAge && w.store.Group().Role().Ready:
		w.passingSince = time.Time{}
		for _, entry := range lowered {
			w.propose(ctx, entry)
		}
	}
}

// endDepartedShortages has the leader remove the records of members that have left. The cluster forgets such a
// member only after minutes, and a deployment that has raised the limit would be of no use until then. A member that
// returns records its shortage again.
func (w *watchedStore) endDepartedShortages(ctx context.Context) {
	group := w.store.Group()
	recorded := kvmachine.RecordedSettings(kvmachine.Of(group))
	if len(recorded) == 0 || !group.Role().Ready || time.Since(w.departedAt) < memoryInterval {
		return
	}
	w.departedAt = time.Now()
	for name := range recorded {
		if strings.HasPrefix(name, history.MemoryRecord) && w.hasDeparted(history.RecordOwner(name)) {
			w.propose(ctx, shortageRecord{}.entry(name))
		}
	}
}

// hasDeparted reports whether a member has announced that it stops, has handed over its vote, and has stopped.
func (w *watchedStore) hasDeparted(id node.NodeID) bool {
	member, _ := w.store.Group().Members().Configuration.Member(id)
	if member.Voter || member.WasVoter || member.Promote {
		return false // A majority may need it, so it must be able to catch up.
	}
	return slices.ContainsFunc(w.node.Finder.Nodes(), func(n node.ClusterNode) bool {
		return n.ID == id && n.Leaving && n.Absent // One that is only absent has failed, and is expected back.
	})
}

// othersShortage returns the worst shortage that another member has recorded, or 0.
func othersShortage(group *replica.Group, m *kvmachine.Machine) (worst memoryShortage, member node.NodeID) {
	for name, record := range kvmachine.RecordedSettings(m) {
		if !strings.HasPrefix(name, history.MemoryRecord) || decodeShortage(record).now <= worst {
			continue
		}
		self, _ := group.Self()
		id := history.RecordOwner(name)
		if _, isMember := group.Members().Configuration.Member(id); isMember && id != self.ID {
			worst, member = decodeShortage(record).now, id
		}
	}
	return worst, member
}
