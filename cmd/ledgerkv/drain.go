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
	"github.com/ledgerkv/ledgerkv/internal/inspect"
	"github.com/ledgerkv/ledgerkv/internal/wire/rpc"
)

func drainVerb() cli.Verb {
	return cli.Verb{
		Name: "drain", Args: "NODE", Min: 1, Max: 1,
		Short: "move leadership off a node before maintenance",
		Long: `Makes NODE hand over the leadership of all groups that it leads. Until you run "ledgerkv undrain" or
restart NODE, the node avoids leadership and reports that it is not ready. The command waits up to
--timeout for the handover. NODE keeps voting and replicating, and it can still become the leader of
a group that no other node can lead.

In each group where NODE votes, the other ready voters must be a majority of the group's voters.
Otherwise the command fails, because stopping NODE could stall that group. A voter is ready if it is
reachable and passes its readiness checks. While a group's voters are changing, the group has an old
and a new set of voters. The command then requires this majority in each set that includes NODE.

With --force, the command warns instead of failing if the other ready voters are not a majority. It
still fails if NODE has the role "voter" in a group that has no other ready voter. The command
ignores groups from "group create" that have one replica; they are unavailable while NODE is down.

You need a role with the rule "members *" or "admin *".`,
		Examples: [][2]string{{"@ drain n2", "prepare n2 for a reboot"}},
		Exits:    map[int]string{cli.ExitNotFound: "there is no such node"},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			force := flags.Bool("force", false, "drain even if the other ready voters are not a majority")
			return defineDrain(flags, func(ctx context.Context, d *drainer) (string, error) {
				return "%s is drained and leads no group\n", d.drain(ctx, *force)
			})
		},
	}
}

func undrainVerb() cli.Verb {
	return cli.Verb{
		Name: "undrain", Args: "NODE", Min: 1, Max: 1,
		Short:    "allow a drained node to lead and to report itself ready again",
		Long:     `Reverses "ledgerkv drain". To move leadership back to NODE, use "ledgerkv transfer".`,
		Examples: [][2]string{{"@ undrain n2", "put n2 back into service"}},
		Exits:    map[int]string{cli.ExitNotFound: "there is no such node"},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			return defineDrain(flags, func(ctx context.Context, d *drainer) (string, error) {
				return "%s is not drained\n", d.set(ctx, false)
			})
		},
	}
}

// defineDrain defines what drain and undrain share. run returns the format of the line to print.
func defineDrain(
	flags *flag.FlagSet, run func(context.Context, *drainer) (string, error),
) func(context.Context, *cli.Call) error {
	var conn connection
	var out format
	defineSome(flags, func(all *flag.FlagSet) { conn.define(all, "") }, false, "group")
	out.define(flags)
	return func(ctx context.Context, call *cli.Call) error {
		return conn.with(ctx, func(ctx context.Context, c *client.Client) error {
			d := &drainer{c: c, call: call, Node: call.Args[0], Moved: []string{}}
			if err := d.refreshStatus(ctx); err != nil {
				return err
			}
			line, err := run(ctx, d)
			if err != nil {
				return err
			}
			if out == asJSON {
				return writeJSON(call.Out, d)
			}
			_, err = fmt.Fprintf(call.Out, line, d.Node)
			return err
		})
	}
}

// drainer drains one node. Its exported fields are the output in JSON.
type drainer struct {
	Node    string `json:"node"`
	Drained bool   `json:"drained"`
	// Moved are the groups that the node led.
	Moved []string `json:"moved"`

	c     *client.Client
	call  *cli.Call
	nodes []client.NodeStatus
	self  *client.NodeStatus
}

// refreshStatus reads the status of all nodes.
func (d *drainer) refreshStatus(ctx context.Context) (err error) {
	brief, cancel := context.WithTimeout(ctx, statusWait(ctx))
	defer cancel()
	if d.nodes, err = d.c.Status(brief); err != nil {
		return err
	}
	var members []string
	for i, n := range d.nodes {
		if n.Reachable && n.ID == d.Node {
			d.self = &d.nodes[i]
			return nil
		}
		for _, g := range n.Groups {
			for _, m := range g.Members {
				members = append(members, m.ID)
			}
		}
	}
	if slices.Contains(members, d.Node) {
		return fmt.Errorf("%s is unreachable; a node is not drained after a restart", d.Node)
	}
	slices.Sort(members)
	return cli.Exit(cli.ExitNotFound,
		fmt.Errorf("expected one of the nodes %s, found %q", strings.Join(slices.Compact(members), ", "), d.Node))
}

func (d *drainer) set(ctx context.Context, drained bool) error {
	d.Drained = drained
	return inspect.Call(ctx, d.c, d.self.Endpoint, "", rpc.VerbDrain, &rpc.DrainArgs{Drained: drained}, &rpc.Empty{})
}

