package kv

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/kv/internal/leaderwait"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// RaiseFormat raises the store's entry format. The entry format is a version number that determines
// which kinds of entries the store's Raft log may hold (docs/operations/upgrading.md). It does nothing if the
// given format or a higher one is already active. It returns a *node.FormatRefusedError if it can't
// activate the format because a member is unreachable or runs too old a release.
func (s *Store) RaiseFormat(ctx context.Context, format uint32) error {
	if s.group.Format() >= format {
		return nil
	}
	return s.recorder.administer(ctx, rpc.VerbFormat, s.group.Name(), fmt.Sprintf("to %d", format), func() error {
		return s.raiseFormat(ctx, format)
	})
}

// raiseFormat activates an entry format, unless it is active. A write that needs more than datadir.BaseFormat calls
// it first, and so does one that a lower format would accept with another meaning.
func (s *Store) raiseFormat(ctx context.Context, format uint32) error {
	if s.group.Format() >= format {
		return nil
	}
	return once.Repeat(ctx, func(ctx context.Context) error { return s.tryRaiseFormat(ctx, format) })
}

// tryRaiseFormat asks for a format until a leader has taken the request or refused it.
func (s *Store) tryRaiseFormat(ctx context.Context, format uint32) error {
	began := time.Now()
	for role := (node.RoleState{}); s.group.Format() < format; {
		_, err := s.group.RaiseFormat(ctx, format)
		switch {
		case err == nil:
			return nil
		case isLeaderUnknown(err):
			if role, err = leaderwait.Await(ctx, s.group, role.Seq); err != nil {
				return err
			}
		case ctx.Err() == nil && (errors.Is(err, raft.ErrConfigurationPending) ||
			(isNotConnected(err) && time.Since(began) < connectTimeout)):
			_ = clock.Sleep(ctx, formatRetry)
		default:
			return err
		}
	}
	return nil
}

// isNotConnected reports whether a format was not raised because this node is not connected to
// the leader, or the leader is not connected to a member.
func isNotConnected(err error) bool {
	var elsewhere *node.NotLeaderError
	var refused *node.FormatRefusedError
	if errors.As(err, &refused) {
		tooOld := func(l model.Laggard) bool { return l.Knows > 0 }
		return !slices.ContainsFunc(refused.Laggards, tooOld)
	}
	return errors.As(err, &elsewhere) && !errors.Is(err, ErrUncertain)
}
