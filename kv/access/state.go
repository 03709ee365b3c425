package access

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// The limits of a State.
const (
	// MaxRecords is how many users, roles, tokens and quotas there can be together.
	MaxRecords = 10_000
	// MaxNameBytes limits the names of users, roles and groups.
	MaxNameBytes = 128
	// MaxRoles limits the roles of a user, MaxRules the rules of a role.
	MaxRoles = 100
	MaxRules = 1000
	// MaxChanges limits the changes of one call.
	MaxChanges = 1000
)

// AdminRole is the role that has the right Admin in all groups. It is always there.
const AdminRole = "admin"

// User is somebody who may use the cluster. A client certificate with its name, or a token, proves
// who it is.
type User struct {
	Name string
	// Roles are the names of its roles.
	Roles []string
}

// Role is a name for rules.
type Role struct {
	Name  string
	Rules []Rule
}

// TokenHash is the SHA-256 of a token: the state does not hold the token itself.
type TokenHash [sha256.Size]byte

// HashToken gives a token's hash.
func HashToken(token string) TokenHash { return sha256.Sum256([]byte(token)) }

// ID is a short name for a token, by which people find it.
func (h TokenHash) ID() string { return fmt.Sprintf("%x", h[:4]) }

// Token says whose a token is. Nodes judge by their own clocks whether it has expired.
type Token struct {
	Hash TokenHash
	User string
	// Created and Expires are in whole seconds. A zero Expires is never.
	Created, Expires time.Time
}

// Quota limits what is below a prefix of a store's keys. A limit of 0 is none.
type Quota struct {
	Prefix []byte
	// MaxBytes limits the keys and values together, MaxKeys the number of keys.
	MaxBytes, MaxKeys uint64
	// Rate limits the requests a second, on each node.
	Rate uint32
}

// Use is how much there is below the prefix of a quota.
type Use struct {
	Quota
	Bytes, Keys uint64
}

// State is who may do what, at one entry of the log. It never changes. The zero value has nobody.
type State struct {
	// Version counts the changes.
	Version uint64
	users   map[string]*Subject
	roles   map[string]Role
	tokens  map[TokenHash]Token
	quotas  []Quota // by prefix
}

// Closed says whether there are users, so that nobody gets in without being one.
func (s *State) Closed() bool { return len(s.users) > 0 }

// User returns a user, nil if there is none of this name. It is for checking requests and makes no
// copy: the result must not be modified.
func (s *State) User(name string) *Subject { return s.users[name] }

// Token gives whose a token is.
func (s *State) Token(hash TokenHash) (Token, bool) {
	t, ok := s.tokens[hash]
	return t, ok
}

// Users returns copies of all users, sorted by name.
func (s *State) Users() []User {
	list := make([]User, 0, len(s.users))
	for _, u := range s.users {
		list = append(list, User{Name: u.Name, Roles: slices.Clone(u.Roles)})
	}
	slices.SortFunc(list, func(a, b User) int { return strings.Compare(a.Name, b.Name) })
	return list
}

// Role returns a copy of a role.
func (s *State) Role(name string) (Role, bool) {
	r, ok := s.sharedRole(name)
	r.Rules = slices.Clone(r.Rules)
	for i, rule := range r.Rules {
		r.Rules[i].From, r.Rules[i].To = bytes.Clone(rule.From), bytes.Clone(rule.To)
	}
	return r, ok
}

// sharedRole is Role without a copy.
func (s *State) sharedRole(name string) (Role, bool) {
	if name == AdminRole {
		return Role{Name: AdminRole, Rules: []Rule{{Rights: Admin}}}, true
	}
	r, ok := s.roles[name]
	return r, ok
}

// Roles returns copies of all roles, sorted by name, AdminRole among them.
func (s *State) Roles() []Role {
	admin, _ := s.Role(AdminRole)
	list := []Role{admin}
	for name := range s.roles {
		r, _ := s.Role(name)
		list = append(list, r)
	}
	slices.SortFunc(list, func(a, b Role) int { return strings.Compare(a.Name, b.Name) })
	return list
}

// Tokens gives all tokens, by user and then by when they were made.
func (s *State) Tokens() []Token {
	return slices.SortedFunc(maps.Values(s.tokens), func(a, b Token) int {
		return cmp.Or(strings.Compare(a.User, b.User), a.Created.Compare(b.Created), bytes.Compare(a.Hash[:], b.Hash[:]))
	})
}

// Quotas returns all quotas, sorted by prefix. It is for checking requests and makes no copy: the
// result must not be modified.
func (s *State) Quotas() []Quota { return s.quotas }

