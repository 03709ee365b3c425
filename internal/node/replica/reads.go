package replica

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/loop"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Read is a read barrier: it blocks until the replica has applied every entry that was committed when it was called.
func (g *Group) Read(ctx context.Context) (raft.Index, error) {
	g = g.current()
	index, err := g.read(ctx)
	if err != nil {
		return index, g.unlessRetiring(err)
	}
	if g.r.unconfirmed.Load() {
		g.r.confirm()
	}
	return index, nil
}

func (g *Group) read(ctx context.Context) (raft.Index, error) {
	ended := ctx.Err()
	if index, ok := g.readAlone(); ok && ended == nil {
		return index, nil
	}
	read, err := g.queueRead()
	if err != nil {
		return 0, err
	}
	index, err := read.Wait(ctx)
	if err == nil && ended != nil { // The read may finish before Wait looks at ctx.
		return 0, ended
	}
	return index, err
}

// Barrier is [Group.Read], but it waits while no leader is known and retries when the leader changes.
func (g *Group) Barrier(ctx context.Context) (raft.Index, error) {
	for role := (model.RoleState{}); ; {
		index, err := g.Read(ctx)
		if !errors.Is(err, config.ErrNotLeader) && !errors.Is(err, config.ErrNotAdmitted) {
			return index, err
		}
		if role, err = g.AwaitLeader(ctx, role.Seq); err != nil {
			return 0, err
		}
	}
}

// SubmitRead starts a linearizable read as [Group.Read] does, but does not wait. [request.Pending.Wait]
// returns the read index in Proposed.Index.
func (g *Group) SubmitRead() (*request.Pending, error) {
	g = g.current()
	if index, ok := g.readAlone(); ok {
		return request.FinishedRead(index), nil
	}
	read, err := g.queueRead()
	if err != nil {
		return nil, err
	}
	return read.Pending(), nil
}

// readAlone returns the commit index if this replica is the only voter and has applied it. It is
// linearizable for the reasons given at publishLease, as a lease that needs no clock: no other node
// can be elected before this leader has sent a configuration that adds a voter.
func (g *Group) readAlone() (raft.Index, bool) {
	if !g.r.lease.leadsAlone.Load() {
		return 0, false
	}
	index := g.Committed()
	return index, g.Applied() >= index && g.usable() == nil && g.Serving() == nil
}

// queueRead adds a read to the batch for the next round.
func (g *Group) queueRead() (request.Read, error) {
	r := g.r
	if err := errors.Join(g.usable(), g.Serving()); err != nil {
		return request.Read{}, err
	}
	if s := r.roles.state.Load(); s.Role != raft.Leader && s.Leader == raft.None {
		return request.Read{}, &raft.NotLeaderError{}
	}
	read, err := r.reads.Join()
	if read.OthersFollow {
		r.yield.yieldToCallers()
	}
	if read.Wake {
		r.raftLoop.work.Add(r)
	}
	return read, err
}

// LeaseRead returns a read index without contacting other nodes, if this replica is the leader and holds a lease.
func (g *Group) LeaseRead() (raft.Index, bool) {
	g = g.current()
	r := g.r
	until := raft.Monotonic(r.lease.until.Load())
	index := g.Committed()
	// The clock is read last, so a goroutine that was paused above finds the lease expired.
	if until == noLease || r.Node.Opts.Clock.Monotonic() >= until || g.usable() != nil {
		return 0, false
	}
	return index, true
}

// Fresh prepares a read whose result may be stale by at most the duration d. It blocks until this
// replica has applied every entry that was committed at least d before the call. The returned index
// is at or above the indexes of all those entries.
//
// Fresh waits for no other node while this replica holds a leader lease (GroupOptions.Lease), or if
// a quorum has confirmed a round (see [Group.Read]) that began on this replica at most d ago.
// Otherwise Fresh costs as much as Read. Before that round is too old, Fresh starts the next one in the
// background, so steady calls outlast a short loss of the quorum; see docs/reference/guarantees.md.
// The duration d must not be negative. The errors are those of Read.
func (g *Group) Fresh(ctx context.Context, d time.Duration) (raft.Index, error) {
	g = g.current()
	index, ok := g.FreshIndex(d)
	if !ok {
		return g.Read(ctx)
	}
	return index, g.awaitIndex(ctx, index, true)
}

