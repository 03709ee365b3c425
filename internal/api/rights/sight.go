package rights

import (
	"slices"

	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Sight says which groups an answer may tell a caller about. Every port and page filters with it. The zero value
// sees none.
type Sight struct {
	all bool
	// user is nil if the caller's rights are unknown.
	user *access.Subject
	// users is the name of the store that holds the users.
	users string
}

const anyRight = ^access.Right(0)

// SeesAll returns the sight of a caller from whom nothing is hidden.
func SeesAll() Sight { return Sight{all: true} }

// SightOf returns the sight of a user. users names the store that holds the users. user is nil while that store
// can't be read. The caller then sees only that store, whose problems say how to end this state.
func SightOf(user *access.Subject, users string) Sight { return Sight{user: user, users: users} }

// Names reports whether the caller may learn a group's name, or for "" the names of all groups.
func (s Sight) Names(group string) bool {
	if s.user == nil {
		return s.Details(group)
	}
	// Whoever edits the roles reads the groups' names there, and needs them to write rules.
	return s.user.Has(anyRight, group) || s.user.Has(access.Admin, s.users)
}

// Details reports whether the caller may read free text about a group, or for "" about the whole node. Such text can
// name any stream or consumer, so a right on some of the keys, or on leases, is not enough.
func (s Sight) Details(group string) bool {
	if s.user == nil {
		return s.all || (group != "" && group == s.users)
	}
	return s.user.Allows(anyRight&^access.Lease, group, nil, nil)
}

// Status returns what the caller may see of a node's status. It does not modify its argument.
func (s Sight) Status(status model.NodeStatus) model.NodeStatus {
	if s.Details("") {
		return status
	}
	s.hide("", &status.Unready, &status.Warning)
	status.Groups = slices.DeleteFunc(slices.Clone(status.Groups), func(g model.GroupStatus) bool {
		return !s.Names(g.Name)
	})
	for i := range status.Groups {
		g := &status.Groups[i]
		s.hide(g.Name, &g.Problem, &g.Unready, &g.Warning)
	}
	status.Problems = slices.Clone(status.Problems)
	for i, p := range status.Problems {
		status.Problems[i] = s.Problem(p)
	}
	if status.Cluster != nil {
		status.Cluster = new(s.cluster(*status.Cluster))
	}
	return status
}

func (s Sight) cluster(c model.ClusterInfo) model.ClusterInfo {
	c.Groups = slices.DeleteFunc(slices.Clone(c.Groups), func(g model.GroupInfo) bool { return !s.Names(g.Name) })
	s.hide("", &c.Unavailable, &c.Waiting)
	if len(c.Conflicts) > 0 {
		c.Conflicts = []string{hiddenText}
	}
	return c
}

// Problem returns what the caller may see of a problem. Its code, severity and nodes stay, so that all callers agree
// on the cluster's health.
func (s Sight) Problem(p model.Problem) model.Problem {
	// A problem has several groups only if each has reported the same text. So one of them is enough.
	if !s.Details("") && !slices.ContainsFunc(p.Groups, s.Details) {
		p.Cause = hiddenText
		p.Next = "ask an administrator"
		if s.user == nil {
			p.Next = "the node can't check users now, so ask with the secret or a node's certificate"
		}
	}
	p.Groups = slices.DeleteFunc(slices.Clone(p.Groups), func(name string) bool { return !s.Names(name) })
	return p
}

const hiddenText = "the details need a right on all groups"

// hide replaces the texts about a group that the caller may not read. Clients act on whether a text is empty.
func (s Sight) hide(group string, texts ...*string) {
	for _, text := range texts {
		if *text != "" && !s.Details(group) {
			*text = hiddenText
		}
	}
}
