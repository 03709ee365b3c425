package kv

import (
	"context"
	"time"

	"github.com/ledgerkv/ledgerkv/node"
)

// ErrBehind means that this replica may be missing committed writes: its node is not admitted yet, or for about 3 s it
// has had no leader, has lacked a committed entry, or has applied nothing. Use another node, or try again later.
var ErrBehind = node.ErrBehind

// keepUpInterval is how often the replica is checked while calls wait.
const keepUpInterval = time.Second

// WhileKeepingUp calls the function "do" with a context derived from ctx. The derived context is
// canceled when this replica falls behind (see [ErrBehind]) or stops. Use WhileKeepingUp to
// interrupt a wait that would otherwise last until the replica recovers. The replica is checked
// once a second, beginning one second after the call.
//
// WhileKeepingUp returns the function's error. If the function fails after WhileKeepingUp has
// canceled its context, WhileKeepingUp returns the reason for the cancellation instead. The reason
// is ErrBehind, ErrStateLost, ErrClosed or a *FailedError. If the function's error matches
// ErrUncertain, the returned error also matches ErrUncertain.
func (s *Store) WhileKeepingUp(ctx context.Context, do func(context.Context) error) error {
	return s.behind.Guard(ctx, do)
}
