package kvmachine

import (
	"cmp"
	"context"
	"errors"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/node"
)

// noWait is a context that has ended.
var noWait = func() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}()

// Readable returns why a Local read of a replica would wait or fail, or nil. It does not block.
func Readable(group *node.Group) error {
	err := group.WaitReplayed(noWait)
	if errors.Is(err, ErrNew) {
		return ErrNew
	}
	if errors.Is(err, context.Canceled) {
		err = node.ErrNotReady
	}
	return cmp.Or(group.Serving(), err)
}

// ErrNew refuses a read that must not wait for a new replica.
var ErrNew error = fault.NewReplicaError{NotReady: node.ErrNotReady}

// IsNew reports whether a replica has yet to catch up for the first time. It does not block.
func IsNew(group *node.Group) bool { return errors.Is(group.WaitReplayed(noWait), ErrNew) }
