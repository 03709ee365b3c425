package cluster

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
)

// goal is a desired membership. It is compared with the current members, so a command can be
// repeated at any time.
type goal struct {
	// nodes are those that the goal is about. A node that is replaced comes first.
	nodes []string
	// changes returns the changes that still have to be requested. It fails if the goal can't be
	// reached from these members.
	changes func(group string, m client.Members) ([]client.MemberChange, error)
	// remaining describes what the command is still waiting for, or returns "" if the goal is reached.
	remaining func(m client.Members) string
	// done is printed when the goal is reached.
	done string
	// finalError, if not nil, is called after all groups. It can report that the goal applied to
	// none of them.
	finalError func() error
	// forced is what --force requests of the cluster if no group and no list of nodes needs a change.
	forced []client.MemberChange
	// replaces is set if the second node takes the place of the first.
	replaces bool
	// only, if not nil, returns the goal for some of the nodes.
	only func(ids []string) goal
	// doneIn, if not nil, takes the place of done.
	doneIn func(m client.Members) string
}

// forMembers returns a goal that leaves out, in each group, the nodes that are not its members.
func forMembers(w goal) goal {
	part := func(m client.Members) goal {
		return w.only(slices.DeleteFunc(slices.Clone(w.nodes), func(id string) bool {
			_, member := m.Member(id)
			return !member
		}))
	}
	partial := w
	partial.changes = func(group string, m client.Members) ([]client.MemberChange, error) {
		return part(m).changes(group, m)
	}
	partial.doneIn = func(m client.Members) string { return part(m).done }
	return partial
}

// outcome returns what is printed when a group has reached the goal.
func (w goal) outcome(m client.Members) string {
	if w.doneIn != nil {
		return w.doneIn(m)
	}
	return w.done
}

const membersChanging = "the members are changing"

// uncommittedChange describes the membership change in progress, or returns "" if there is none.
func uncommittedChange(m client.Members) string {
	if m.Joint || !m.Committed {
		return membersChanging
	}
	return ""
}

// notMemberError reports that a node is not in a group, and lists the members.
func notMemberError(group, id string, m client.Members) error {
	var ids []string
	for _, x := range m.Members {
		ids = append(ids, output.OrDash(x.ID))
	}
	return cli.Exit(cli.ExitNotFound,
		fmt.Errorf("%s is not a member of %s; the members are %s", output.OrDash(id), group, strings.Join(ids, ", ")))
}

// seenMember detects when another client removes the node that a command is adding.
type seenMember struct {
	id   string
	seen map[string]bool
}

func (p *seenMember) check(group string, m client.Members) error {
	_, member := m.Member(p.id)
	if p.seen[group] && !member {
		return fmt.Errorf("%s was a member of %s, but another client has removed it meanwhile", p.id, group)
	}
	if p.seen == nil {
		p.seen = map[string]bool{}
	}
	p.seen[group] = member && m.Committed // a new leader may discard an uncommitted change
	return nil
}

// addNode is the goal of member add.
func addNode(id, address string, voter, promote bool) goal {
	kind, standing := client.AddLearner, "a learner"
	if voter {
		kind = client.AddVoter
	}
	if voter || promote {
		standing = "a voter"
	}
	seen := seenMember{id: id}
	added := map[string]bool{} // the groups that lacked the node
	return goal{
		nodes: []string{id},
		done:  id + " is " + standing,
		changes: func(group string, m client.Members) ([]client.MemberChange, error) {
			x, member := m.Member(id)
			if err := seen.check(group, m); err != nil {
				return nil, err
			}
			if member && x.Peer != address {
				return nil, fmt.Errorf("%s is a member already, at %s; to move it, run: ledgerkv member address %s",
					id, x.Peer, output.ShellQuoted(id+"="+address))
			}
			if member && (x.Voter || (!voter && x.Promote == promote)) {
				return nil, nil
			}
			if voter && x.Promote && added[group] { // Its copy of a placed group has outlasted the request.
				return nil, nil
			}
			added[group] = !member
			return []client.MemberChange{{Kind: kind, ID: id, Address: address, Promote: promote && !voter}}, nil
		},
		remaining: func(m client.Members) string {
			if x, _ := m.Member(id); (voter || promote) && !x.Voter {
				return catchingUp(m, x, "")
			}
			return uncommittedChange(m)
		},
	}
}

