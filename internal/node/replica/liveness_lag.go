package replica

import (
	"cmp"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/process"
	"github.com/ledgerkv/ledgerkv/raft"
)

// A replica can miss committed entries for many reasons: a full or stalled disk, a state machine
// that hangs, a broken connection for appends, a snapshot that does not arrive. lagWatch looks at
// the effect instead of the causes. It compares the log with the leader's commit index, and the
// state machine with the log. An idle replica has nothing outstanding, so it never counts as
// behind.

const (
	// lagTimeout is how long a replica may lag before it counts as behind. It is longer than an
	// election or a slow flush.
	lagTimeout = 3 * time.Second
)

// ErrBehind means that this replica may be missing committed entries, so a caller that waits for
// changes on this replica might wait indefinitely. Use another replica, or try again later. See
// Group.KeepingUp.
var ErrBehind = errors.New("node: this replica is behind")

var (
	errNotMember = fmt.Errorf("%w: it is not a member of the group; use another node", ErrBehind)
	errCutOff    = fmt.Errorf("%w: it has had no leader for %v; use another node, or start the missing ones; %s",
		ErrBehind, lagTimeout, config.NoQuorumManual)
	errLogLags = fmt.Errorf("%w: its log lags the leader's by more than %v; check its disk and its network",
		ErrBehind, lagTimeout)
	errApplyStalls = fmt.Errorf("%w: %w for %v although entries are committed; "+
		"check its state machine and its disk", ErrBehind, fault.ErrNotApplying, lagTimeout)
)

// lagWatch detects that a replica is behind. It counts ticks, not time, so that a process that was
// stopped gets the whole timeout to catch up.
type lagWatch struct {
	r        *Replica
	progress *progress

	// leaderCommit is the commit index in the leader's latest heartbeat. Written by the receiver,
	// so that it stays current when the Raft loop hangs.
	leaderCommit atomic.Uint64
	// reason is why the replica is behind, or nil. Written by the ticker; any goroutine may read it.
	reason atomic.Pointer[error]
	// stall moves leadership away from a replica that applies nothing.
	stall applyStall

	// The rest belongs to the ticker. target is an index that was committed logWait ago and that the
	// log has to reach. late is set while it takes longer than lagTimeout to reach its targets.
	target  uint64
	logWait time.Duration
	late    bool
	// applied is the applied index at the last sample. It has not moved for applyWait although there
	// were entries to apply.
	applied   uint64
	applyWait time.Duration
	// committed and commitWait are the same for the commit index; see watchCommit.
	committed  uint64
	commitWait time.Duration
}

// noteHeartbeat records the leader's commit index. Any goroutine.
func (w *lagWatch) noteHeartbeat(m *raft.Message) {
	if m.Term >= w.r.roles.load().Term {
		w.leaderCommit.Store(uint64(max(m.Commit, m.Hint.Index)))
	}
}

// sampleLag samples every replica if that is due at this tick. Ticker.
func (n *Runtime) sampleLag(tick uint64) {
	every := max(1, process.LagInterval/n.Opts.TickInterval)
	if tick%uint64(every) != 0 {
		return
	}
	for _, r := range n.Replicas() {
		r.lag.sample(every * n.Opts.TickInterval)
		r.reportProgress(every * n.Opts.TickInterval)
	}
}

