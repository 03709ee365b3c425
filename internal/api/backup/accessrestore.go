package backup

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/kv/access"
)

// AccessStore has users, roles, tokens and quotas.
type AccessStore interface {
	// Access returns them.
	Access(ctx context.Context) (*access.State, error)
	// ChangeAccess changes them atomically.
	ChangeAccess(ctx context.Context, seen uint64, changes ...access.Change) (version uint64, err error)
}

// checkAccess refuses inconsistent records. Unless Options.Overwrite is set, it also refuses
// records that would replace existing ones. It returns the changes to make.
func (r *restore) checkAccess(ctx context.Context, changes []access.Change) ([]access.Change, error) {
	if len(changes) == 0 {
		return nil, nil
	}
	state, err := r.opts.Access.Access(ctx)
	if err != nil {
		return nil, fmt.Errorf("users, roles, tokens and quotas: %w", err)
	}
	changes = keepProtected(state, changes)
	merged, _, err := state.Apply(changes)
	if err != nil {
		return nil, err
	}
	removals := replacedPasswords(merged, changes)
	if r.access, _, err = merged.Apply(removals); err != nil {
		return nil, err
	}
	changes = append(changes, removals...)
	r.enablesAuth = r.access.AuthEnabled() && !state.AuthEnabled()
	if r.enablesAuth && r.opts.Unprotected != nil {
		return nil, r.opts.Unprotected
	}
	r.result.Unreplaced = unreplacedTokens(state, r.access, changes)
	r.result.Credentials = addedCredentials(state, r.access)
	records := map[string][]byte{}
	for _, c := range r.access.Records() {
		records[c.Kind.String()+c.Name] = c.Record
	}
	for _, c := range state.Records() {
		if !r.opts.Overwrite && !isAuthSwitch(c) && !bytes.Equal(records[c.Kind.String()+c.Name], c.Record) {
			if c.Kind == kvop.AccessToken {
				token, _ := state.Token(access.TokenHash([]byte(c.Name)))
				c.Name = token.ID()
			}
			return nil, fmt.Errorf("the %v %q already exists, and differs from the backup", c.Kind, c.Name)
		}
	}
	return changes, nil
}

// addedCredentials names the users, tokens and passwords that only after has.
func addedCredentials(before, after *access.State) (names []string) {
	for _, u := range after.Users() {
		if before.User(u.Name) == nil {
			names = append(names, "user "+u.Name)
		}
	}
	for _, t := range after.Tokens() {
		if _, found := before.Token(t.Hash); !found && !kvop.Expired(t, time.Now()) {
			names = append(names, "token "+t.ID())
		}
	}
	return names
}

// unreplacedTokens names the tokens that may be old passwords of users for whom changes may have another one. They
// look like any token that never expires, such as the caller's, so they can't be removed.
func unreplacedTokens(before, after *access.State, changes []access.Change) (names []string) {
	restored := map[access.TokenHash]bool{}
	affected := map[string]bool{}
	for _, c := range changes {
		if c.Kind != kvop.AccessToken {
			continue
		}
		t, found := after.Token(access.TokenHash([]byte(c.Name)))
		restored[t.Hash] = true
		if _, had := before.Token(t.Hash); found && !had && t.Expires.IsZero() {
			affected[t.User] = true
		}
	}
	for _, t := range before.Tokens() {
		if affected[t.User] && !restored[t.Hash] && t.Expires.IsZero() &&
			!slices.ContainsFunc(before.User(t.User).Tokens, access.Token.IsPassword) {
			names = append(names, t.ID())
		}
	}
	return names
}

// replacedPasswords returns the removals of the other passwords of each user who has one among changes.
func replacedPasswords(merged *access.State, changes []access.Change) (removals []access.Change) {
	restored := map[access.TokenHash]bool{}
	hasPassword := map[string]bool{}
	for _, c := range changes {
		if c.Kind != kvop.AccessToken {
			continue
		}
		if t, _ := merged.Token(access.TokenHash([]byte(c.Name))); t.IsPassword() {
			restored[t.Hash] = true
			hasPassword[t.User] = true
		}
	}
	for _, t := range merged.Tokens() {
		if t.IsPassword() && hasPassword[t.User] && !restored[t.Hash] {
			removals = append(removals, access.RemoveToken(t.Hash))
		}
	}
	return removals
}

