package access

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
)

// Right is a bit set of the operations that a rule allows.
type Right uint16

// The rights.
const (
	// Read allows reading keys, streams and log entries. It also allows watching keys.
	Read Right = 1 << iota
	// Write allows putting and deleting keys, and appending to streams and logs.
	Write
	// Lease allows granting, renewing, revoking and listing leases.
	Lease
	// Members allows changing a group's members and transferring its leadership.
	Members
	// Admin includes the other rights, and also allows administration, such as managing users,
	// raising a group's entry format, compacting a store's history and trimming a log.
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

// parseRight parses a comma-separated list of rights.
func parseRight(text string) (Right, error) {
	var all Right
	for name := range strings.SplitSeq(text, ",") {
		i := slices.Index(rightNames[:], strings.TrimSpace(name))
		if i < 0 {
			return 0, fmt.Errorf("expected one or more of %s, separated by commas, found %.256q",
				strings.Join(rightNames[:], ", "), name)
		}
		all |= 1 << i
	}
	return all, nil
}

// Rule grants rights in one group or in all groups.
type Rule struct {
	Rights Right
	// Group is the name of a group. Empty means all groups.
	Group string
	// From and To restrict the rights Read and Write to a store's keys in [From, To). An empty To
	// means no upper bound. The range does not apply to other rights or to logs.
	From, To []byte
}

// applies reports whether the rule grants a right in a group, ignoring its key range.
func (r *Rule) applies(right Right, group string) bool {
	return (r.Rights&right != 0 || r.Rights&Admin != 0) && (r.Group == "" || r.Group == group)
}

// Subject is a user together with the user's tokens, quota and access rules.
type Subject struct {
	User
	// Tokens are the user's tokens and passwords, sorted by Token.Created.
	Tokens []Token
	// Quota is zero if the user has no quota.
	Quota UserQuota
	rules []Rule
}

// Has reports whether the user has a right in a group. It ignores key ranges.
func (s *Subject) Has(right Right, group string) bool {
	return slices.ContainsFunc(s.rules, func(r Rule) bool { return r.applies(right, group) })
}

// Allows reports whether the user has a right on all keys in [from, to) of a group. If the argument
// "to" is nil, there is no upper bound. Different rules may grant the right on different parts of
// the range.
func (s *Subject) Allows(right Right, group string, from, to []byte) bool {
	if len(from) == 0 {
		from = []byte{0} // the lowest key, where etcd's permission on all keys begins
	}
	for {
		// Among the rules that allow from, continue from the end of the one that extends furthest.
		var reached []byte
		for i := range s.rules {
			r := &s.rules[i]
			if !r.applies(right, group) || (r.Rights&Admin == 0 && bytes.Compare(r.From, from) > 0) {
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

// AllowsKey reports whether the user has a right on one key of a group.
func (s *Subject) AllowsKey(right Right, group string, key []byte) bool {
	for i := range s.rules {
		r := &s.rules[i]
		if r.applies(right, group) &&
			(r.Rights&Admin != 0 ||
				(bytes.Compare(r.From, key) <= 0 && (len(r.To) == 0 || bytes.Compare(key, r.To) < 0))) {
			return true
		}
	}
	return false
}