// FreshIndex returns an index for a read whose result may be stale by at most the duration d. Every
// entry that was committed at least d before the call is at or below that index. Wait for the index
// with [Group.WaitApplied] before you read. FreshIndex returns false if it cannot determine the
// index without contacting other nodes. Use [Group.Read] in that case. FreshIndex does not block.
// It starts rounds in the background as [Group.Fresh] does.
func (g *Group) FreshIndex(d time.Duration) (raft.Index, bool) {
	g = g.current()
	if index, ok := g.LeaseRead(); ok {
		g.refreshUnderLease(d)
		return index, true
	}
	if index, ok := g.readAlone(); ok {
		return index, true
	}
	now := g.r.Node.Opts.Clock.Monotonic()
	if last := g.r.lease.lastRound.Load(); last != nil && now.Sub(last.began) <= d {
		if now.Sub(last.began) > d/2 {
			g.refresh()
		}
		if last.index > g.Applied() {
			// The last round's entries may never arrive, and must not hold up a read that doesn't need them.
			if earlier := g.r.lease.appliedRound.Load(); earlier != nil && now.Sub(earlier.began) <= d {
				return earlier.index, true
			}
		}
		return last.index, true
	}
	return 0, false
}

// refreshUnderLease keeps a recent round for a bound d that is longer than the lease. Without one, reads would
// outlast the quorum only by the lease.
func (g *Group) refreshUnderLease(d time.Duration) {
	lease := &g.r.lease
	until := raft.Monotonic(lease.until.Load())
	if d <= g.r.opts.Lease || until == noLease || lease.leadsAlone.Load() {
		return
	}
	renewed := until.Add(-g.r.opts.Lease) // close enough to the present, and cheaper than the clock
	if last := lease.lastRound.Load(); last == nil || renewed.Sub(last.began) > d/2 {
		g.refresh()
	}
}

// refresh starts a round that nobody waits for, unless the previous one is in progress. If it fails, the next read
// tries again. Concurrent calls may start a round too many, which is harmless.
func (g *Group) refresh() {
	if previous := g.r.refreshing.Load(); previous != nil && !previous.IsDone() {
		return
	}
	if read, err := g.queueRead(); err == nil {
		g.r.refreshing.Store(read.ReadBatch)
	}
}

// confirmedRound is a completed read round. index is at or above every entry that was committed
// before the round began.
type confirmedRound struct {
	began raft.Monotonic
	index raft.Index
}

// readLease is the state that lets reads skip a round. The Raft loop writes it; any goroutine reads it.
type readLease struct {
	// until is when the lease ends, a raft.Monotonic.
	until atomic.Int64
	// lastRound is the confirmed round that began last.
	lastRound atomic.Pointer[confirmedRound]
	// appliedRound is the latest round whose index was applied when another replaced it as lastRound.
	appliedRound atomic.Pointer[confirmedRound]
	// leadsAlone is raft.Core.LeadsAlone.
	leadsAlone atomic.Bool
}

// readRounds has the core confirm batches of reads, and publishes the lease. Raft loop.
type readRounds struct {
	core      *raft.Core
	clock     model.Clock
	boot      uint64
	leaseTime time.Duration
	queue     *request.ReadQueue
	waiting   *request.ReadWaiters
	applied   *loop.Watermark
	replay    *replay
	lease     *readLease
	failure   *atomic.Pointer[model.FailedError]

	// batches wait for the core to confirm their rounds. reads is the number of reads in them, and
	// next numbers the batches.
	batches []*request.ReadBatch
	reads   int
	next    uint64
	pace    readPace
}

// noLease is published when there is no lease.
const noLease = raft.Monotonic(math.MinInt64)