// catchingUp describes a learner's progress. The lag is rounded, so that not every poll prints a
// new line.
func catchingUp(m client.Members, x client.Member, instead string) string {
	text := x.ID + " is a learner"
	if lag := lagOf(m, x); !x.Known || x.Match == 0 {
		text += " and has no entries yet"
	} else if lag > 0 {
		text += fmt.Sprintf(", %s entries behind", roundedCount(lag))
	}
	return text + "; it becomes a voter" + instead + " when it has caught up"
}

func roundedCount(n uint64) string {
	unit := uint64(1)
	for n/unit >= 10 {
		unit *= 10
	}
	if unit < 1000 {
		return "some"
	}
	return fmt.Sprintf("about %d", n/unit*unit)
}

// replaceNode is the goal of member replace.
func replaceNode(old, id, address string) goal {
	seen := seenMember{id: id}
	return goal{
		nodes:    []string{old, id},
		replaces: true,
		done:     id + " has replaced " + old,
		changes: func(group string, m client.Members) ([]client.MemberChange, error) {
			if err := seen.check(group, m); err != nil {
				return nil, err
			}
			changes, err := m.PlanReplacement(old, id, address)
			if errors.Is(err, client.ErrNotFound) {
				return nil, notMemberError(group, old, m)
			}
			return changes, err
		},
		remaining: func(m client.Members) string {
			if x, _ := m.Member(id); x.Promote {
				return catchingUp(m, x, " instead of "+old)
			}
			return uncommittedChange(m)
		},
	}
}

// removeNode is the goal of member remove. A group without the node needs nothing.
func removeNode(id string) goal {
	found := false
	return goal{
		nodes: []string{id},
		done:  output.OrDash(id) + " is no member",
		changes: func(_ string, m client.Members) ([]client.MemberChange, error) {
			x, member := m.Member(id)
			found = found || member
			if member && !x.Leaves {
				return []client.MemberChange{{Kind: client.RemoveMember, ID: id}}, nil
			}
			return nil, nil
		},
		remaining: uncommittedChange,
		// A drop waits for a node that was removed before it, until that node is removed again. No list shows it.
		forced: []client.MemberChange{{Kind: client.RemoveMember, ID: id}},
		finalError: func() error {
			if found {
				return nil
			}
			return cli.Exit(cli.ExitNotFound, fmt.Errorf("%s is not a member of any group; ledgerkv member list "+
				"shows the members; if the drop of a group still waits for it, add --force", output.OrDash(id)))
		},
	}
}

// changeEach returns the goal that the predicate is holds for each member in ids. change returns
// the request for one member.
func changeEach(
	ids []string, done string, is func(client.Member) bool, change func(id string) client.MemberChange,
) goal {
	return goal{
		nodes: ids,
		done:  done,
		changes: func(group string, m client.Members) (changes []client.MemberChange, err error) {
			for _, id := range ids {
				x, member := m.Member(id)
				if !member {
					return nil, notMemberError(group, id, m)
				}
				if !is(x) {
					changes = append(changes, change(id))
				}
			}
			return changes, nil
		},
		remaining: uncommittedChange,
	}
}

// setPriorities is the goal of priority, for those of the nodes that are in ids.
func setPriorities(ids []string, numbers map[string]uint16) goal {
	done := "the priorities are set:"
	for _, id := range ids {
		done += fmt.Sprintf(" %s=%d", id, numbers[id])
	}
	if len(ids) == 0 {
		done = "unchanged, as none of these nodes is a member"
	}
	w := changeEach(ids, done, func(m client.Member) bool { return m.Priority == numbers[m.ID] },
		func(id string) client.MemberChange {
			return client.MemberChange{Kind: client.SetPriority, ID: id, Priority: numbers[id]}
		})
	w.only = func(some []string) goal { return setPriorities(some, numbers) }
	return w
}

// pairs parses arguments of the form id=value.
func pairs(args []string, form string) (ids, values []string, err error) {
	for _, a := range args {
		id, value, ok := strings.Cut(a, "=")
		if !ok || id == "" || value == "" || slices.Contains(ids, id) {
			return nil, nil, cli.Misuse("expected %s, each node once, found %q", form, a)
		}
		ids, values = append(ids, id), append(values, value)
	}
	return ids, values, nil
}
