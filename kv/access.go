package kv

import (
	"context"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/serve/observe"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Access returns a copy of the users, roles, tokens and quotas of the store.
func (s *Store) Access(ctx context.Context) (*access.State, error) {
	if err := s.waitForReadLevel(ctx, Linearizable); err != nil {
		return nil, err
	}
	state := s.replica.Current().Access()
	return access.Load(state.Version, state.Records())
}

// ChangeAccess atomically changes users, roles, tokens and quotas, and returns the new Version of
// the store's [access.State]. To make the change conditional, pass the Version that you last read
// with [Store.Access] as the argument "seen". For an unconditional change, pass 0. If "seen" is
// neither 0 nor the current version, ChangeAccess does nothing and returns ErrAccessChanged. Access
// rights apply only to clients that connect over the network, not to the program that embeds the
// store.
//
// ChangeAccess raises the store's entry format (docs/operations/upgrading.md) if necessary. If a member
// prevents that, the error is a *node.FormatRefusedError. Every change needs at least format 4.
// User quotas need format 5, and so do passwords with a random salt. [access.DisableAuth] and
// [access.EnableAuth] need format 7.
func (s *Store) ChangeAccess(ctx context.Context, seen uint64, changes ...access.Change) (version uint64, err error) {
	if len(changes) == 0 || len(changes) > access.MaxChanges {
		return 0, &model.InvalidError{
			Field:   "access",
			Problem: fmt.Sprintf("expected 1 to %d changes, found %d", access.MaxChanges, len(changes)),
		}
	}
	var format uint32
	for _, c := range changes {
		if err := c.Validate(); err != nil {
			return 0, err
		}
		format = max(format, c.Format())
	}
	body := kvmachine.AppendAccess(nil, seen, changes...)
	if err := s.checkEntrySize("access", len(body)); err != nil {
		return 0, err
	}
	if err := s.raiseFormat(ctx, format); err != nil {
		return 0, err
	}
	var c call
	effects := s.beginChange(ctx, &c, rpc.VerbChangeAccess)
	defer s.end(&c, nil, &err)
	before := s.replica.Current().Access()
	result, err := s.propose(ctx, &c, body)
	if effects.Note(0, err) {
		effects.What = observe.DescribeAccess(before, changes)
	}
	changed, _ := result.Data.(kvmachine.AccessVersion)
	return uint64(changed), err
}

// QuotaUse returns the current usage of each quota that limits bytes or keys.
func (s *Store) QuotaUse(ctx context.Context) ([]access.Use, error) {
	if err := s.waitForReadLevel(ctx, Linearizable); err != nil {
		return nil, err
	}
	return s.replica.Current().QuotaUse(), nil
}
