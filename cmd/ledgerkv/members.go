package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/internal/fault"
)

// goal is a desired membership. It is compared with the current members, so a command can be
// repeated at any time.
type goal struct {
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
}

// memberCommand holds the flags of the verbs that change members.
type memberCommand struct {
	conn connection
	out  format
	wait bool
	// changesVoters is set if the command may change the voters. It then checks all groups before
	// it changes any.
	changesVoters bool
	force         bool
}

func (c *memberCommand) define(flags *flag.FlagSet) {
	c.conn.define(flags, "")
	flags.Lookup("timeout").Usage = "time limit for each request; it does not limit the wait for a node to catch up"
	c.out.define(flags)
	flags.BoolVar(&c.wait, "wait", true,
		"wait until the change is complete; use --wait=false to skip waiting for a node to catch up")
}

// defineForce declares --force, for the verbs that may change the voters.
func (c *memberCommand) defineForce(flags *flag.FlagSet) {
	c.changesVoters = true
	flags.BoolVar(&c.force, "force", false,
		"skip the check that a majority of the new set of voters responds; without that majority, the group stalls")
}

// changedJSON is the outcome in one group, as it is printed.
type changedJSON struct {
	Group string `json:"group"`
	Done  bool   `json:"done"`
	// Waiting describes the steps that are still pending.
	Waiting string `json:"waiting,omitempty"`
	Error   string `json:"error,omitempty"`
}

// run pursues a goal in one group after another. It continues with the others if one group fails.
func (c *memberCommand) run(ctx context.Context, call *cli.Call, w goal) error {
	cl, limited, cancel, err := c.conn.open(ctx)
	if err != nil {
		return err
	}
	defer cl.Close()
	groups, err := c.conn.groups(limited, cl)
	cancel()
	if err != nil {
		return c.conn.explain(err)
	}
	if c.changesVoters && !c.force && len(groups) > 1 {
		if group, err := firstRefusal(ctx, cl, groups, w); err != nil {
			return c.refuseAll(call, groups, group, err)
		}
	}
	var results []changedJSON
	var failures []error
	touched := false // a group was changed, or may have been
	for _, g := range groups {
		say := func(format string, args ...any) {
			if c.out != asJSON {
				fmt.Fprintf(call.Out, "%s: %s\n", g, fmt.Sprintf(format, args...))
			}
		}
		var sent sentChanges
		waiting, err := c.inGroup(ctx, cl, g, w, &sent, say)
		err, touched = sent.explain(err), touched || sent != sentChanges{}
		result := changedJSON{Group: g, Done: err == nil && waiting == "", Waiting: waiting}
		if err != nil {
			result.Error = err.Error()
			failures = append(failures, fmt.Errorf("group %s: %w", g, err))
		}
		results = append(results, result)
	}
	if c.out == asJSON {
		if err := writeJSON(call.Out, map[string][]changedJSON{"groups": results}); err != nil {
			return err
		}
	}
	if len(failures) > 0 && len(failures) < len(groups) {
		failures = append(failures, errors.New(
			"it is done in the other groups; run the same command again to finish, which is safe to repeat"))
	}
	if len(failures) == 0 && w.finalError != nil {
		return w.finalError()
	}
	if err = errors.Join(failures...); err != nil && touched {
		err = fault.Reason(err)
	}
	return c.conn.explain(err)
}

// maxUncertainChanges is the number of changes with an unknown outcome after which a command gives
// up on a group.
const maxUncertainChanges = 3

// sentChanges tracks the outcomes of the changes that a command has requested in one group.
type sentChanges struct {
	committed bool
	uncertain int
}

// note records the result of a request. It returns an error if the command should not try again.
func (s *sentChanges) note(err error) error {
	switch {
	case err == nil:
		s.committed = true
	case errors.Is(err, client.ErrUncertain):
		if s.uncertain++; s.uncertain == maxUncertainChanges {
			return fmt.Errorf("%d attempts: %w", s.uncertain, err)
		}
	case !errors.Is(err, client.ErrConfigurationChanged):
		return err
	}
	return nil
}

// explain adds the outcome of earlier changes to the error that ends the command in this group.
func (s *sentChanges) explain(err error) error {
	switch {
	case err == nil:
		return nil
	case s.uncertain > 0:
		return fmt.Errorf("%w; ledgerkv member list shows the members", failedAfterUncertain(err))
	case s.committed:
		return failedAfter("the change was committed", err)
	}
	return err
}

// firstRefusal returns the first group in which the first step to a goal would fail, and why.
func firstRefusal(ctx context.Context, cl *client.Client, groups []string, w goal) (string, error) {
	for _, group := range groups {
		m, err := cl.LeaderMembers(ctx, group)
		if err != nil {
			return group, err
		}
		changes, err := w.changes(group, m)
		if err != nil || len(changes) == 0 {
			continue // the goal does not apply to this group, which inGroup reports
		}
		// An older node can't check, and denies the unknown request to all but admins. The change
		// itself reports a real lack of rights.
		err = cl.CheckMemberChanges(ctx, group, changes)
		if err != nil && !errors.Is(err, client.ErrUnsupported) && !errors.Is(err, client.ErrDenied) {
			return group, err
		}
	}
	return "", nil
}

