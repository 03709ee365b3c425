package kv

import (
	"context"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// This file checks the changes that enable or disable authentication. The checks run before a change is proposed, and
// not where it is applied, because replicas of older releases must come to the same result for each entry.

// maySwitchAuth reports whether a change can enable or disable authentication.
func maySwitchAuth(c access.Change) bool {
	return c.Kind == kvop.AccessUser || c.Kind == kvop.AccessAuthDisabled
}

func disablesAuth(c access.Change) bool { return c.Kind == kvop.AccessAuthDisabled && c.Record != nil }

func isForce(c access.Change) bool {
	return c.Kind == access.Force().Kind && c.Name == access.Force().Name
}

// checkAuthSwitch refuses changes to state that would leave a node open without the caller's consent. It returns the
// changes to propose, and whether they enable authentication.
func (s *Store) checkAuthSwitch(
	ctx context.Context, state *access.State, changes []access.Change,
) (_ []access.Change, enables bool, _ error) {
	next, _, err := state.Apply(changes)
	switch {
	case err != nil:
		return changes, false, nil // The replicas refuse them.
	case state.AuthEnabled() && !next.HasUsers():
		if !slices.ContainsFunc(changes, disablesAuth) {
			return nil, false, &model.InvalidError{Field: "access", Problem: "removing the last user would let anyone in; " +
				`to confirm that, add access.DisableAuth to the changes, or run "ledgerkv user remove --open"`}
		}
		// A store without users is open without that record.
		return slices.DeleteFunc(slices.Clone(changes), disablesAuth), false, nil
	case state.AuthEnabled() || !next.AuthEnabled():
		return changes, false, nil
	case slices.ContainsFunc(changes, isForce):
		return changes, false, nil
	}
	if missing := s.group.AwaitMembers(ctx); len(missing) > 0 {
		return nil, false, &model.InvalidError{Field: "access", Problem: fmt.Sprintf(
			"authentication was not enabled, because the members %v can't be reached or are behind, and would still "+
				`serve anyone; start or remove them, or force it with --force of "ledgerkv user add" or "auth enable", `+
				"or with access.Force", missing)}
	}
	return changes, true, nil
}
