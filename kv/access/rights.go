package access

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
)

// Right is a set of things that a rule allows.
type Right uint16

// The rights.
const (
	// Read: read and watch keys, and read the entries of a log.
	Read Right = 1 << iota
	// Write: put and delete keys, and append to a log.
	Write
	// Lease: grant, renew and revoke leases, and see them.
	Lease
	// Members: change who is in a group, and hand its leadership over.
	Members
	// Admin: everything, users, formats, compactions and trims included.
	Admin

	allRights = Read | Write | Lease | Members | Admin
)

var rightNames = [...]string{"read", "write", "lease", "members", "admin"}

// String returns the names of the rights, separated by commas.
func (r Right) String() string {
	var names []string
	for i, name := range rightNames {
		if r&(1<<i) != 0 {
			names = append(names, name)
		}
	}
	return strings.Join(names, ",")
}

// ParseRight is the inverse of Right.String.
func ParseRight(text string) (Right, error) {
	var all Right
	for name := range strings.SplitSeq(text, ",") {
		i := slices.Index(rightNames[:], strings.TrimSpace(name))
		if i < 0 {
			return 0, fmt.Errorf("expected some of %s, with commas between them, found %q", strings.Join(rightNames[:], ", "), name)
		}
		all |= 1 << i
	}
	return all, nil
}

// Rule allows something in one group, or in all.
type Rule struct {
	Rights Right
	// Group is the name of a group; empty: all groups.
	Group string
	// From and To bound the keys for Read and Write in key-value groups: those in [From, To), without
	// an upper bound if To is empty. Other rights, and logs, have no keys.
	From, To []byte
}

// applies says whether the rule gives a right in a group, for the keys that it is about.
func (r *Rule) applies(right Right, group string) bool {
	return (r.Rights&right != 0 || r.Rights&Admin != 0) && (r.Group == "" || r.Group == group)
}

// Subject is a user with everything needed to check its requests.
type Subject struct {
	User
	// Tokens are the user's tokens and passwords, oldest first.
	Tokens []Token
	// Quota is zero if the user has none.
	Quota UserQuota
	rules []Rule
}

// Has says whether a user has a right in a group that is about no keys.
func (s *Subject) Has(right Right, group string) bool {
	return slices.ContainsFunc(s.rules, func(r Rule) bool { return r.applies(right, group) })
}

// Allows says whether a user has a right on all keys in [from, to) of a group, without an upper
// bound if to is nil. Rules may allow them together.
func (s *Subject) Allows(right Right, group string, from, to []byte) bool {
	for {
		// Among the rules that allow from, the one that reaches furthest leads on.
		var reached []byte
		for i := range s.rules {
			r := &s.rules[i]
			if !r.applies(right, group) || r.Rights&Admin == 0 && bytes.Compare(r.From, from) > 0 {
				continue
			}
			if len(r.To) == 0 || r.Rights&Admin != 0 {
				return true
			}
			if bytes.Compare(r.To, from) > 0 && bytes.Compare(r.To, reached) > 0 {
				reached = r.To
			}
		}
		if reached == nil {
			return false
		}
		if to != nil && bytes.Compare(reached, to) >= 0 {
			return true
		}
		from = reached
	}
}

// AllowsKey is Allows for one key.
func (s *Subject) AllowsKey(right Right, group string, key []byte) bool {
	for i := range s.rules {
		r := &s.rules[i]
		if r.applies(right, group) && (r.Rights&Admin != 0 || bytes.Compare(r.From, key) <= 0 && (len(r.To) == 0 || bytes.Compare(key, r.To) < 0)) {
			return true
		}
	}
	return false
}
