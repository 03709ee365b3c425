package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/kv/access"
)

// UpdateAccess reads the access state, and atomically applies the changes that plan returns for it. It calls plan
// again if another client has changed the state meanwhile, or if a request was lost. An error from plan ends the call.
//
// In addition to the checks of [Client.ChangeAccess], it returns an *InvalidError for a new rule that names a group
// that no reachable node has. After ErrUncertain, the changes may have been applied.
func (c *Client) UpdateAccess(ctx context.Context, plan func(*access.State) ([]access.Change, error)) (err error) {
	var unanswered []access.Change
	defer func() {
		if err != nil && unanswered != nil && !errors.Is(err, ErrUncertain) {
			err = fmt.Errorf("%w: an attempt was not answered, and then: %w", ErrUncertain, fault.Reason(err))
		}
	}()
	for {
		state, _, err := c.Access(ctx)
		if err != nil {
			return err
		}
		if unanswered != nil && changesNothing(state, unanswered) {
			return nil
		}
		changes, err := plan(state)
		if err != nil || len(changes) == 0 {
			return err
		}
		if err := c.checkRuleGroups(ctx, newGroupRules(state, changes)); err != nil {
			return err
		}
		_, err = c.ChangeAccess(ctx, state.Version, changes...)
		switch {
		case err == nil || ctx.Err() != nil:
			return err
		case errors.Is(err, ErrUncertain):
			unanswered = changes
		case !errors.Is(err, ErrAccessChanged):
			return err
		}
	}
}

// changesNothing reports whether applying changes would leave the state as it is.
func changesNothing(state *access.State, changes []access.Change) bool {
	next, _, err := state.Apply(changes)
	return err == nil && slices.EqualFunc(next.Records(), state.Records(), func(a, b access.Change) bool {
		return a.Kind == b.Kind && a.Name == b.Name && string(a.Record) == string(b.Record)
	})
}

// newGroupRules returns the rules for single groups that the changes add. Existing rules need no check: a role from
// another cluster's backup can have rules for groups that this one lacks.
func newGroupRules(state *access.State, changes []access.Change) (rules []access.Rule) {
	next, _, err := state.Apply(changes)
	if err != nil {
		return nil // The node reports invalid changes.
	}
	for _, change := range changes {
		if change.Kind != kvop.AccessRole {
			continue
		}
		before, _ := state.Role(change.Name)
		after, _ := next.Role(change.Name)
		for _, rule := range after.Rules {
			same := func(old access.Rule) bool { return old.String() == rule.String() }
			if rule.Group != "" && !slices.ContainsFunc(before.Rules, same) {
				rules = append(rules, rule)
			}
		}
	}
	return rules
}

// checkRuleGroups refuses rules for groups that the cluster does not have, which may be misspelt.
func (c *Client) checkRuleGroups(ctx context.Context, rules []access.Rule) error {
	if len(rules) == 0 {
		return nil
	}
	nodes, err := c.briefStatus(ctx)
	if err != nil {
		return err
	}
	var known []string
	for _, n := range nodes {
		for _, g := range n.Groups {
			known = append(known, g.Name)
		}
	}
	slices.Sort(known)
	known = slices.Compact(known)
	for _, r := range rules {
		if !slices.Contains(known, r.Group) {
			return &InvalidError{Field: fmt.Sprintf("the rule %q", r),
				Problem: fmt.Sprintf("expected one of the groups %s, or * for all, found %q", strings.Join(known, ", "), r.Group)}
		}
	}
	return nil
}