// withAccess restores the records, and calls putKeys once authentication is as it will be. Whatever else
// can wait comes last, because a quota or a changed role could refuse the keys.
func (r *restore) withAccess(ctx context.Context, changes []access.Change, putKeys func() error) error {
	var early, late []access.Change
	for _, c := range changes {
		if r.enablesAuth && c.Kind != kvop.AccessQuota && c.Kind != kvop.AccessUserQuota {
			early = append(early, c)
		} else {
			late = append(late, c)
		}
	}
	enabling := ctx
	if login := r.newLogin(); login != nil {
		early = slices.Insert(early, 0, login.Record())
		r.loginName = early[0].Name
		enabling = login.Begin(ctx)
		defer login.End(ctx, r.opts.Access.ChangeAccess)
	}
	if err := r.putAccess(enabling, early); err != nil {
		return err
	}
	if err := putKeys(); err != nil {
		return err
	}
	return r.putAccess(ctx, late)
}

// newLogin returns a token with which a remote caller can continue once authentication is enabled. The
// token's user must have another one, or the token would defeat the node's check that an administrator
// can log in. Without such a user the result is nil, and the caller needs an administrator's certificate.
func (r *restore) newLogin() *Login {
	if !r.enablesAuth || !r.opts.Remote {
		return nil
	}
	for _, t := range r.access.Tokens() {
		if !kvop.Expired(t, time.Now()) && r.access.User(t.User).Has(access.Admin, "") {
			return NewLogin(t.User)
		}
	}
	return nil
}

func (r *restore) isLogin(c access.Change) bool {
	return c.Kind == kvop.AccessToken && c.Name == r.loginName
}

func isAuthSwitch(c access.Change) bool { return c.Kind == kvop.AccessAuthDisabled }

// keepProtected adjusts the records of a backup, so that authentication is enabled afterwards if it is
// in the backup or in the store.
func keepProtected(state *access.State, changes []access.Change) []access.Change {
	isUser := func(c access.Change) bool { return c.Kind == kvop.AccessUser }
	switch {
	case state.AuthEnabled():
		return slices.DeleteFunc(changes, isAuthSwitch)
	case state.HasUsers() && slices.ContainsFunc(changes, isUser) && !slices.ContainsFunc(changes, isAuthSwitch):
		return append(changes, access.EnableAuth())
	}
	return changes
}

// putAccess restores users, roles, tokens and quotas. It first writes the records that don't enable
// authentication, and then the administrators with their tokens, because a cluster with users must
// have an administrator.
func (r *restore) putAccess(ctx context.Context, changes []access.Change) error {
	slices.SortStableFunc(changes, func(a, b access.Change) int { return r.rank(a) - r.rank(b) })
	users := slices.IndexFunc(changes, func(c access.Change) bool { return r.rank(c) > 0 })
	if users < 0 {
		users = len(changes)
	}
	// Write the users together if possible, because the first one may end this caller's access.
	for _, part := range [][]access.Change{changes[:users], changes[users:]} {
		for some := range slices.Chunk(part, kvlimit.MaxAccessChanges) {
			err := once.RetryUncertain(ctx, func() error {
				_, err := r.opts.Access.ChangeAccess(ctx, 0, some...)
				return err
			})
			if err != nil {
				return fmt.Errorf("users, roles, tokens and quotas: %w", err)
			}
			for _, c := range some {
				if c.Record != nil && !r.isLogin(c) {
					r.result.Records++
				}
			}
		}
	}
	return nil
}

func (r *restore) rank(c access.Change) int {
	if c.Record == nil {
		return 4 // A removal may end this caller's access.
	}
	if r.isLogin(c) {
		return 2
	}
	user := c.Name
	switch c.Kind {
	case kvop.AccessRole, kvop.AccessQuota:
		return 0
	case kvop.AccessAuthDisabled:
		return 1 // with the first user
	case kvop.AccessToken:
		token, _ := r.access.Token(access.TokenHash([]byte(c.Name)))
		user = token.User
	}
	if r.access.User(user).Has(access.Admin, "") {
		return 2
	}
	return 3
}
