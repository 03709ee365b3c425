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

	"github.com/ledgerkv/ledgerkv/internal/api/kvcode"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// AdminRole is the built-in role that has the right Admin in all groups.
const AdminRole = "admin"

// User is a client identity. A client authenticates as the user with a token, a password, or a
// certificate issued in the user's name.
type User struct {
	Name string
	// Roles are the names of the user's roles.
	Roles []string
}

// Role is a named set of rules.
type Role struct {
	Name  string
	Rules []Rule
}

// TokenHash is the SHA-256 of a token. The token itself is never stored.
type TokenHash [sha256.Size]byte

// HashToken returns a token's hash.
func HashToken(token string) TokenHash { return sha256.Sum256([]byte(token)) }

// ID returns the start of the hash in hexadecimal, as a short name for a token. If the hash may
// belong to a password, use [Token.ID], which does not reveal a password's hash.
func (h TokenHash) ID() string { return fmt.Sprintf("%x", h[:4]) }

// Token is the record of a token or a password. Each node decides by its own clock whether a token
// has expired.
type Token struct {
	Hash TokenHash
	User string
	// Created and Expires have a resolution of one second. A zero Expires means that the token
	// never expires.
	Created, Expires time.Time
	// Salt is the random salt of a password. If Salt is all zeros, the password's salt is derived
	// from the user's name instead.
	Salt [16]byte
}

// passwordCreated, as Token.Created, marks a password in a way that programs without entry format 5
// accept and preserve.
const passwordCreated = 1

// Password returns the record of a password. To compute the hash argument, first derive a key from
// the password and the salt (docs/internals/format/state.md, "Passwords"). Then pass that key, in lowercase
// hexadecimal, to [HashToken].
func Password(user string, hash TokenHash, salt [16]byte) Token {
	return Token{Hash: hash, User: user, Created: time.Unix(passwordCreated, 0).UTC(), Salt: salt}
}

// IsPassword reports whether t describes a password rather than a token. The field Created is
// meaningless for a password. Don't show a password's Hash, because it would let an attacker test
// guessed passwords.
func (t Token) IsPassword() bool { return t.Created.Unix() == passwordCreated }

// ID returns a short name for logs and listings. For a password, the name is "password:" followed
// by the user's name, so it does not reveal the hash.
func (t Token) ID() string {
	if t.IsPassword() {
		return "password:" + t.User
	}
	return t.Hash.ID()
}

// Quota limits the storage and the request rate for the keys that begin with Prefix. A limit of 0
// means no limit.
type Quota struct {
	Prefix []byte
	// MaxBytes limits the total size of the keys and values. MaxKeys limits the number of keys. A
	// stream whose name begins with Prefix counts as one key, and its size counts toward MaxBytes.
	MaxBytes, MaxKeys uint64
	// Rate limits the requests per second, separately for each user and each node.
	Rate uint32
}

// UserQuota limits one user's leases, watches and write rate. A limit of 0 means no limit.
type UserQuota struct {
	User string
	// MaxLeases limits the number of leases, including sessions, that the user owns in each store.
	MaxLeases uint32
	// MaxWatches limits the number of watches that the user has open on each node.
	MaxWatches uint32
	// WriteRate limits the bytes per second that the user writes through each node.
	WriteRate uint64
}

// Use is the current usage of a quota.
type Use struct {
	Quota
	Bytes, Keys uint64
}

// State holds the users, roles, tokens and quotas as of one log index. It is immutable. The zero
// value has no users.
type State struct {
	// Version rises by one with each call of Apply, however many changes are passed to that call.
	Version uint64
	users   map[string]*Subject
	roles   map[string]Role
	tokens  map[TokenHash]Token
	limits  map[string]UserQuota
	quotas  []Quota // by prefix
	// disabled is set by DisableAuth. Invariant: then there are users.
	disabled bool
}

// AuthEnabled reports whether every client must authenticate. That is the case if there are users
// and [DisableAuth] is not in effect.
func (s *State) AuthEnabled() bool { return len(s.users) > 0 && !s.disabled }

// HasUsers reports whether there are users, whether or not authentication is enabled.
func (s *State) HasUsers() bool { return len(s.users) > 0 }

// User returns the user with this name, or nil. The result is shared and must not be modified.
func (s *State) User(name string) *Subject { return s.users[name] }

// Token returns the token or password record with the given hash, and reports whether it exists.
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

// Role returns a copy of the named role, and reports whether the role exists.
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

// Roles returns copies of all roles, sorted by name. The result includes AdminRole.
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

// Tokens returns all tokens and passwords, sorted by user and then by creation time.
func (s *State) Tokens() []Token {
	return slices.SortedFunc(maps.Values(s.tokens), func(a, b Token) int {
		return cmp.Or(
			strings.Compare(a.User, b.User),
			a.Created.Compare(b.Created),
			bytes.Compare(a.Hash[:], b.Hash[:]),
		)
	})
}

// Quotas returns all key prefix quotas, sorted by prefix. The result is shared and must not be
// modified.
func (s *State) Quotas() []Quota { return s.quotas }

// UserQuotas returns the quotas of all users that have one, sorted by user.
func (s *State) UserQuotas() []UserQuota {
	return slices.SortedFunc(maps.Values(s.limits), func(a, b UserQuota) int { return strings.Compare(a.User, b.User) })
}

