package cluster

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
)

// MemberCommand holds the flags of the verbs that change members.
type MemberCommand struct {
	conn connect.Flags
	out  output.Format
	wait bool
	// changesVoters is set if the command may change the voters. It then checks all groups before
	// it changes any.
	changesVoters bool
	force         bool
}

// Define declares the flags.
func (c *MemberCommand) Define(flags *flag.FlagSet) {
	c.conn.Define(flags, "")
	flags.Lookup("timeout").Usage = "time limit for each request; it does not limit the wait for a node to catch up"
	c.out.Define(flags)
	flags.BoolVar(&c.wait, "wait", true,
		"wait until the change is complete; use --wait=false to skip waiting for a node to catch up")
}

// defineForce declares --force, for the verbs that may change the voters.
func (c *MemberCommand) defineForce(flags *flag.FlagSet) {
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

// run pursues a goal in the group that --group names, or in the whole cluster.
func (c *MemberCommand) run(ctx context.Context, call *cli.Call, w goal) error {
	cl, limited, cancel, err := c.conn.Open(ctx)
	if err != nil {
		return err
	}
	defer cl.Close()
	defer cancel()
	if c.conn.Group != "" {
		return c.inGroups(ctx, call, cl, []string{c.conn.Group}, w, clusterChange{})
	}
	nodes, err := cl.Status(limited)
	if err != nil {
		return c.conn.Explain(err)
	}
	if reportedCluster(nodes).ID == "" { // The cluster has no catalog yet.
		return c.fanOut(ctx, call, cl, groupsOn(nodes), w)
	}
	return c.inCluster(ctx, call, cl, nodes, w)
}

// inGroups reaches a goal in one group after another, and prints the outcomes. It continues with the
// others if one group fails. asked is what the command has requested of the whole cluster.
func (c *MemberCommand) inGroups(
	ctx context.Context, call *cli.Call, cl *client.Client, groups []string, w goal, asked clusterChange,
) error {
	var results []changedJSON
	var failures []error
	touched := false // a group was changed, or may have been
	for _, g := range groups {
		say := func(format string, args ...any) {
			if c.out != output.JSON {
				fmt.Fprintf(call.Out, "%s: %s\n", g, fmt.Sprintf(format, args...))
			}
		}
		sent := asked.sent
		waiting, err := c.inGroup(ctx, cl, g, asked.goalIn(g, w), &sent, say)
		if asked.recorded && errors.Is(err, client.ErrNoGroup) { // It was dropped meanwhile.
			continue
		}
		err, touched = sent.explain(err), touched || sent != sentChanges{}
		result := changedJSON{Group: g, Done: err == nil && waiting == "", Waiting: waiting}
		if err != nil {
			result.Error = err.Error()
			failures = append(failures, fmt.Errorf("group %s: %w", g, err))
		}
		results = append(results, result)
	}
	if c.out == output.JSON {
		if err := output.WriteJSON(call.Out, map[string][]changedJSON{"groups": results}); err != nil {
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
	err := errors.Join(failures...)
	if err != nil && touched {
		err = fault.Reason(err)
	}
	return c.conn.Explain(err)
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
		return fmt.Errorf("%w; ledgerkv member list shows the members", connect.FailedAfterUncertain(err))
	case s.committed:
		return connect.FailedAfter("the change was committed", err)
	}
	return err
}

// firstRefusal returns the error of the first group that would refuse to change its voters for a goal.
func (c *MemberCommand) firstRefusal(ctx context.Context, cl *client.Client, groups []string, w goal) error {
	if !c.changesVoters || c.force {
		return nil
	}
	for _, group := range groups {
		m, err := cl.LeaderMembers(ctx, group)
		if err != nil {
			return fmt.Errorf("group %s: %w", group, err)
		}
		changes, err := w.changes(group, m)
		if err != nil || len(changes) == 0 {
			continue // the goal does not apply to this group, which inGroup reports
		}
		// The change itself reports a lack of rights.
		err = cl.CheckMemberChanges(ctx, group, changes)
		if err != nil && !errors.Is(err, client.ErrDenied) {
			return fmt.Errorf("group %s: %w", group, err)
		}
	}
	return nil
}

// fanOut checks all groups, and then changes them one at a time, without the catalog.
func (c *MemberCommand) fanOut(ctx context.Context, call *cli.Call, cl *client.Client, groups []string, w goal) error {
	if len(groups) > 1 {
		if err := c.firstRefusal(ctx, cl, groups, w); err != nil {
			return c.refuseAll(call, groups, err)
		}
	}
	return c.inGroups(ctx, call, cl, groups, w, clusterChange{})
}

// refuseAll reports that no group was changed.
func (c *MemberCommand) refuseAll(call *cli.Call, groups []string, err error) error {
	return c.failAll(call, groups, err, "\nno group was changed; --group changes a single one")
}

// failAll reports one error for all groups.
func (c *MemberCommand) failAll(call *cli.Call, groups []string, err error, advice string) error {
	if c.out == output.JSON {
		var results []changedJSON
		for _, g := range groups {
			results = append(results, changedJSON{Group: g, Error: err.Error()})
		}
		if err := output.WriteJSON(call.Out, map[string][]changedJSON{"groups": results}); err != nil {
			return err
		}
	}
	return c.conn.Explain(fmt.Errorf("%w%s", err, advice))
}

// pollPause is the interval at which the members are polled.
const pollPause = 100 * time.Millisecond

// inGroup reaches a goal in a group. It reads the members, requests the missing changes on the
// condition that the membership has not changed since, and repeats.
func (c *MemberCommand) inGroup(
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
			say("%s", w.outcome(m))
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
