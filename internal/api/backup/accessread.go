package backup

import (
	"cmp"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"strconv"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/text"
	"github.com/ledgerkv/ledgerkv/kv/access"
)

// readAccess reads the output of writeAccess, and returns the changes that recreate that state. It
// skips unknown sections.
func readAccess(j *text.JSON) (all []access.Change, err error) {
	kinds := map[string]func(*fields) (access.Change, error){"roles": (*fields).role, "users": (*fields).user,
		"tokens": (*fields).token, "quotas": (*fields).quota, "user_quotas": (*fields).userQuota,
		"authentication": (*fields).authentication}
	err = j.Members(func(name string) error {
		change := kinds[name]
		if change == nil {
			return j.Skip()
		}
		return j.Elements(func() error {
			f := fields{texts: map[string]string{}, lists: map[string][]string{}}
			if err := f.read(j); err != nil {
				return err
			}
			c, err := change(&f)
			if err = cmp.Or(f.err, err); err != nil {
				return j.Fault("%s: %w", name, err)
			}
			all = append(all, c)
			return nil
		})
	})
	return all, err
}

// fields are the members of a record: strings, numbers and lists of strings.
type fields struct {
	texts map[string]string
	lists map[string][]string
	// err is the first error of number and hex.
	err error
}

// number returns a field that is an integer of the given bit size, or 0 if it is missing.
func (f *fields) number(name string, bits int) uint64 {
	n, err := strconv.ParseUint(cmp.Or(f.texts[name], "0"), 10, bits)
	if err != nil && f.err == nil {
		f.err = fmt.Errorf("%s: expected a whole number, found %s", name, f.texts[name])
	}
	return n
}

// hex decodes a field that fills dst. The error omits the text, which may derive from a password.
func (f *fields) hex(name string, dst []byte) {
	b, err := hex.DecodeString(f.texts[name])
	if (err != nil || len(b) != len(dst)) && f.err == nil {
		f.err = fmt.Errorf("%s: expected %d digits in hex, found %d characters", name, 2*len(dst), len(f.texts[name]))
	}
	copy(dst, b)
}

func (f *fields) read(j *text.JSON) error {
	return j.Members(func(name string) error {
		kind, err := j.Kind()
		if err != nil {
			return err
		}
		switch kind {
		case text.String:
			b, err := j.Text()
			f.texts[name] = string(b)
			return err
		case text.Number:
			f.texts[name], err = j.Word()
			return err
		case text.List:
			return j.Elements(func() error {
				b, err := j.Text()
				f.lists[name] = append(f.lists[name], string(b))
				return err
			})
		}
		return j.Skip()
	})
}

func (f *fields) role() (access.Change, error) {
	r := access.Role{Name: f.texts["name"]}
	for _, written := range f.lists["rules"] {
		rule, err := access.ParseRule(written)
		if err != nil {
			return access.Change{}, err
		}
		r.Rules = append(r.Rules, rule)
	}
	return access.SetRole(r), nil
}

func (f *fields) user() (access.Change, error) {
	return access.SetUser(access.User{Name: f.texts["name"], Roles: f.lists["roles"]}), nil
}

func (f *fields) token() (_ access.Change, err error) {
	t := access.Token{User: f.texts["user"]}
	f.hex("sha256", t.Hash[:])
	if f.texts["salt"] != "" {
		f.hex("salt", t.Salt[:])
	}
	for name, to := range map[string]*time.Time{"created": &t.Created, "expires": &t.Expires} {
		if written := f.texts[name]; written != "" {
			// Fail, because a token without its expiry would be valid forever.
			if *to, err = time.Parse(time.RFC3339, written); err != nil {
				return access.Change{}, fmt.Errorf("%s: expected a time such as 2027-01-31T12:00:00Z, found %q",
					name, written)
			}
		}
	}
	return access.SetToken(t), nil
}

func (f *fields) quota() (access.Change, error) {
	q := access.Quota{Prefix: []byte(f.texts["prefix"])}
	if written := f.texts["prefix_base64"]; written != "" {
		var err error
		if q.Prefix, err = base64.StdEncoding.Strict().DecodeString(written); err != nil {
			return access.Change{}, fmt.Errorf("prefix_base64: %w", err)
		}
	}
	q.MaxBytes, q.MaxKeys, q.Rate = f.number("max_bytes", 64), f.number("max_keys", 64), uint32(f.number("rate", 32))
	return access.SetQuota(q), nil
}

func (f *fields) userQuota() (access.Change, error) {
	return access.SetUserQuota(access.UserQuota{User: f.texts["user"], MaxLeases: uint32(f.number("max_leases", 32)),
		MaxWatches: uint32(f.number("max_watches", 32)), WriteRate: f.number("write_rate", 64)}), nil
}

func (f *fields) authentication() (access.Change, error) {
	if state := f.texts["state"]; state != authDisabled {
		return access.Change{}, fmt.Errorf("state: expected %q, found %.20q", authDisabled, state)
	}
	return access.DisableAuth(), nil
}
