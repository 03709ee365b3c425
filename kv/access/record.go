package access

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/kvcode"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/base/byteread"
)

// Kind is the type of an access record, such as a user or a role. The numeric values of the kinds
// are persisted.
type Kind uint8

// String returns the kind's name.
func (k Kind) String() string {
	names := [...]string{
		kvcode.AccessUser: "user", kvcode.AccessRole: "role", kvcode.AccessToken: "token", kvcode.AccessQuota: "quota",
		kvcode.AccessUserQuota: "user quota", kvcode.AccessAuthDisabled: "disabled authentication",
	}
	if k == 0 || int(k) >= len(names) {
		return fmt.Sprintf("record of kind %d", uint8(k))
	}
	return names[k]
}

// Change sets or removes an access record. Create a Change with functions such as SetUser and
// RemoveUser.
type Change struct {
	Kind Kind
	// Name identifies the record. For a user or a user quota, it is the user's name. For a role, it
	// is the role's name. For a token, it is the token's hash. For a quota, it is the key prefix.
	Name string
	// Record is the encoded record (docs/internals/format/state.md, "Access records"). If Record is nil, the
	// change removes the record.
	Record []byte
}

// Validate returns a *model.InvalidError if the change sets a role with an invalid rule. For
// example, a key range must not be empty, and a rule that grants Members or Admin must not have a
// key range. Validate checks only roles. [State.Apply] checks the other kinds of changes.
func (c Change) Validate() error {
	if c.Kind != kvcode.AccessRole || c.Record == nil {
		return nil
	}
	role, err := c.role()
	if err != nil {
		return refuse(kvcode.AccessRole, "%v", err)
	}
	for _, rule := range role.Rules {
		if len(rule.To) > 0 && bytes.Compare(rule.From, rule.To) >= 0 {
			return refuse(kvcode.AccessRole, "expected keys from %q to a greater one, found %q", rule.From, rule.To)
		}
		if _, err := ParseRule(rule.String()); err != nil { // as the restore of a backup will
			return refuse(kvcode.AccessRole, "%v", err)
		}
	}
	return nil
}

// Format returns the lowest entry format that supports the change: 4, 5 or 7.
func (c Change) Format() uint32 {
	if c.Kind == kvcode.AccessAuthDisabled {
		return 7
	}
	if c.Kind == kvcode.AccessUserQuota || c.salted() {
		return 5
	}
	return 4
}

func (c Change) salted() bool {
	return c.Kind == kvcode.AccessToken && len(c.Record) > 0 && c.Record[0] == saltedVersion
}

// String describes the change for log messages. If the record is damaged, String shows the part
// that can be decoded. If the change sets a password, String shows the user's name, but not the
// hash. For a change from [RemoveToken], String shows the start of the hash ([TokenHash.ID]), even
// if the hash belongs to a password.
func (c Change) String() string {
	name, content := c.Name, ""
	switch c.Kind {
	case kvcode.AccessAuthDisabled:
		if c.Record == nil {
			return "enable authentication"
		}
		return "disable authentication"
	case kvcode.AccessUser:
		u, _ := c.user()
		content = fmt.Sprintf("roles %v", u.Roles)
	case kvcode.AccessRole:
		r, _ := c.role()
		content = fmt.Sprintf("rules %q", r.Rules)
	case kvcode.AccessToken:
		if c.Name == forceName {
			return forceName
		}
		t, _ := c.token()
		name, content = t.ID(), "user "+t.User
	case kvcode.AccessUserQuota:
		q, _ := c.userQuota()
		content = fmt.Sprintf("leases %d, watches %d, write rate %d", q.MaxLeases, q.MaxWatches, q.WriteRate)
	case kvcode.AccessQuota:
		q, _ := c.quota()
		content = fmt.Sprintf("bytes %d, keys %d, rate %d", q.MaxBytes, q.MaxKeys, q.Rate)
	}
	if c.Record == nil {
		return fmt.Sprintf("remove %v %q", c.Kind, name)
	}
	return fmt.Sprintf("set %v %q: %s", c.Kind, name, content)
}

const (
	recordVersion = 1
	// saltedVersion is the version of a token record with a salt.
	saltedVersion = 2
)

// SetUser returns a change that creates or replaces a user.
func SetUser(u User) Change {
	b := binary.LittleEndian.AppendUint16([]byte{recordVersion, 0}, count(len(u.Roles)))
	for _, role := range u.Roles {
		b = appendText(b, role)
	}
	return Change{kvcode.AccessUser, u.Name, b}
}

