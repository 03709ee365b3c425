package node

import (
	"context"

	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Group is this node's replica of one Raft group. It is safe for concurrent use. Several
// handles can stand for one replica, so compare groups by [Group.ID].
type Group groupHandle

// groupHandle has no exported fields. Package bridge converts to it.
type groupHandle = replica.Group

func (g *Group) inner() *replica.Group { return (*groupHandle)(g) }

// ID returns the number that identifies the group in its cluster (GroupOptions.ID).
func (g *Group) ID() GroupID { return g.inner().ID() }

// Name returns the name with which the group was opened (GroupOptions.Name).
func (g *Group) Name() string { return g.inner().Name() }

// Starting returns an error while a new replica waits for the cluster's catalog to start its group. The error
// says what it waits for. Starting does not block.
func (g *Group) Starting() error { return g.inner().Starting() }

// Role returns this replica's current Raft role and term, and the leader that it knows.
// [Group.AwaitRole] waits for the role to change.
func (g *Group) Role() RoleState { return g.inner().Role() }

// AwaitRole waits for this replica's [RoleState] to change. Pass the Seq field of the last
// RoleState that you saw. AwaitRole blocks until the current Seq is greater, or ctx is done.
// AwaitRole returns the latest state, and may skip intermediate states.
//
// AwaitRole returns ErrClosed if the node is closed. If the replica has stopped because of a
// failure, AwaitRole first returns a nil error and a final state, whose Err field holds the
// failure. A call with the final state's Seq returns the failure as its error. Any error other than
// ctx's error means that this replica is not the leader.
func (g *Group) AwaitRole(ctx context.Context, after uint64) (RoleState, error) {
	return g.inner().AwaitRole(ctx, after)
}

// WaitReady blocks until this replica is the leader and RoleState.Ready is true, and returns that
// RoleState. The program can then start work that only the leader may do, such as acting as a
// message broker's master. While that work runs, watch for role changes with [Group.AwaitRole].
// Stop the work when AwaitRole returns an error, a state that is not Ready, or a state with a
// higher Term. Term can serve as an epoch number, because each new leader has a higher Term than
// all earlier ones. WaitReady returns the same errors as AwaitRole.
func (g *Group) WaitReady(ctx context.Context) (RoleState, error) { return g.inner().WaitReady(ctx) }

// Transfer transfers leadership to another voter. It blocks until this replica sees a new leader or
// ctx is done. You can identify the voter by its [Node.ID] or by its Options.ID. The leader refuses
// writes in the meantime.
//
// Transfer returns a *NotLeaderError if this replica is not the leader. It returns
// ErrNotTransferred if the leader gives up the transfer, or if a node other than the target is
// elected. If the target cannot become the leader, the error says why.
func (g *Group) Transfer(ctx context.Context, to NodeID) error { return g.inner().Transfer(ctx, to) }

// Members returns a copy of the group's latest membership that this replica knows. That membership
// may not be committed yet. The result includes the ID of the log entry that contains the
// membership.
func (g *Group) Members() raft.ConfigurationEntry { return g.inner().Members() }

// ChangeMembers applies all the given changes to the group's membership atomically. It blocks until
// the resulting configuration (list of members) is committed or ctx is done, and returns that
// configuration. If the change uses Raft's joint consensus, the call waits for both phases. If the
// changes have already been made, ChangeMembers returns the active configuration. For an
// [raft.AddLearner] change with Promote set, the call waits only until the learner is added. The learner
// becomes a voter later, when it has caught up. This method changes only this group; it needs no
// quorum of the cluster's catalog. [Node.ChangeMembers] changes all groups.
//
// You can call ChangeMembers on any member of the cluster; a member that is not the leader forwards
// the changes to the leader. The call waits while there is no leader or another change is under
// way. If a change adds a node without setting MemberChange.Directory, or to a group in a newer entry
// format than the previous release has, the call also waits until that node answers at MemberChange.Address.
//
// In a group that was created at run time, a node gets its replica before its vote, even with Force. [raft.AddVoter]
// then takes two steps, and needs the catalog's quorum. The first step checks "seen", and adds a learner with
// Promote. The second waits for the learner's replica, and makes the remaining changes.
//
// A member ID belongs to one data directory forever, so a node that has lost its directory rejoins
// under a new ID (docs/internals/adr/0005). In a change, you can identify a rejoined member either by its new
// ID or by its Options.ID.
//
// To make the changes conditional, set "seen" to the entry ID of a configuration from
// [Group.Members] or [Group.Status]. The changes are then made only if that configuration is still
// active. Pass nil for no condition.
//
// If the voters change, the leader first checks that a majority of the resulting voters answers and
// can store entries. The check takes one round trip. If the check has not passed after twice
// Options.ElectionTimeout, the call fails with ErrNoMajority. See [raft.Core.ChangeChecked] for the
// exact conditions. If the group uses checkpoints and one voter remains, the call also waits until that
// voter leads and has a full snapshot. Both are skipped if any of the changes has Force set.
//
// ErrUncertain means that the outcome is unknown; the same request may be repeated on any node.
// After any other error nothing was done. Those errors include *raft.ChangeError,
// *raft.ConfigurationChangedError, raft.ErrNoVoterLeft, ErrNoMajority, ErrBusy, ErrClosed and
// *FailedError. If ctx is done while the call waits, the error wraps both ctx's error and the
// reason for the wait. If the call returns a *NotLeaderError before ctx is done, this node was
// removed.
func (g *Group) ChangeMembers(
	ctx context.Context, changes []raft.MemberChange, seen *raft.EntryID,
) (raft.ConfigurationEntry, error) {
	return g.inner().ChangeMembers(ctx, changes, seen)
}

// Format returns the active entry format, as of the last entry that this replica knows to be
// committed. The entry format is a version number that determines what the group's log may contain.
// The leader of a group with a state machine raises it to the highest format that the previous release
// supports. Format does not block.
func (g *Group) Format() uint32 { return g.inner().Format() }

// RaiseFormat activates a higher entry format (see [Group.Format]), and blocks until the change is
// committed or ctx is done. It works on the leader, and on any replica that can forward writes (see
// AppendOptions.Forward). On the leader, you can pass 0 to select the highest format that this node
// supports. RaiseFormat does nothing if that format or a higher one is already active. It returns
// the highest format that this replica knows to be active, which is at least the requested one.
// Raising the format is permanent: members cannot be downgraded to a LedgerKV release that does not
// support the format.
//
// After ErrUncertain the call can be repeated. After these errors nothing was done:
// *NotLeaderError, *FormatRefusedError, ErrNotAdmitted, ErrClosed, *FailedError, and
// raft.ErrConfigurationPending. ErrConfigurationPending means that a membership change or another
// format change is in progress, or that the leader was only just elected. Retry later in that case.
func (g *Group) RaiseFormat(ctx context.Context, to uint32) (uint32, error) {
	return g.inner().RaiseFormat(ctx, to)
}

// Fail stops the replica as if the state machine had failed to apply an entry. Call Fail if the
// state machine has become unreadable. Fail returns the resulting *FailedError, and does not block.
// If cause wraps statemachine.ErrDamaged and the node can repair the damage, the replica keeps
// running and Fail returns ErrStateLost.
func (g *Group) Fail(cause error) error { return g.inner().Fail(cause) }

// SetRetention changes when this replica takes snapshots and how much of its log it keeps. It uses
// KeepBytes, KeepFor, TrimHours, TrimAnyHourFrom, TrimAnyAgeFrom, ImageEveryBytes and
// ImageEveryEntries of opts, and ignores the other fields. Zero values mean the defaults. If
// KeepFor was 0 before, the age of the existing entries is counted from this call. Which entries
// are trimmed depends on the leader's settings, so call SetRetention on every replica.
//
// SetRetention does not block, and changes nothing if the values are invalid.
func (g *Group) SetRetention(opts GroupOptions) error { return g.inner().SetRetention(opts.inner()) }

// Trim removes the oldest entries of a log-only group (a group without a state machine). The
// argument "first" is the index of the first entry to keep. Trim can be called on any replica. It
// blocks until this replica knows that the trim is committed, or until ctx is done. After a
// successful Trim, [Group.Record] fails for the removed entries. Their disk space is freed in whole
// segments. A removed entry can still be read through [Group.Ledger] until its segment is freed, or it is
// about a day old (less with a short archive retention).
// Trimming entries that are already trimmed does nothing.
//
// Trim returns ErrLogOnly for stores and your own state machines. It returns ErrNotCommitted if
// "first" is greater than the commit index plus 1. Trim's other errors are those of [Group.Append]
// with AppendOptions.Forward set. It is safe to retry Trim after ErrUncertain.
func (g *Group) Trim(ctx context.Context, first Index) error { return g.inner().Trim(ctx, first) }

// WaitTrims blocks while this replica may have trimmed the entry at index before a restart, and has
// yet to learn whether that [Group.Trim] was committed. Index 0 means the oldest entry. For an entry
// that no trim in the replica's log removes, WaitTrims returns nil at once, even without a leader.
// Its errors are those of [Group.WaitApplied].
func (g *Group) WaitTrims(ctx context.Context, index Index) error {
	return g.inner().WaitTrims(ctx, index)
}

// SnapshotBytes returns the size in bytes of this replica's latest usable snapshot, or 0 if it has
// none.
func (g *Group) SnapshotBytes() uint64 { return g.inner().SnapshotBytes() }

// Status is a replica's state, for monitoring.
type Status struct {
	Group    GroupID
	Name     string
	Role     RoleState
	Commit   Index
	Applied  Index
	Synced   Index
	First    Index
	Last     Index
	Position Position
	Checksum uint32
	DiskFull bool
	// Format is the active entry format as of the last committed entry; see [Group.Format].
	Format uint32
	// StateLost is non-nil while the data of the replica's state machine is damaged or incomplete;
	// see [Group.Serving].
	StateLost error
	// RetainedFrom is the lowest log index that the state machine needs.
	// FetchingTo is 0 unless the replica is fetching the log entries that its snapshot refers to.
	// During that fetch, FetchingTo is the index that the log must reach before the replica serves
	// reads again.
	RetainedFrom, FetchingTo Index
	// Damaged is the number of damaged locations that reads or background checks have found in the
	// replica's files. If several groups on this node share a file, damage in that file counts for
	// each of them.
	Damaged int
	Members raft.ConfigurationEntry
	// Peers describes the other members as the leader sees them. It is nil unless this replica is
	// the leader. Now is the node's monotonic time when the status was taken. Compare it with a
	// peer's Heard field to see how long that peer has been silent.
	Peers []raft.PeerStatus
	Now   raft.Monotonic
}

// Status returns the replica's role, log indexes and other state, for monitoring. It blocks until
// the goroutine that runs Raft for the group has answered, or ctx is done.
func (g *Group) Status(ctx context.Context) (Status, error) {
	s, err := g.inner().Status(ctx)
	return Status(s), err
}