// sample updates the reason why the replica is behind. Ticker.
func (w *lagWatch) sample(elapsed time.Duration) {
	applied := w.progress.applied.Load()
	stored := max(w.progress.applyLimit.Load(), applied) // an installed snapshot raises applied first
	committed := max(w.progress.commit.Load(), w.leaderCommit.Load())
	obstacle := w.obstacle()
	w.watchCommit(committed, elapsed)

	timeout := lagTimeout
	if obstacle == nil {
		timeout += w.r.Node.syncer.Disk.FlushTime() // An entry may have to wait for the flush before its own.
	}
	// After a long outage the old target is reached long before the log has caught up, so only a
	// target that is reached in time ends the lateness.
	w.logWait += elapsed
	if obstacle == nil && stored >= w.target {
		w.late = w.late && w.logWait >= timeout && stored < committed
		w.target, w.logWait = committed, 0
	} else if w.logWait >= timeout {
		w.late = true
	}
	// A group that has not begun has nothing to fall behind. Otherwise the node would be unfit for the vote that the
	// group needs to begin, and the replica would start out late.
	if w.r.mayConfirmNotBegun() {
		w.late = false
		w.logWait = 0
	}
	// A state machine that is slow but moves does not count: under overload that would be true of all
	// replicas at once. If it alone is slow, its backlog soon holds up the log.
	w.applyWait += elapsed
	if applied != w.applied || applied == stored {
		w.applied, w.applyWait = applied, 0
	}
	if w.r.snapshots.lostState.Load() != nil {
		w.applyWait = 0 // there is no machine to stall, and Serving says why
	}
	w.watchApply(w.applyWait, elapsed)
	w.releaseDiskWaiters()

	switch {
	case w.applyWait >= lagTimeout:
		w.reason.Store(&errApplyStalls)
	case w.late:
		w.reason.Store(cmp.Or(obstacle, &errLogLags))
	default:
		w.reason.Store(nil)
	}
}

// obstacle returns why new entries can't reach the log at the moment, or nil. Only a heartbeat
// tells a follower what it is missing, so local causes are checked as well.
func (w *lagWatch) obstacle() *error {
	role := w.r.roles.load()
	_, member := w.r.configuration.Load().Configuration.Member(w.r.Node.ID())
	switch {
	case !member || w.r.status.removed.Load():
		return &errNotMember
	case role.Leader == raft.None:
		return &errCutOff
	case w.r.missesEntriesForSpace(), role.Role != raft.Leader && w.r.status.refusedBecause.Load() != nil:
		return &errLogLags
	}
	return nil
}

// KeepingUp returns nil while entries that the group commits reach this replica and are applied.
// Use KeepingUp in a readiness probe, or to decide when a watcher should switch to another replica.
// KeepingUp does not block.
//
// The error wraps ErrBehind if the node does not take part in its groups yet.
// It also wraps ErrBehind once one of these conditions has lasted for about 3 s:
//   - The replica lacks an entry that the leader has committed. A slow disk adds up to 2 s.
//   - The replica has no leader, is not a member, or cannot accept the leader's entries.
//   - The replica applies nothing, although it holds committed entries that are not applied yet.
//
// Other errors are ErrStateLost, ErrClosed and *FailedError.
func (g *Group) KeepingUp() error {
	g = g.current()
	err := cmp.Or(g.usable(), g.Serving())
	if errors.Is(err, config.ErrNotAdmitted) {
		return fmt.Errorf("%w: %w", ErrBehind, err)
	}
	if reason := g.r.lag.reason.Load(); err == nil && reason != nil {
		err = *reason
	}
	if errors.Is(err, ErrBehind) {
		if progress := g.r.lag.copying(); progress != nil {
			return fmt.Errorf("%w (%w)", err, progress)
		}
	}
	return err
}

// copying returns the progress of a replica that gets a snapshot or old entries from its leader, or nil. Any goroutine.
func (w *lagWatch) copying() *fault.Progress {
	r := w.r
	if progress := r.snapshots.awaitedSnapshot(); progress != nil {
		return progress
	}
	last, committed := w.progress.synced.Load(), w.leaderCommit.Load()
	if r.roles.load().Leader == raft.None || last >= committed {
		return nil
	}
	if last == 0 { // The leader has not said yet which of the two it sends.
		return &fault.Progress{Step: "waiting for the leader's log or snapshot"}
	}
	// Heartbeats don't tell the size of the leader's log.
	step := fmt.Sprintf("receiving the log at entry %d of %d", last, committed)
	from := r.Ledger.Base().Position
	return &fault.Progress{Step: step, Done: uint64(max(r.Ledger.Tip().End, from) - from)}
}