// Apply returns the new State that results from applying the changes to s. The result "all" lists
// the given changes and the changes that they imply. Removing a user implies removing the user's
// tokens and quota. Removing the last user implies undoing [DisableAuth]. Apply returns a
// *model.InvalidError if a change or the resulting state is invalid.
func (s *State) Apply(changes []Change) (next *State, all []Change, err error) {
	next = &State{Version: s.Version + 1, users: clone(s.users), roles: clone(s.roles), tokens: clone(s.tokens),
		limits: clone(s.limits), quotas: slices.Clone(s.quotas), disabled: s.disabled}
	for i, c := range changes {
		if err := next.set(c); err != nil {
			return nil, nil, refuse(c.Kind, "change %d: %v", i+1, err)
		}
		all = append(all, c)
		if c.Kind == kvcode.AccessUser && c.Record == nil { // also if the same changes make a new user of this name
			all = next.dropRecordsOf(c.Name, all)
		}
	}
	if next.disabled && !next.HasUsers() { // so that the next first user enables authentication
		next.disabled, all = false, append(all, EnableAuth())
	}
	if err := next.complete(); err != nil {
		return nil, nil, err
	}
	return next, all, nil
}

// clone returns a copy of m that is never nil.
func clone[K comparable, V any](m map[K]V) map[K]V {
	c := make(map[K]V, len(m))
	maps.Copy(c, m)
	return c
}

func refuse(kind Kind, problem string, args ...any) error {
	return &model.InvalidError{Field: kind.String(), Problem: fmt.Sprintf(problem, args...)}
}

// set applies one change. After an error s must be discarded.
func (s *State) set(c Change) (err error) {
	switch c.Kind {
	case kvcode.AccessUser:
		return setRecord(s.users, c.Name, c, func() (*Subject, error) {
			u, err := c.user()
			return &Subject{User: u}, err
		})
	case kvcode.AccessRole:
		return setRecord(s.roles, c.Name, c, c.role)
	case kvcode.AccessUserQuota:
		return setRecord(s.limits, c.Name, c, c.userQuota)
	case kvcode.AccessAuthDisabled:
		if c.Name != "" {
			return fmt.Errorf("expected no name, found %.20q", c.Name)
		}
		if s.disabled = c.Record != nil; s.disabled {
			return c.read().check(nil)
		}
		return nil
	case kvcode.AccessToken:
		if len(c.Name) == len(TokenHash{}) {
			return setRecord(s.tokens, TokenHash([]byte(c.Name)), c, c.token)
		}
		if c.Record != nil {
			_, err = c.token() // reports the length
		}
		return err
	case kvcode.AccessQuota:
		at, found := slices.BinarySearchFunc(s.quotas, []byte(c.Name), func(q Quota, prefix []byte) int {
			return bytes.Compare(q.Prefix, prefix)
		})
		if found {
			s.quotas = slices.Delete(s.quotas, at, at+1)
		}
		if c.Record == nil {
			return nil
		}
		q, err := c.quota()
		s.quotas = slices.Insert(s.quotas, at, q)
		return err
	}
	return fmt.Errorf("expected a kind that this format knows, found %d", c.Kind)
}

// setRecord removes key from records, or sets it to the decoded record.
func setRecord[K comparable, V any](records map[K]V, key K, c Change, decode func() (V, error)) (err error) {
	if c.Record == nil {
		delete(records, key)
	} else {
		records[key], err = decode()
	}
	return err
}

// dropRecordsOf removes the tokens and the quota of a user, and appends those changes to all.
func (s *State) dropRecordsOf(user string, all []Change) []Change {
	if _, found := s.limits[user]; found {
		delete(s.limits, user)
		all = append(all, RemoveUserQuota(user))
	}
	for _, t := range s.Tokens() { // in order, as every replica has to write the same
		if t.User == user {
			delete(s.tokens, t.Hash)
			all = append(all, RemoveToken(t.Hash))
		}
	}
	return all
}

// complete validates the state as a whole, and attaches rules, tokens and quotas to the users.
func (s *State) complete() error {
	if n := len(s.users) + len(s.roles) + len(s.tokens) + len(s.limits) + len(s.quotas); n > kvlimit.MaxAccessRecords {
		return &model.InvalidError{
			Field: "access", Err: model.ErrTooLarge,
			Problem: fmt.Sprintf("expected at most %d users, roles, tokens and quotas together, found %d",
				kvlimit.MaxAccessRecords, n),
		}
	}
	tokens := map[string][]Token{}
	for _, t := range s.Tokens() {
		if s.users[t.User] == nil {
			return refuse(kvcode.AccessToken, "there is no user %q", t.User)
		}
		tokens[t.User] = append(tokens[t.User], t)
	}
	for _, q := range s.UserQuotas() {
		if s.users[q.User] == nil {
			return refuse(kvcode.AccessUserQuota, "there is no user %q", q.User)
		}
	}
	admin := false
	for _, name := range slices.Sorted(maps.Keys(s.users)) {
		u := &Subject{User: s.users[name].User, Tokens: tokens[name], Quota: s.limits[name]}
		for _, role := range u.Roles {
			r, ok := s.sharedRole(role)
			if !ok {
				return refuse(kvcode.AccessUser, "%q has the role %q, which does not exist", u.Name, role)
			}
			u.rules = append(u.rules, r.Rules...)
			admin = admin || role == AdminRole
		}
		s.users[name] = u
	}
	if s.AuthEnabled() && !admin {
		return refuse(kvcode.AccessUser,
			"expected at least one with the role %s, found none: nobody could change rights any more", AdminRole)
	}
	return nil
}

// checkName returns an error if name is not valid for a user, role or group.
func checkName(what, name string) error {
	switch {
	case name == "":
		return fmt.Errorf("%s: expected a name, found none", what)
	case len(name) > kvlimit.MaxAccessNameBytes:
		return fmt.Errorf("%s: expected at most %d bytes, found %d", what, kvlimit.MaxAccessNameBytes, len(name))
	case !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl) || strings.TrimSpace(name) != name:
		return fmt.Errorf("%s: expected text without control characters, and no space at its ends, found %.256q",
			what, name)
	}
	return nil
}
