package replica

import (
	"slices"
	"sync"

	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// packer is a machine whose commands can share an entry, a pack. That saves each replica a record's header and
// checksums. The Result.Data of a pack is a []statemachine.Result with the result of each command. The methods may be
// called from any goroutine, and don't depend on the state.
type packer interface {
	// PackFormat returns the first entry format that has packs.
	PackFormat() uint32
	// MayPack reports whether a command can be in a pack. One that may use the reserve of a full disk can't.
	MayPack(command []byte) bool
	// AppendPack appends the body of a pack to dst. It is at most packOverhead bytes longer than the commands.
	AppendPack(dst []byte, commands [][]byte) []byte
}

const (
	// maxPacked is the size of the largest command in a pack. Copying a larger one costs more than its record.
	maxPacked = 4 << 10
	// maxPack bounds the size of a pack, and so the rest of a segment that it can leave unused.
	maxPack      = 64 << 10
	packOverhead = 64
)

// packBuffers hold the packs of a batch until the log has them. All groups share them, so an idle one keeps none.
type packBuffers struct {
	bodies   []byte
	commands [][]byte
}

var sparePackBuffers = sync.Pool{New: func() any { return new(packBuffers) }}

func (b *packBuffers) release() {
	clear(b.commands[:cap(b.commands)])
	b.bodies = b.bodies[:0]
	sparePackBuffers.Put(b)
}

// packInFlight is a pack that this leader has appended, and has not yet seen applied.
type packInFlight struct {
	index    raft.Index
	commands int
}

// machinePacker returns the replica's machine if that has packs in any format, or else nil. Any goroutine.
func (r *Replica) machinePacker() packer {
	m, _ := (&Group{r}).Machine().(packer)
	return m
}

// activePacker returns the machine if the next entry may be a pack, or else nil.
func (pr *proposer) activePacker() packer {
	m := pr.r.machinePacker()
	if m == nil || pr.ledger.Format() < m.PackFormat() {
		return nil // Below that format, a member may run a release that would refuse the pack.
	}
	return m
}

// addEntries sets pr.entries to those of a batch. Unless m is nil, consecutive commands share a pack.
func (pr *proposer) addEntries(batch []*request.Pending, m packer, b *packBuffers) {
	pr.entries = pr.entries[:0]
	for len(batch) > 0 {
		n := 1
		if m != nil {
			n = max(1, pr.packLength(m, batch))
		}
		if n > 1 {
			pr.addPack(m, batch[:n], b)
		} else {
			pr.entries = batch[0].AppendEntries(pr.entries)
		}
		for _, p := range batch[:n] {
			pr.noteForwarder(p)
		}
		batch = batch[n:]
	}
}

// packLength returns how many of the first proposals can share a pack.
func (pr *proposer) packLength(m packer, batch []*request.Pending) int {
	left := min(maxPack, (&Group{pr.r}).MaxBody()) - packOverhead
	for i, p := range batch {
		left -= len(p.Body)
		if p.Kind != raft.KindData || len(p.Body) > maxPacked || left < 0 || !m.MayPack(p.Body) {
			return i
		}
	}
	return len(batch)
}

// addPack adds one entry for several proposals.
func (pr *proposer) addPack(m packer, proposals []*request.Pending, b *packBuffers) {
	b.commands = b.commands[:0]
	for _, p := range proposals {
		b.commands = append(b.commands, p.Body)
	}
	start := len(b.bodies)
	b.bodies = m.AppendPack(b.bodies, b.commands)
	pr.entries = append(pr.entries, request.Pack(proposals, b.bodies[start:]))
}

// appendEntry appends an entry to the log, and registers its proposals. batch begins with them, and the result has the
// others.
func (pr *proposer) appendEntry(e *raft.Entry, now int64, batch []*request.Pending) ([]*request.Pending, error) {
	n, write := batch[0].Sharers(), (*ledger.Ledger).Append
	if n > 1 {
		write = (*ledger.Ledger).AppendPack
	}
	written, err := write(pr.ledger, *e, batch[0].NextChecksum(), now)
	if err != nil {
		return nil, err
	}
	id, at := e.ID, request.Place{Position: written.Position, Length: written.Length}
	if wasLast := batch[0].NotePlace(at); !wasLast {
		return batch, nil
	}
	for _, p := range batch[:n] {
		pr.register(request.Waiter{At: id, Place: at, Pending: p})
	}
	if n > 1 {
		pr.forgetPacksUpTo(pr.progress.applied.Load())
		pr.packs = append(pr.packs, packInFlight{id.Index, n})
	}
	return batch[n:], nil
}

func (pr *proposer) forgetPacksUpTo(applied uint64) {
	pr.packs = slices.DeleteFunc(pr.packs, func(p packInFlight) bool { return uint64(p.index) <= applied })
}

// proposalsAfter returns the number of proposals in the entries after an index.
func (pr *proposer) proposalsAfter(done uint64) uint64 {
	last := uint64(pr.ledger.Last().Index)
	n := last - min(last, done)
	for _, p := range slices.Backward(pr.packs) {
		if uint64(p.index) <= done {
			break
		}
		n += uint64(p.commands - 1)
	}
	return n
}
