package replica

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"log/slog"
	"path"
	"slices"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// After a restart a state machine may be older than it was before: it starts from a snapshot, or
// from its last flush. The log has the missing entries, but does not say which are committed.
//
//   - A clean stop records the applied index in the applied file. The next start replays the log up
//     to there without a leader.
//   - After a crash any entry in the log may have been applied. The machine is current again when it
//     has applied them all, or when a leader has shown that the rest was not committed.
//
// Until then a read that goes directly to the machine would see the state go back in time.
// WaitReplayed prevents that.

// ErrNotReady means that this replica is new and has yet to catch up, or that it was restarted and has
// not yet applied all the entries that it may have applied before. Nothing was done. Ask another replica,
// or try again when the group has a leader.
var ErrNotReady = errors.New("node: this replica is not ready: it has not replayed its log since the restart, " +
	"which may need a leader; ask another node, or start the missing ones; " + config.NoQuorumManual)

// replay tracks how far a restarted replica has to apply its log.
type replay struct {
	ledger   *ledger.Ledger
	progress *progress
	log      *slog.Logger
	fs       fs.FS
	dir      string

	// target is at or above every index that earlier runs have applied. It only falls. Any goroutine.
	target atomic.Uint64
	// committed is the index from the applied file, or 0. It is fixed once the replica is open.
	committed raft.Index
	// end is where the log ended when the replica was opened.
	end uint64
	// caughtUp is set for good once Replica.hasCaughtUp is true. Any goroutine.
	caughtUp atomic.Bool
}

// backlogStart returns the position from which entries count as waiting for the applier. Those of the replay don't:
// the replica would refuse a new leader's first entry until the replay is over, and that leader would step down.
func (p *replay) backlogStart() uint64 {
	start := p.progress.appliedEnd.Load()
	if p.progress.applied.Load() < p.target.Load() {
		return max(start, p.end)
	}
	return start
}

// limit records that earlier runs have applied nothing above index. Any goroutine.
func (p *replay) limit(index raft.Index) {
	for {
		old := p.target.Load()
		if old <= uint64(index) || p.target.CompareAndSwap(old, uint64(index)) {
			return
		}
	}
}

// WaitReplayed returns nil once this replica's state machine is at least as up to date as it was before the node was
// last stopped.
func (g *Group) WaitReplayed(ctx context.Context) error {
	g = g.current()
	r := g.r
	if g.retired() {
		return errStartingOver
	}
	if r.unconfirmed.Load() { // The state from before the node started over is not in this log.
		if _, err := g.Read(ctx); err != nil {
			return cmp.Or(ctx.Err(), g.Role().Err, errStartingOver)
		}
	}
	for !r.replay.done() || !r.hasCaughtUp() {
		if empty, err := g.awaitFirstCatchUp(ctx); empty || err != nil {
			return err
		}
		if (g.mayReplay() && g.awaitApplyProgress(ctx)) || r.replay.done() {
			continue
		}
		return cmp.Or(ctx.Err(), g.usable(), g.Serving(), ErrNotReady)
	}
	return nil
}

// done reports whether the machine has reached the target, and refers to no entry that has been
// removed. Any goroutine.
func (p *replay) done() bool {
	removed := p.progress.removed.Load() // first: the floor is raised before it
	return p.progress.applied.Load() >= p.target.Load() && p.progress.floor.Load() > removed
}

// mayReplay reports whether the replay can finish without waiting for other nodes to return.
func (g *Group) mayReplay() bool {
	otherVoter := func(m raft.Member) bool { return m.ID != g.r.Node.ID() && (m.Voter || m.WasVoter) }
	return g.r.progress.commit.Load() >= g.r.replay.target.Load() || g.Role().Leader != raft.None ||
		!slices.ContainsFunc(g.Members().Configuration.Members, otherVoter)
}

// awaitApplyProgress waits for the next entry to be applied, for as long as an election may take.
func (g *Group) awaitApplyProgress(ctx context.Context) bool {
	next := g.Applied() + 1
	if g.r.replay.done() { // checked after Applied, so that next is not past the target
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, 2*g.r.Node.Opts.ElectionTimeout+g.r.opts.Lease)
	defer cancel()
	return g.WaitApplied(ctx, next) == nil
}

// The applied file (docs/internals/format/directory.md, "Applied file").
const (
	appliedFile  = "APPLIED"
	appliedMagic = "LKVAPP\x00\x01"
)

// encodeApplied returns the content of the applied file. It names the end of the log, so that it is
// ignored if a release that doesn't know the file has continued the log.
func (p *replay) encodeApplied(applied raft.Index) []byte {
	le, tip := binary.LittleEndian, p.ledger.Tip()
	b := le.AppendUint64([]byte(appliedMagic), uint64(applied))
	b = le.AppendUint64(b, uint64(tip.ID.Index))
	b = le.AppendUint32(b, tip.Checksum)
	return le.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// begin sets the target of the replay. It removes the applied file, which is outdated as soon
// as this run applies more. A file that is missing or damaged means a crash. REQUIRES: the replica
// is being opened.
func (p *replay) begin(hasMachine bool) {
	last := p.ledger.Last().Index
	p.end = uint64(p.ledger.End())
	if hasMachine { // A plain log has no state that could go back.
		p.target.Store(uint64(last))
	}
	fsys, dir := p.fs, p.dir
	b, err := fs.ReadFile(fsys, path.Join(dir, appliedFile))
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	if err = errors.Join(err, fsys.Remove(path.Join(dir, appliedFile)), fsys.SyncDir(dir)); err != nil {
		p.log.Warn("the applied file can't be used; local reads may have to wait for a leader", "err", err)
		return
	}
	if len(b) < len(appliedMagic)+8 {
		return
	}
	applied := raft.Index(binary.LittleEndian.Uint64(b[len(appliedMagic):]))
	if applied <= last && slices.Equal(b, p.encodeApplied(applied)) {
		p.committed = applied
		p.limit(applied)
	}
}

// saveApplied writes the applied file, unless the machine has stored the whole log's state, or it is
// not known how far earlier runs got. Without the file local reads only wait for a leader, so an
// error is just logged. machine is nil for a plain log.
// REQUIRES: every loop has ended, and the machine is flushed.
func (p *replay) saveApplied(machine statemachine.Machine) {
	applied := p.progress.applied.Load()
	reached := max(applied, p.target.Load())
	last := p.ledger.Last().Index
	durable := p.ledger.BaseID().Index
	if machine == nil {
		reached = min(p.progress.commit.Load(), uint64(last)) // A plain log is read up to its commit index.
	} else {
		durable = raft.Index(machine.Durable())
	}
	if reached > max(applied, p.progress.commit.Load()) || durable >= last {
		return
	}
	err := fs.WriteFileAtomic(p.fs, p.dir, path.Join(p.dir, appliedFile), p.encodeApplied(raft.Index(reached)))
	if err != nil {
		p.log.Warn("the applied file can't be written; after the next start local reads wait for a leader", "err", err)
	}
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)