// refuseAll reports that no group was changed because the check of one has failed.
func (c *memberCommand) refuseAll(call *cli.Call, groups []string, failed string, cause error) error {
	err := fmt.Errorf("group %s: %w", failed, cause)
	if c.out == asJSON {
		var results []changedJSON
		for _, g := range groups {
			results = append(results, changedJSON{Group: g, Error: err.Error()})
		}
		if err := writeJSON(call.Out, map[string][]changedJSON{"groups": results}); err != nil {
			return err
		}
	}
	return c.conn.explain(fmt.Errorf("%w\nno group was changed; --group changes a single one", err))
}

// pollPause is the interval at which the members are polled.
const pollPause = 100 * time.Millisecond

// inGroup reaches a goal in a group. It reads the members, requests the missing changes on the
// condition that the membership has not changed since, and repeats.
func (c *memberCommand) inGroup(
	ctx context.Context, cl *client.Client, group string, w goal, sent *sentChanges, say func(string, ...any),
) (waiting string, err error) {
	said := ""
	for {
		m, err := cl.LeaderMembers(ctx, group)
		if err != nil {
			return waiting, err
		}
		changes, err := w.changes(group, m)
		if err != nil {
			return waiting, err
		}
		if len(changes) > 0 {
			changes[0].Force = c.force
			if err := sent.note(cl.ChangeMembers(ctx, group, changes, &m.Configuration)); err != nil {
				return waiting, err
			}
		} else if waiting = w.remaining(m); waiting == "" {
			say("%s", w.done)
			return "", nil
		} else if !c.wait {
			say("%s", waiting)
			return waiting, nil
		} else if waiting != said {
			say("%s", waiting)
			said = waiting
		}
		timer := time.NewTimer(pollPause)
		select {
		case <-timer.C:
		case <-ctx.Done():
			timer.Stop()
			return waiting, fmt.Errorf("%w: %s", ctx.Err(), waiting)
		}
	}
}

// uncommittedChange describes the membership change in progress, or returns "" if there is none.
func uncommittedChange(m client.Members) string {
	if m.Joint || !m.Committed {
		return "the members are changing"
	}
	return ""
}

// notMemberError reports that a node is not in a group, and lists the members.
func notMemberError(group, id string, m client.Members) error {
	var ids []string
	for _, x := range m.Members {
		ids = append(ids, orDash(x.ID))
	}
	return cli.Exit(cli.ExitNotFound,
		fmt.Errorf("%s is not a member of %s; the members are %s", orDash(id), group, strings.Join(ids, ", ")))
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
	return goal{
		done: id + " is " + standing,
		changes: func(group string, m client.Members) ([]client.MemberChange, error) {
			x, member := m.Member(id)
			if err := seen.check(group, m); err != nil {
				return nil, err
			}
			if member && x.Peer != address {
				return nil, fmt.Errorf("%s is a member already, at %s; to move it, run: ledgerkv member address %s=%s",
					id, x.Peer, id, address)
			}
			if member && (x.Voter || !voter && x.Promote == promote) {
				return nil, nil
			}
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
		done: id + " has replaced " + old,
		changes: func(group string, m client.Members) ([]client.MemberChange, error) {
			before, isMember := m.Member(old)
			x, added := m.Member(id)
			if err := seen.check(group, m); err != nil {
				return nil, err
			}
			for _, other := range m.Members {
				if other.Replaces == old && other.ID != id {
					return nil, fmt.Errorf("%s is to replace %s already; ledgerkv member remove %s cancels that",
						other.ID, old, other.ID)
				}
			}
			switch {
			case !isMember && !added:
				return nil, notMemberError(group, old, m)
			case added && x.Peer != address:
				return nil, fmt.Errorf("%s is a member already, at %s", id, x.Peer)
			case !isMember, added && x.Replaces == old, before.Leaves:
				return nil, nil
			case added && x.Voter:
				return []client.MemberChange{{Kind: client.RemoveMember, ID: old}}, nil
			case before.Voter:
				return []client.MemberChange{{
					Kind: client.AddLearner, ID: id, Address: address, Priority: before.Priority,
					Promote: true, Replaces: old,
				}}, nil
			}
			// If the old learner was to replace another node, the new learner inherits that.
			return []client.MemberChange{{Kind: client.RemoveMember, ID: old},
				{Kind: client.AddLearner, ID: id, Address: address, Priority: before.Priority,
					Promote: before.Promote, Replaces: before.Replaces}}, nil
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
		done: orDash(id) + " is no member",
		changes: func(_ string, m client.Members) ([]client.MemberChange, error) {
			x, member := m.Member(id)
			found = found || member
			if member && !x.Leaves {
				return []client.MemberChange{{Kind: client.RemoveMember, ID: id}}, nil
			}
			return nil, nil
		},
		remaining: uncommittedChange,
		finalError: func() error {
			if found {
				return nil
			}
			return cli.Exit(cli.ExitNotFound,
				fmt.Errorf("%s is not a member of any group; ledgerkv member list shows the members", orDash(id)))
		},
	}
}

// changeEach returns the goal that the predicate is holds for each member in ids. change returns
// the request for one member.
func changeEach(
	ids []string, done string, is func(client.Member) bool, change func(id string) client.MemberChange,
) goal {
	return goal{
		done: done,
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
