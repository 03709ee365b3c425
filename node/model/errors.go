package model

import (
	"errors"
	"fmt"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// FailedError reports that a replica has stopped. Err is the cause, such as a failed flush,
// corruption or a state machine error.
type FailedError struct {
	Group string
	Err   error
}

// Error names the group whose replica has stopped, and says why it stopped.
func (e *FailedError) Error() string {
	return fmt.Sprintf("node: the replica of group %q has stopped: %v", e.Group, e.Err)
}

// Unwrap returns Err, the error that stopped the replica.
func (e *FailedError) Unwrap() error { return e.Err }

// Is makes errors.Is match LedgerKV's internal marker for permanent errors. Packages such as
// kv/mirror and kv/coord do not retry after a permanent error.
func (e *FailedError) Is(target error) bool { return target == fault.ErrPermanent }

// Laggard is a member that prevents the group's entry format from being raised; see
// Group.RaiseFormat.
type Laggard struct {
	ID raft.NodeID
	// Knows is the highest entry format that the member supports, or 0 if the leader is not
	// connected to the member.
	Knows uint32
}

// FormatRefusedError reports that a group's entry format was not raised (see Group.RaiseFormat).
// Nothing was done.
type FormatRefusedError struct {
	// Asked is the requested entry format. InForce is the group's current entry format.
	Asked, InForce uint32
	// Laggards are the members that do not support the requested format or are unreachable.
	Laggards []Laggard
}

// Error says why the entry format was not raised, and names any members that prevent raising it.
func (e *FormatRefusedError) Error() string {
	var who []string
	for _, l := range e.Laggards {
		if l.Knows == 0 {
			who = append(who, fmt.Sprintf("%s, which is not connected", l.ID))
		} else {
			who = append(who, fmt.Sprintf("%s, which supports formats up to %d", l.ID, l.Knows))
		}
	}
	return fmt.Sprintf("node: entry format %d stays active: "+
		"every member has to support format %d, and these prevent the raise: %s; "+
		"start them with a newer release, or remove them",
		e.InForce, e.Asked, strings.Join(who, "; "))
}

// GroupMismatchError reports that a group was opened with settings that differ from the settings
// stored in the data directory. Nothing was changed.
type GroupMismatchError struct {
	// Path is the path of the node file, which stores the group's settings (see node.Identity).
	Path        string
	Held, Asked HeldGroup
}

// Error lists the group's stored and requested settings, and says what to do.
func (e *GroupMismatchError) Error() string {
	return fmt.Sprintf("node: %s: this directory holds %v; the configuration says %v. "+
		"A group's id, name, kind and segment size never change: fix the configuration",
		e.Path, e.Held, e.Asked)
}

// MembersMismatchError reports that Options.Peers differs from the members that a group was created
// with. The node makes this comparison only until the group's first membership change. Nothing was
// changed.
type MembersMismatchError struct {
	// Made lists the group's original members. Asked lists the members in Options.Peers. Both are
	// sorted by ID.
	Made, Asked []raft.NodeID
}

// Error lists the group's original members and those in Options.Peers, and says what to do.
func (e *MembersMismatchError) Error() string {
	return fmt.Sprintf("node: the group was created with the members %q; the configuration says %q. "+
		"Nodes with different member lists could commit independently of each other: "+
		"restore the original list, and change the members of the running cluster", e.Made, e.Asked)
}

// RepairingError reports that a replica is damaged, and that its node is repairing it. If OpenGroup
// returns this error, call Node.AwaitRepair and then OpenGroup again.
type RepairingError struct {
	// Err describes the damage that was found.
	Err error
	// Missing describes the data that a stalled repair still needs, and how each peer has responded
	// to the request for that data. Missing is empty while the repair makes progress.
	Missing string
}

// Error describes the replica's damage, or what its repair waits for.
func (e *RepairingError) Error() string {
	if e.Missing != "" {
		return fmt.Sprintf(`node: the repair of this replica waits: %s; `+
			`see "A file is damaged" in docs/operations/recovery.md`,
			e.Missing)
	}
	if corrupt, ok := errors.AsType[*ledger.CorruptionError](e.Err); ok {
		return fmt.Sprintf("node: %s is being repaired from the peers: at offset %d: %v",
			corrupt.Path, corrupt.Offset, corrupt.Err)
	}
	return "node: this replica is being repaired: " + e.Err.Error()
}

// Unwrap returns Err, the error that describes the damage.
func (e *RepairingError) Unwrap() error { return e.Err }