// SetRole returns a change that creates or replaces a role.
func SetRole(r Role) Change {
	b := binary.LittleEndian.AppendUint16([]byte{recordVersion, 0}, count(len(r.Rules)))
	for _, rule := range r.Rules {
		b = binary.LittleEndian.AppendUint16(b, uint16(rule.Rights))
		b = appendText(appendText(appendText(b, rule.Group), string(rule.From)), string(rule.To))
	}
	return Change{kvcode.AccessRole, r.Name, b}
}

// SetToken returns a change that creates or replaces the record of a token or a password.
func SetToken(t Token) Change {
	b := binary.LittleEndian.AppendUint64([]byte{recordVersion, 0}, seconds(t.Created))
	b = appendText(binary.LittleEndian.AppendUint64(b, seconds(t.Expires)), t.User)
	if t.Salt != [16]byte{} {
		b[0] = saltedVersion
		b = append(b, t.Salt[:]...)
	}
	return Change{kvcode.AccessToken, string(t.Hash[:]), b}
}

// SetQuota returns a change that creates or replaces the quota of a key prefix.
func SetQuota(q Quota) Change {
	b := binary.LittleEndian.AppendUint32([]byte{recordVersion, 0}, q.Rate)
	b = binary.LittleEndian.AppendUint64(b, q.MaxBytes)
	return Change{kvcode.AccessQuota, string(q.Prefix), binary.LittleEndian.AppendUint64(b, q.MaxKeys)}
}

// SetUserQuota returns a change that creates or replaces a user's quota.
func SetUserQuota(q UserQuota) Change {
	b := binary.LittleEndian.AppendUint32([]byte{recordVersion, 0}, q.MaxLeases)
	b = binary.LittleEndian.AppendUint32(b, q.MaxWatches)
	return Change{kvcode.AccessUserQuota, q.User, binary.LittleEndian.AppendUint64(b, q.WriteRate)}
}

// DisableAuth returns a change that disables authentication even if there are users. EnableAuth
// undoes the change. A store without users does not keep this setting, so apply DisableAuth
// together with the first SetUser, or later.
func DisableAuth() Change {
	return Change{Kind: kvcode.AccessAuthDisabled, Record: []byte{recordVersion, 0}}
}

// EnableAuth returns a change that undoes DisableAuth. The change is refused if there are users but
// none of them has AdminRole.
func EnableAuth() Change { return Change{Kind: kvcode.AccessAuthDisabled} }

// Force returns a change that lets the other changes of the same call enable authentication although a member of the
// cluster can't be reached. That member may serve anyone until it has caught up. Force itself changes nothing.
func Force() Change {
	// No token has this name, so every release accepts the change, and applies it alike.
	return Change{Kind: kvcode.AccessToken, Name: forceName}
}

const forceName = "force"

// RemoveUser returns a change that removes a user, and also the user's tokens, password and quota. While
// authentication is enabled, removing the last user is refused unless the same call has [DisableAuth].
func RemoveUser(name string) Change { return Change{Kind: kvcode.AccessUser, Name: name} }

// RemoveRole returns a change that removes a role.
func RemoveRole(name string) Change { return Change{Kind: kvcode.AccessRole, Name: name} }

// RemoveToken returns a change that removes a token.
func RemoveToken(hash TokenHash) Change {
	return Change{Kind: kvcode.AccessToken, Name: string(hash[:])}
}

// RemoveQuota returns a change that removes the quota of a key prefix.
func RemoveQuota(prefix []byte) Change { return Change{Kind: kvcode.AccessQuota, Name: string(prefix)} }

// RemoveUserQuota returns a change that removes a user's quota.
func RemoveUserQuota(user string) Change { return Change{Kind: kvcode.AccessUserQuota, Name: user} }

// Records returns the records of s as a list of changes. Applying these changes to an empty State
// recreates the records.
func (s *State) Records() []Change {
	var all []Change
	for _, r := range s.Roles() {
		if r.Name != AdminRole {
			all = append(all, SetRole(r))
		}
	}
	for _, u := range s.Users() {
		all = append(all, SetUser(u))
	}
	for _, t := range s.Tokens() {
		all = append(all, SetToken(t))
	}
	for _, q := range s.quotas {
		all = append(all, SetQuota(q))
	}
	for _, q := range s.UserQuotas() {
		all = append(all, SetUserQuota(q))
	}
	if s.disabled {
		all = append(all, DisableAuth())
	}
	return all
}

// count encodes a number of elements. One that is too large is refused when the record is read.
func count(n int) uint16 { return uint16(min(n, math.MaxUint16)) }

func seconds(t time.Time) uint64 {
	if t.IsZero() {
		return 0
	}
	return uint64(t.Unix())
}

func appendText(b []byte, text string) []byte {
	text = text[:min(len(text), math.MaxUint16)] // longer than any limit, and so refused when it is read
	return append(binary.LittleEndian.AppendUint16(b, uint16(len(text))), text...)
}

