package kv

import (
	"context"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Access returns a copy of the users, roles, tokens and quotas of the store.
func (s *Store) Access(ctx context.Context) (*access.State, error) {
	if err := s.reach(ctx, Linearizable); err != nil {
		return nil, err
	}
	state := s.replica.Current().Access()
	return access.Load(state.Version, state.Records())
}

// ChangeAccess makes changes to users, roles, tokens and quotas in one step, and gives the state's
// new version. If seen is not 0, it is the version that the caller has seen: if there is a newer
// one, nothing is done (ErrAccessChanged). Rights bind the clients of a port; whoever embeds a
// store may do everything.
//
// The first change puts entry format 4 in force, as the first lease does format 2 (Grant). The first
// user quota or salted password puts format 5 in force.
func (s *Store) ChangeAccess(ctx context.Context, seen uint64, changes ...access.Change) (version uint64, err error) {
	if len(changes) == 0 || len(changes) > access.MaxChanges {
		return 0, &model.InvalidError{Field: "access", Problem: fmt.Sprintf("expected 1 to %d changes, found %d", access.MaxChanges, len(changes))}
	}
	var format uint32
	for _, c := range changes {
		if err := c.Validate(); err != nil {
			return 0, err
		}
		format = max(format, c.Format())
	}
	body := kvmachine.AppendAccess(nil, seen, changes...)
	if err := s.fits("access", len(body)); err != nil {
		return 0, err
	}
	if err := s.raiseFormat(ctx, format); err != nil {
		return 0, err
	}
	result, err := s.propose(ctx, body)
	changed, _ := result.Data.(kvmachine.AccessVersion)
	return uint64(changed), err
}

// QuotaUse gives how much there is below the prefixes that have a quota.
func (s *Store) QuotaUse(ctx context.Context) ([]access.Use, error) {
	if err := s.reach(ctx, Linearizable); err != nil {
		return nil, err
	}
	return s.replica.Current().QuotaUse(), nil
}
