package etcd

import (
	"context"
	"errors"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/ledgerkv/ledgerkv/internal/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/node"
)

// For how many seconds a request waits on a node that knows no leader. Many clients set no
// deadline, and go to another member only after an error. Those that require a leader get it
// sooner, and lose their watches, too.
const (
	leaderSeconds         = 5
	requiredLeaderSeconds = 3
)

// requiresLeader says whether a client wants no service from a node without a leader.
func requiresLeader(ctx context.Context) bool {
	return slices.Contains(metadata.ValueFromIncomingContext(ctx, rpctypes.MetadataRequireLeaderKey), rpctypes.MetadataHasLeader)
}

// leaderAbsence counts for how long a replica has known no leader, or has not kept up with one.
type leaderAbsence struct {
	group   *node.Group
	seconds int
}

// tick is called each second, and gives the count.
func (a *leaderAbsence) tick() int {
	_, behind := a.group.NoSpace()
	if a.seconds++; a.group.Role().Leader != "" && !behind && a.group.KeepingUp() == nil {
		a.seconds = 0
	}
	return a.seconds
}

// endsForLeader reports whether a stream is to end with "no leader". etcd's clients report that
// error to their caller instead of retrying. A node without a leader also misses revoked rights.
func (s *Server) endsForLeader(ctx context.Context) bool {
	return s.group.Role().Leader == "" && (requiresLeader(ctx) || kvmachine.AccessOf(s.group).Closed())
}

// streamError returns the error for a stream that ends with err. If the replica is behind, it is one
// after which clients resume the stream at another member.
func (s *Server) streamError(ctx context.Context, err error) error {
	switch {
	case !errors.Is(err, kv.ErrBehind):
		return answer(err)
	case s.endsForLeader(ctx):
		return rpctypes.ErrGRPCNoLeader
	}
	return status.Error(codes.Unavailable, "etcdserver: "+err.Error())
}

// untilLeaderless calls do with a context that ends when the node has been without a leader for too
// long.
func (s *Server) untilLeaderless(ctx context.Context, do func(context.Context) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer time.AfterFunc(time.Second, func() { // most requests are over before, and need no goroutine
		limit := leaderSeconds
		if requiresLeader(ctx) {
			limit = requiredLeaderSeconds
		}
		for absence := (leaderAbsence{group: s.group}); absence.tick() < limit; {
			select {
			case <-ctx.Done():
				return
			case <-time.After(time.Second):
			}
		}
		cancel(rpctypes.ErrGRPCNoLeader)
	}).Stop()
	err := do(ctx)
	if err != nil && !errors.Is(err, kv.ErrUncertain) && errors.Is(context.Cause(ctx), rpctypes.ErrGRPCNoLeader) {
		return rpctypes.ErrGRPCNoLeader
	}
	return err
}