// drainPoll is how often drain asks whether the node still leads.
const drainPoll = 50 * time.Millisecond

func (d *drainer) drain(ctx context.Context, force bool) error {
	noLeader, noQuorum := drainRisks(d.self, d.nodes)
	switch {
	case noLeader != nil:
		return fmt.Errorf("%s was not drained: %w", d.Node, noLeader)
	case noQuorum != nil && !force:
		return fmt.Errorf("%s was not drained: %w\n--force drains it anyway", d.Node, noQuorum)
	case noQuorum != nil:
		fmt.Fprintf(d.call.Err, "warning: %v\n", noQuorum)
	}
	if err := d.set(ctx, true); err != nil {
		return err
	}
	progress := newProgressLine(d.call.Err, "")
	defer progress.clear()
	for first := true; ; first = false {
		var status rpc.NodeStatus
		if first {
			status = rpc.NodeStatus(d.self.Report)
		} else if err := inspect.Call(ctx, d.c, d.self.Endpoint, "", rpc.VerbStatus, &rpc.Empty{}, &status); err != nil {
			return fmt.Errorf("%s is drained, but may still lead: %w", d.Node, err)
		}
		var pending []string
		for _, g := range status.Groups {
			if isSoleReplica(d.self, g.Name) {
				continue
			}
			if g.Leader == d.Node && !slices.Contains(d.Moved, g.Name) {
				d.Moved = append(d.Moved, g.Name)
			}
			if g.Leader == d.Node || g.Leader == "" && slices.Contains(d.Moved, g.Name) {
				pending = append(pending, g.Name)
			}
		}
		if len(pending) == 0 && !first {
			return nil
		}
		progress.show(fmt.Sprintf("groups to hand over: %d", len(pending)))
		select {
		case <-time.After(drainPoll):
		case <-ctx.Done():
			return fmt.Errorf("%s is drained, but no other node has taken over %s yet; run the command again, or undrain it",
				d.Node, strings.Join(pending, ", "))
		}
	}
}

// isSoleReplica reports whether a group was created at run time and has one member, so that it can't be handed over.
func isSoleReplica(n *client.NodeStatus, group string) bool {
	g := groupOn(n, group)
	cluster := n.Report.Cluster
	created := func(x client.GroupInfo) bool { return x.Name == group && !x.Declared }
	return g != nil && len(g.Members) == 1 && cluster != nil && slices.ContainsFunc(cluster.Groups, created)
}

// drainRisks returns errors that name the groups that no other node could lead, and those that
// would have no quorum without self. Only voters that are ready count, so drained ones don't.
func drainRisks(self *client.NodeStatus, nodes []client.NodeStatus) (noLeader, noQuorum error) {
	for _, g := range self.Groups {
		if isSoleReplica(self, g.Name) {
			continue
		}
		var voters, oldVoters []string
		for _, m := range g.Members {
			if m.Voter {
				voters = append(voters, m.ID)
			}
			if m.WasVoter {
				oldVoters = append(oldVoters, m.ID)
			}
		}
		leader, quorum := voterRisks(self.ID, g.Name, voters, nodes)
		if leader == nil && quorum == nil && errors.Join(voterRisks(self.ID, g.Name, oldVoters, nodes)) != nil {
			quorum = fmt.Errorf("group %s is changing its voters, and without %s the old voters (%s) have no quorum",
				g.Name, self.ID, strings.Join(oldVoters, ", "))
		}
		noLeader, noQuorum = errors.Join(noLeader, leader), errors.Join(noQuorum, quorum)
	}
	return noLeader, noQuorum
}

// voterRisks is drainRisks for one set of a group's voters.
func voterRisks(self, group string, voters []string, nodes []client.NodeStatus) (noLeader, noQuorum error) {
	var lacking []string
	for _, id := range voters {
		ready := func(n client.NodeStatus) bool {
			replica := groupOn(&n, group)
			if n.ID != id || n.Unready != "" || replica == nil {
				return false
			}
			leaderless := replica.Role != "" && replica.Leader == "" // Only a warning while the replica is starting.
			return replica.Unready == "" && replica.Problem == "" && !leaderless
		}
		if id != self && !slices.ContainsFunc(nodes, ready) {
			lacking = append(lacking, id)
		}
	}
	others, why := len(voters)-1-len(lacking), ""
	if len(lacking) > 0 {
		why = fmt.Sprintf(" (down, unready or drained: %s)", strings.Join(lacking, ", "))
	}
	switch {
	case !slices.Contains(voters, self):
	case others == 0:
		noLeader = fmt.Errorf("no other voter could lead group %s%s", group, why)
	case others <= len(voters)/2:
		noQuorum = fmt.Errorf("without %s, group %s has %d of %d voters, which is no quorum%s",
			self, group, others, len(voters), why)
	}
	return noLeader, noQuorum
}