// publishLease publishes the end of the lease for LeaseRead, and whether the leader is the only
// voter. It is called before any message leaves that could make another node leader. Raft loop.
//
// Why LeaseRead is linearizable, whatever runs at the same time:
//   - After the read has arrived it reads the lease's end, then the commit index, then the clock.
//   - Before the lease's end no other leader can commit, unless this one asked for its election. It
//     withdraws the lease before it asks. So if the read saw the lease, the request came after the
//     read had arrived.
//   - So whatever was acknowledged before the read arrived was acknowledged by this leader or an
//     earlier one. The commit index that the read sees covers both: it is raised before anything is
//     acknowledged, and a lease is published only after an entry of this term is committed.
//   - A commit index is sent to others only after it is published here, so no follower has served a
//     read of a later state before.
func (rr *readRounds) publishLease() {
	if alone := rr.failure.Load() == nil && rr.core.LeadsAlone(); rr.lease.leadsAlone.Load() != alone {
		rr.lease.leadsAlone.Store(alone)
	}
	if rr.leaseTime == 0 {
		return
	}
	until := noLease
	if rr.failure.Load() == nil {
		until = rr.core.LeaseUntil()
	}
	if raft.Monotonic(rr.lease.until.Load()) != until {
		rr.lease.until.Store(int64(until))
	}
}

// start starts one read round for all reads that have arrived, unless they should wait for more.
func (rr *readRounds) start(now raft.Monotonic) {
	batch := rr.queue.Take(rr.minBatch())
	if batch == nil {
		return
	}
	if rr.reads+rr.waiting.Count()+batch.Reads > request.MaxReads {
		batch.Complete(0, config.ErrBusy)
		return
	}
	batch.Counter, batch.Began = rr.next, now
	rr.next++
	if err := rr.core.ForwardRead(raft.ReadID{Boot: rr.boot, Counter: batch.Counter}); err != nil {
		batch.Complete(0, err)
		return
	}
	rr.batches = append(rr.batches, batch)
	rr.reads += batch.Reads
}

func (rr *readRounds) minBatch() int { return rr.pace.minBatch(len(rr.batches), rr.reads) }

// end serves the reads that are confirmed, or has them wait for the applier, and ends those
// that failed.
func (rr *readRounds) end(out *raft.Output) {
	for _, read := range out.Reads {
		batch := rr.takeBatch(read.ID)
		if batch == nil {
			continue
		}
		rr.pace.observe(batch.Began, rr.clock.Monotonic())
		rr.replay.limit(read.Index)
		if last := rr.lease.lastRound.Load(); last == nil || last.began < batch.Began {
			if last != nil && last.index <= raft.Index(rr.applied.Load()) {
				rr.lease.appliedRound.Store(last)
			}
			rr.lease.lastRound.Store(&confirmedRound{batch.Began, read.Index})
		}
		if !rr.waiting.AddBatch(batch, read.Index, rr.applied) {
			batch.Complete(read.Index, nil)
		}
	}
	for _, id := range out.ReadsFailed {
		if batch := rr.takeBatch(id); batch != nil {
			batch.Complete(0, &raft.NotLeaderError{Leader: out.Leader})
		}
	}
	if out.Removed { // last, as this output may also have confirmed reads
		rr.waiting.Abandon(out.Commit, &raft.NotLeaderError{})
	}
}

// takeBatch removes and returns the batch of a read id, nil if there is none.
func (rr *readRounds) takeBatch(id raft.ReadID) *request.ReadBatch {
	for i, b := range rr.batches {
		// The counter begins anew in each run. An answer to an earlier run is older than this batch's reads.
		if b.Counter == id.Counter && id.Boot == rr.boot {
			rr.batches = slices.Delete(rr.batches, i, i+1)
			rr.reads -= b.Reads
			return b
		}
	}
	return nil
}

// abandon fails the reads that wait for a round that will not be confirmed any more.
func (rr *readRounds) abandon() {
	err := error(config.ErrClosed)
	if f := rr.failure.Load(); f != nil {
		err = f
	}
	for _, b := range rr.batches {
		b.Complete(0, err)
	}
	rr.batches, rr.reads = nil, 0
}
