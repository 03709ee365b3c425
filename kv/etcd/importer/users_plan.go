package importer

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/authpb"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/rights"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/etcd/internal/roles"
)

// maxNames is how many names a warning lists.
const maxNames = 20

// plan has the changes that add etcd's accounts to a store. They replace no user and no role.
type plan struct {
	// roles sets the new roles, and users the new users with their password.
	roles, users []access.Change
	// added are the names of the new users.
	added []string
	// notes describe what is left out.
	notes []error
}

// planAccounts plans the changes for a store with this name and access state.
func planAccounts(a accounts, state *access.State, store string) *plan {
	p := &plan{}
	if a.hidden != nil && a.enabled {
		p.notes = append(p.notes, fmt.Errorf("etcd lists users and roles only for root, so all but your own "+
			"were not copied and can't log in; import as root, or from a snapshot: %w", a.hidden))
	}
	usable := p.addRoles(a.roles, state, store)
	users := slices.Clone(a.users)
	isRoot := func(u *authpb.User) bool { return string(u.Name) == roles.Root }
	// An etcd cluster with authentication always has the user root.
	if (a.rootAdded || (a.enabled && !state.AuthEnabled())) && !slices.ContainsFunc(users, isRoot) {
		users = append(users, &authpb.User{Name: []byte(roles.Root), Roles: []string{roles.Root}})
	}
	var existing, invalid, fewerRoles, noPassword []string
	for _, u := range users {
		user := access.User{Name: string(u.Name)}
		for _, role := range u.Roles {
			if usable[role] && len(user.Roles) < kvlimit.MaxRoles {
				user.Roles = append(user.Roles, roles.OtherName(role))
			}
		}
		again := a.rootAdded && isRoot(u)
		switch {
		case state.User(user.Name) != nil && !again:
			existing = append(existing, user.Name)
			continue
		case !valid(access.DisableAuth(), access.SetUser(access.User{Name: user.Name})):
			invalid = append(invalid, user.Name)
			continue
		case len(user.Roles) < len(u.Roles):
			fewerRoles = append(fewerRoles, user.Name)
		}
		p.added, p.users = append(p.added, user.Name), append(p.users, access.SetUser(user))
		if user.Name == a.user && a.password != "" && len(a.password) <= rights.MaxPasswordBytes {
			if !again {
				p.users = append(p.users, setPassword(a.user, a.password))
			}
		} else if !u.Options.GetNoPassword() {
			noPassword = append(noPassword, user.Name)
		}
	}
	p.note("users that the store already has keep their roles and passwords", existing)
	p.note(fmt.Sprintf("users were not copied, because a name must be text of at most %d bytes",
		kvlimit.MaxAccessNameBytes), invalid)
	p.note(fmt.Sprintf("users lack roles that were not copied, or have more than %d", kvlimit.MaxRoles), fewerRoles)
	p.note(`passwords can't be copied, because etcd has only their hashes; until you run "etcdctl user passwd NAME", `+
		"these users can log in only with a certificate or a token", noPassword)
	return p
}

// addRoles returns the names of etcd's roles that will mean the same in the store.
func (p *plan) addRoles(all []*authpb.Role, state *access.State, store string) (usable map[string]bool) {
	usable = map[string]bool{roles.Root: true}
	var different, invalid []string
	for _, r := range all {
		name := string(r.Name)
		role := access.Role{Name: roles.OtherName(name)}
		for _, permission := range r.KeyPermission {
			// Older etcds accept an empty range, which grants nothing.
			if rule := roles.Rule(permission, store); rule.To == nil || bytes.Compare(rule.From, rule.To) < 0 {
				role.Rules = append(role.Rules, rule)
			}
		}
		set := access.SetRole(role)
		switch existing, exists := state.Role(role.Name); {
		case name == roles.Root:
		case exists && !bytes.Equal(access.SetRole(existing).Record, set.Record):
			different = append(different, name)
		case exists:
			usable[name] = true
		case !valid(set) || len(set.Record) > accessBytes:
			invalid = append(invalid, name)
		default:
			usable[name], p.roles = true, append(p.roles, set)
		}
	}
	p.note("roles were not copied, because the store has other roles with these names", different)
	p.note(fmt.Sprintf("roles were not copied, because a name must be text of at most %d bytes, and a role has at most "+
		"%d permissions in %d bytes", kvlimit.MaxAccessNameBytes, kvlimit.MaxRules, accessBytes), invalid)
	return usable
}

// valid reports whether an empty store accepts the changes.
func valid(changes ...access.Change) bool {
	_, _, err := new(access.State).Apply(changes)
	return err == nil && !slices.ContainsFunc(changes, func(c access.Change) bool { return c.Validate() != nil })
}

// setPassword returns the change that sets a password.
func setPassword(user, password string) access.Change {
	record := access.Token{User: user}
	_, _ = rand.Read(record.Salt[:]) // never fails
	return access.SetToken(access.Password(user, rights.DeriveKey(password, rights.SaltOf(record)).Hash(), record.Salt))
}

// note adds a note about some names, if there are any.
func (p *plan) note(text string, names []string) {
	var quoted []string
	for _, name := range names[:min(len(names), maxNames)] {
		quoted = append(quoted, fmt.Sprintf("%.128q", name))
	}
	if len(names) > maxNames {
		quoted = append(quoted, fmt.Sprintf("and %d more", len(names)-maxNames))
	}
	if len(names) > 0 {
		p.notes = append(p.notes, fmt.Errorf("%s: %s", text, strings.Join(quoted, ", ")))
	}
}