// Apply gives the state after some changes, and what they come to: with a user its tokens go, too.
// It fails with *model.InvalidError, and changes nothing then.
func (s *State) Apply(changes []Change) (next *State, all []Change, err error) {
	next = &State{Version: s.Version + 1, users: maps.Clone(s.users), roles: maps.Clone(s.roles), tokens: maps.Clone(s.tokens), quotas: slices.Clone(s.quotas)}
	if next.users == nil {
		next.users, next.roles, next.tokens = map[string]*Subject{}, map[string]Role{}, map[TokenHash]Token{}
	}
	for i, c := range changes {
		if err := next.set(c); err != nil {
			return nil, nil, refuse(c.Kind, "change %d: %v", i+1, err)
		}
		all = append(all, c)
		if c.Kind == KindUser && c.Record == nil { // also if the same changes make a new user of this name
			all = next.dropTokens(c.Name, all)
		}
	}
	if err := next.complete(); err != nil {
		return nil, nil, err
	}
	return next, all, nil
}

func refuse(kind Kind, problem string, args ...any) error {
	return &model.InvalidError{Field: kind.String(), Problem: fmt.Sprintf(problem, args...)}
}

// set makes one change.
func (s *State) set(c Change) error {
	switch {
	case c.Kind == KindUser && c.Record == nil:
		delete(s.users, c.Name)
	case c.Kind == KindRole && c.Record == nil:
		delete(s.roles, c.Name)
	case c.Kind == KindToken && c.Record == nil:
		if len(c.Name) == len(TokenHash{}) {
			delete(s.tokens, TokenHash([]byte(c.Name)))
		}
	case c.Kind == KindQuota && c.Record == nil:
		s.quotas = slices.DeleteFunc(s.quotas, func(q Quota) bool { return string(q.Prefix) == c.Name })
	default:
		return s.put(c)
	}
	return nil
}

func (s *State) put(c Change) error {
	switch c.Kind {
	case KindUser:
		u, err := c.user()
		if err == nil {
			s.users[u.Name] = &Subject{User: u}
		}
		return err
	case KindRole:
		r, err := c.role()
		if err == nil {
			s.roles[r.Name] = r
		}
		return err
	case KindToken:
		t, err := c.token()
		if err == nil {
			s.tokens[t.Hash] = t
		}
		return err
	case KindQuota:
		q, err := c.quota()
		if err != nil {
			return err
		}
		at, found := slices.BinarySearchFunc(s.quotas, q, func(a, b Quota) int { return bytes.Compare(a.Prefix, b.Prefix) })
		if found {
			s.quotas[at] = q
		} else {
			s.quotas = slices.Insert(s.quotas, at, q)
		}
		return nil
	}
	return fmt.Errorf("expected a kind that this format knows, found %d", c.Kind)
}

// dropTokens removes the tokens of a user, and adds those changes to all.
func (s *State) dropTokens(user string, all []Change) []Change {
	for _, t := range s.Tokens() { // in order, as every replica has to write the same
		if t.User == user {
			delete(s.tokens, t.Hash)
			all = append(all, RemoveToken(t.Hash))
		}
	}
	return all
}

// complete checks what has to hold for the state as a whole, and gives the users their rules.
func (s *State) complete() error {
	if n := len(s.users) + len(s.roles) + len(s.tokens) + len(s.quotas); n > MaxRecords {
		return &model.InvalidError{Field: "access", Err: model.ErrTooLarge, Problem: fmt.Sprintf("expected at most %d users, roles, tokens and quotas together, found %d", MaxRecords, n)}
	}
	for _, t := range s.tokens {
		if s.users[t.User] == nil {
			return refuse(KindToken, "there is no user %q", t.User)
		}
	}
	admin := false
	for _, name := range slices.Sorted(maps.Keys(s.users)) {
		u := &Subject{User: s.users[name].User}
		for _, role := range u.Roles {
			r, ok := s.sharedRole(role)
			if !ok {
				return refuse(KindUser, "%q has the role %q, which does not exist", u.Name, role)
			}
			u.rules = append(u.rules, r.Rules...)
			admin = admin || role == AdminRole
		}
		s.users[name] = u
	}
	if s.Closed() && !admin {
		return refuse(KindUser, "expected at least one with the role %s, found none: nobody could change rights any more", AdminRole)
	}
	return nil
}

// checkName refuses what can't be the name of a user, role or group.
func checkName(what, name string) error {
	switch {
	case name == "":
		return fmt.Errorf("%s: expected a name, found none", what)
	case len(name) > MaxNameBytes:
		return fmt.Errorf("%s: expected at most %d bytes, found %d", what, MaxNameBytes, len(name))
	case !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl) || strings.TrimSpace(name) != name:
		return fmt.Errorf("%s: expected text without control characters, and no space at its ends, found %q", what, name)
	}
	return nil
}