// reader reads a record. After the first error all results are zero.
type reader struct{ byteread.Reader }

// read begins to read the record of a change.
func (c *Change) read() *reader {
	r := &reader{byteread.Reader{Rest: c.Record}}
	if h := r.Take(2); h != nil && ((h[0] != recordVersion && !c.salted()) || h[1] != 0) {
		r.Err = fmt.Errorf("expected a record of version %d, found %x", recordVersion, h)
	}
	return r
}

// lastSecond is the end of the year 9999. Later times have no standard text format.
const lastSecond = 253402300799

func (r *reader) time() time.Time {
	at := r.Uint64()
	if at > lastSecond && r.Err == nil {
		r.Err = fmt.Errorf("expected a time of %d seconds at most, found %d", int64(lastSecond), at)
	}
	if at == 0 || r.Err != nil {
		return time.Time{}
	}
	return time.Unix(int64(at), 0).UTC()
}

func (r *reader) text() string { return string(r.Take(uint64(r.Uint16()))) }

// elements reads how many elements follow.
func (r *reader) elements(what string, most int) int {
	n := int(r.Uint16())
	if n > most && r.Err == nil {
		r.Err = fmt.Errorf("expected at most %d %s, found %d", most, what, n)
	}
	if r.Err != nil {
		return 0
	}
	return n
}

// check returns the first read error, or else an error for trailing bytes or for fault, a problem
// with the content.
func (r *reader) check(fault error) error {
	if err := r.End(); err != nil {
		return err
	}
	return fault
}

func (c *Change) user() (User, error) {
	r, u := c.read(), User{Name: c.Name}
	for range r.elements("roles", kvlimit.MaxRoles) {
		u.Roles = append(u.Roles, r.text())
	}
	return u, r.check(checkName("user", u.Name))
}

func (c *Change) role() (Role, error) {
	r, role := c.read(), Role{Name: c.Name}
	fault := checkName("role", c.Name)
	if c.Name == AdminRole {
		fault = fmt.Errorf("%s is always there, and can't be changed", AdminRole)
	}
	for range r.elements("rules", kvlimit.MaxRules) {
		rule := Rule{Rights: Right(r.Uint16()), Group: r.text(), From: []byte(r.text()), To: []byte(r.text())}
		switch {
		case fault != nil:
		case rule.Rights == 0 || rule.Rights&^allRights != 0:
			fault = fmt.Errorf("expected some of the rights %v, found %#x", allRights, uint16(rule.Rights))
		case rule.Group != "":
			fault = checkName("group", rule.Group)
		case len(rule.To) > 0 && bytes.Compare(rule.From, rule.To) >= 0:
			fault = fmt.Errorf("expected keys from %q to a greater one, found %q", rule.From, rule.To)
		}
		role.Rules = append(role.Rules, rule)
	}
	return role, r.check(fault)
}

func (c *Change) token() (Token, error) {
	r := c.read()
	t := Token{Created: r.time(), Expires: r.time(), User: r.text()}
	var fault error
	if c.salted() {
		copy(t.Salt[:], r.Fixed(len(t.Salt)))
		if t.Salt == [16]byte{} || !t.IsPassword() {
			fault = errors.New("expected a password with a salt in a record of version 2")
		}
	}
	if len(c.Name) != len(t.Hash) {
		return t, fmt.Errorf("expected a hash of %d bytes, found %d", len(t.Hash), len(c.Name))
	}
	copy(t.Hash[:], c.Name)
	return t, r.check(fault)
}

func (c *Change) quota() (Quota, error) {
	r, q := c.read(), Quota{Prefix: []byte(c.Name)}
	q.Rate, q.MaxBytes, q.MaxKeys = r.Uint32(), r.Uint64(), r.Uint64()
	var fault error
	switch {
	case len(q.Prefix) > kvlimit.MaxKeyBytes:
		fault = fmt.Errorf("prefix: expected at most %d bytes, found %d", kvlimit.MaxKeyBytes, len(q.Prefix))
	case q.MaxBytes == 0 && q.MaxKeys == 0 && q.Rate == 0:
		fault = errNoLimit
	}
	return q, r.check(fault)
}

var errNoLimit = errors.New("expected a limit, found none: remove the quota instead")

func (c *Change) userQuota() (UserQuota, error) {
	r := c.read()
	q := UserQuota{User: c.Name, MaxLeases: r.Uint32(), MaxWatches: r.Uint32(), WriteRate: r.Uint64()}
	if q == (UserQuota{User: c.Name}) {
		return q, r.check(errNoLimit)
	}
	return q, r.check(nil)
}
