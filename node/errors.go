package node

import (
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/controller"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// The errors of a node and its groups. docs/reference/errors.md says what to do about each.
var (
	// ErrUncertain means that a write's log entry may have been committed, or may be committed later.
	// Retry only if the write is idempotent.
	ErrUncertain = config.ErrUncertain
	// ErrNotLeader means that the request must go to the leader. See NotLeaderError.
	ErrNotLeader = config.ErrNotLeader
	// ErrBusy means that too many requests are in progress. Nothing was done; retry later.
	ErrBusy = config.ErrBusy
	// ErrClosed means that the node or group is closed, or that [Node.Drain] was called. Nothing was
	// done.
	ErrClosed = config.ErrClosed
	// ErrTooLarge means that the request is too large: for example, a body exceeds the group's
	// MaxBody, or a batch exceeds 16 MiB. Nothing was done.
	ErrTooLarge = config.ErrTooLarge
	// ErrDiskFull means that a write was refused for lack of disk space or another resource, such
	// as file descriptors. The error message names the resource. Nothing was done. Reads continue,
	// and writes resume once the resource is available.
	ErrDiskFull = config.ErrDiskFull
	// ErrLogOnly means that the request is valid only for logs, not for stores or your own state
	// machines. Nothing was done.
	ErrLogOnly = replica.ErrLogOnly
	// ErrSequenceBroken means that an earlier append of a [Sequence] has failed or may be lost. Nothing
	// was done. Find out from the earlier receipts what the log has, and continue with a new Sequence.
	ErrSequenceBroken = request.ErrSequenceBroken
	// ErrNotCommitted means that the requested log entry is not committed yet, as far as this replica
	// knows.
	ErrNotCommitted = config.ErrNotCommitted
	// ErrNotTransferred means that [Group.Transfer] did not move the leadership, or that a node other
	// than the requested one became the leader.
	ErrNotTransferred = config.ErrNotTransferred
	// ErrNotReady means that this replica is new and has yet to catch up, or that it was restarted and has
	// not yet applied all the entries that it may have applied before. Nothing was done. Ask another replica,
	// or try again when the group has a leader.
	ErrNotReady = replica.ErrNotReady
	// ErrBehind means that this replica may be missing committed entries, so a caller that waits for
	// changes on this replica might wait indefinitely. Use another replica, or try again later.
	ErrBehind = replica.ErrBehind
	// ErrStateLost means that the data of this replica's state machine is damaged or incomplete.
	// The replica rebuilds damaged data from its own files or from the leader's snapshot. The data
	// is incomplete while the replica fetches log entries that a newly installed snapshot refers to
	// (see statemachine.Retainer). During that fetch, the error also wraps ErrBehind. Nothing was
	// done; use another replica.
	ErrStateLost = config.ErrStateLost
	// ErrNoMajority means that a membership change would leave the group without a reachable majority
	// of voters. Nothing was done. See Group.ChangeMembers.
	ErrNoMajority = config.ErrNoMajority
	// ErrNotAdmitted means that this node has a new data directory, and the cluster has not
	// accepted the node yet. Meanwhile, the node takes part in no group (see [Node.Admitted]).
	// Retry later.
	ErrNotAdmitted = config.ErrNotAdmitted
	// ErrAlone means that the node does not listen for connections from other nodes. Set
	// Options.Listen.
	ErrAlone = config.ErrAlone
	// ErrJoinRefused means that the cluster refuses to let this node join. Waiting does not help: the
	// settings of this node or of the existing members have to change. [Node.Joining] and
	// [Node.WaitJoined] wrap ErrJoinRefused in an error that names the cause.
	ErrJoinRefused = config.ErrJoinRefused
	// ErrOtherCluster means that a directory or a node belongs to another cluster than expected. After a write, it
	// means that nothing was done.
	ErrOtherCluster = config.ErrOtherCluster
	// ErrSuperseded means that kv.Recover was run on another member's directory, and has created a new
	// cluster that excludes this node. This node has stopped, and Open refuses its directory until
	// [Reinstate] is called. The directory's data is kept, and can still be an input to Recover.
	ErrSuperseded = config.ErrSuperseded
	// ErrDamageNotAccepted means that a recovery would lose data that a surviving node once held.
	// Nothing was changed. See kv.RecoverOptions.AcceptDamage.
	ErrDamageNotAccepted = controller.ErrDamageNotAccepted
	// ErrNoCatalog means that the cluster's catalog is not available. Nothing was done.
	ErrNoCatalog = controller.ErrNoCatalog
	// ErrGroupExists means that the cluster has a group with this name. Nothing was done.
	ErrGroupExists = controller.ErrGroupExists
	// ErrNoGroup means that the cluster has no group with this name.
	ErrNoGroup = controller.ErrNoGroup
	// ErrGroupDropped means that a group was dropped, or that it is no longer placed on this node.
	ErrGroupDropped = config.ErrGroupDropped
)

// The types of errors. Package [model] documents their fields.
type (
	// NotLeaderError reports that the request needs the leader, and names the leader if it is known.
	NotLeaderError = raft.NotLeaderError
	// FailedError reports that a replica has stopped.
	FailedError = model.FailedError
	// RepairingError reports that a replica is damaged, and that its node is repairing it.
	RepairingError = model.RepairingError
	// GroupMismatchError reports that a group was opened with other settings than those in the data directory.
	GroupMismatchError = model.GroupMismatchError
	// MembersMismatchError reports that Options.Peers differs from the members that a group was created with.
	MembersMismatchError = model.MembersMismatchError
	// FormatRefusedError reports that a group's entry format was not raised (see [Group.RaiseFormat]).
	FormatRefusedError = model.FormatRefusedError
)
