package kvmachine

import (
	"cmp"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/node"
)

// Readable returns why a Local read of a replica would wait for entries or fail, or nil. It does not block.
func Readable(group *replica.Group) error {
	state := group.ReplayState()
	if state.New {
		return ErrNew
	}
	return cmp.Or(group.Serving(), state.Err)
}

// ErrNew refuses a read that must not wait for a new replica.
var ErrNew error = fault.NewReplicaError{NotReady: node.ErrNotReady}

// IsNew reports whether a Local read would wait for a replica to catch up for the first time. It does not block.
func IsNew(group *replica.Group) bool { return group.ReplayState().New }
