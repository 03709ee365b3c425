package kv

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/session"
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
	return kvop.LoadAccess(state.Version, state.Records())
}

// ChangeAccess atomically changes users, roles, tokens and quotas, and returns the new Version of
// the store's [access.State]. To make the change conditional, pass the Version that you last read
// with [Store.Access] as the argument "seen". For an unconditional change, pass 0. If "seen" is
// neither 0 nor the current version, ChangeAccess does nothing and returns ErrAccessChanged. Access
// rights apply only to clients that connect over the network, not to the program that embeds the
// store.
//
// Two changes fail with an *InvalidError unless you ask for them. Removing the last user while authentication is
// enabled needs [access.DisableAuth] among the changes. Enabling authentication, as the first user does, needs
// [access.Force] if a member of the cluster does not answer within 5 s, or an election timeout if that is longer.
// Without Force, ChangeAccess then waits up to as long again for the change to reach the members.
func (s *Store) ChangeAccess(ctx context.Context, seen uint64, changes ...access.Change) (version uint64, err error) {
	if len(changes) == 0 || len(changes) > kvlimit.MaxAccessChanges {
		return 0, &model.InvalidError{
			Field:   "access",
			Problem: fmt.Sprintf("expected 1 to %d changes, found %d", kvlimit.MaxAccessChanges, len(changes)),
		}
	}
	for _, c := range changes {
		if err := c.Validate(); err != nil {
			return 0, err
		}
	}
	if !slices.ContainsFunc(changes, maySwitchAuth) {
		return s.proposeAccess(ctx, seen, changes)
	}
	for {
		version, err = s.changeUsers(ctx, seen, changes)
		overtaken := errors.Is(err, ErrAccessChanged) && !errors.Is(err, ErrUncertain)
		// A port repeats its request itself, because it has to check the caller's rights again.
		if !overtaken || seen != 0 || session.Of(ctx).Allowed != 0 {
			return version, err
		}
	}
}

// changeUsers checks changes against the newest state, and proposes them. It returns ErrAccessChanged if another
// change comes between.
func (s *Store) changeUsers(ctx context.Context, seen uint64, changes []access.Change) (uint64, error) {
	if err := s.waitForReadLevel(ctx, Linearizable); err != nil {
		return 0, err
	}
	state := s.replica.Current().Access()
	if seen != 0 && seen != state.Version {
		// It is refused, or is a retry that gets its first result.
		return s.proposeAccess(onlyAt(ctx, state), seen, changes)
	}
	changes, enables, err := s.checkAuthSwitch(ctx, state, changes)
	if err != nil {
		return 0, err
	}
	// The entry must apply only to the state that was checked: two removals could each leave the other's user.
	switch {
	case session.Of(ctx) != (session.Write{}):
		ctx = onlyAt(ctx, state) // The session would remember a refusal by seen, and so refuse each repetition.
	case state.Version > 0:
		seen = state.Version // Unlike onlyAt, this lets a forwarded write learn its outcome after a failover.
	case !enables: // Changes that add users, and have reached all members, are safe in any state.
		ctx = onlyAt(ctx, state)
	}
	version, err := s.proposeAccess(ctx, seen, changes)
	if err == nil && enables {
		// A member that fails only now can't undo the change, and the caller must learn that it was made.
		s.group.AwaitMembers(ctx)
	}
	return version, err
}

// onlyAt returns a context for a write that is refused unless it applies to state, which may have version 0.
func onlyAt(ctx context.Context, state *access.State) context.Context {
	write := session.Of(ctx)
	write.Allowed = cmp.Or(write.Allowed, state.Version+1) // A port has named this state or an older one.
	return session.With(ctx, write)
}

// proposeAccess proposes valid changes.
func (s *Store) proposeAccess(ctx context.Context, seen uint64, changes []access.Change) (_ uint64, err error) {
	body := kvmachine.AppendAccess(nil, seen, changes...)
	if err := s.checkEntrySize("access", len(body)); err != nil {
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
