package cluster

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/config"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// NodeJSON is a node's state as it is printed: its /status page, and whether it is reachable.
type NodeJSON struct {
	Reachable bool   `json:"reachable"`
	Error     string `json:"error,omitempty"`
	model.NodeStatus
	// foreign is set if the client has refused the node as one of another cluster.
	foreign bool
	// endpoint is the address that was asked. Behind a forwarded port, it is not the one that the node advertises.
	endpoint string
}

func statusVerb() cli.Verb {
	return cli.Verb{
		Name:  "status",
		Short: "show the state of nodes and groups",
		Long: `For each reachable node, prints one line for each replica that the node serves. Each line shows the
replica's role and its commit, applied and synced (flushed) indexes. It also shows the range of
entries in the replica's log, the byte position of the log's end, and a checksum that covers all
entries up to that end. To check that the replicas of an idle group agree, compare the columns LAST,
POSITION and CHECKSUM. A member that is contacted but does not respond is listed as unreachable.

With more than 20 groups, a terminal shows one line for each node, and only the replicas of groups
that have a problem or no leader. JSON and output to a pipe or a file are always complete.

The table is followed by the cluster's ID and any problems. Each problem has a severity, a code that
never changes, its cause and the next step. In JSON, the list is in
"problems":[{"code","severity","nodes","groups","cause","next"}].

Problems change the exit status only with --check.`,
		Examples: [][2]string{
			{"@ status", "print a table"},
			{"@ status --check", "print the same, and fail unless the cluster is healthy"},
			{"@ status -o json",
				`prints {"nodes":[{"id","pid","reachable","client","peer","admin","groups":[{"name","role","term","leader",...}]}]}`},
		},
		Exits: map[int]string{
			cli.ExitFailed: "no node responds, nodes disagree about their cluster, or another error occurred",
			exitProblems:   "with --check: a node, a replica or a link is out of service",
			exitWarnings:   "with --check: there are only warnings",
		},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var conn connect.Flags
			var out output.Format
			conn.Define(flags, "")
			out.Define(flags)
			check := flags.Bool("check", false, "exit with a status other than 0 if there are problems or warnings")
			return func(ctx context.Context, call *cli.Call) error {
				return conn.With(ctx, func(ctx context.Context, c *client.Client) error {
					printed, err := askNodes(ctx, c, conn.Group)
					split := errors.Is(err, client.ErrWrongCluster) && hasTwoSides(printed)
					if err != nil && !split { // Both sides of a split are printed.
						return err
					}
					printed = withoutUnusedDefaults(&conn, printed)
					problems := problemsOf(printed, conn.Group)
					for i, p := range problems {
						problems[i].Cause = connect.Complete(call, p.Cause)
						problems[i].Next = connect.Complete(call, p.Next)
					}
					if out == output.JSON {
						err = output.WriteJSON(call.Out, map[string]any{"nodes": printed, "problems": problems})
					} else {
						err = printNodes(call.Out, printed, problems)
					}
					if err = errors.Join(err, splitOf(printed)); err != nil || !*check {
						return err
					}
					return verdict(problems)
				})
			}
		},
	}
}

// withoutUnusedDefaults removes the default endpoints that are not in the cluster that was found.
func withoutUnusedDefaults(conn *connect.Flags, nodes []NodeJSON) []NodeJSON {
	if conn.Named() {
		return nodes
	}
	return slices.DeleteFunc(nodes, func(n NodeJSON) bool { return n.ID == "" })
}

// askNodes returns the nodes' status for printing, with one group or all. It fails if no node has
// the named group. After an error it still returns the nodes that were asked.
func askNodes(ctx context.Context, c *client.Client, group string) ([]NodeJSON, error) {
	answers, err := c.Status(ctx)
	nodes := describeNodes(answers, group)
	if err != nil {
		return nodes, err
	}
	reachable := func(n NodeJSON) bool { return n.Reachable }
	has := func(n NodeJSON) bool { return len(n.Groups) > 0 }
	if group != "" && slices.ContainsFunc(nodes, reachable) && !slices.ContainsFunc(nodes, has) {
		return nodes, fmt.Errorf("%w: %q%s", client.ErrNoGroup, group, connect.Unreached(answers))
	}
	return nodes, nil
}

// describeNodes converts nodes for printing, sorted by id. The id of an unreachable node comes from
// the other nodes.
func describeNodes(nodes []client.NodeStatus, group string) []NodeJSON {
	known := map[string]client.Member{}
	for _, n := range nodes {
		for _, g := range n.Groups {
			for _, m := range g.Members {
				known[m.Client] = m
			}
		}
	}
	var out []NodeJSON
	for _, n := range nodes {
		j := NodeJSON{Reachable: n.Reachable, NodeStatus: n.Report, endpoint: n.Endpoint}
		if !n.Reachable {
			m := known[n.Endpoint]
			j.ID, j.Client, j.Peer, j.Error = m.ID, n.Endpoint, m.Peer, n.Err.Error()
			j.foreign = errors.Is(n.Err, client.ErrWrongCluster)
		}
		j.Groups = slices.DeleteFunc(append([]model.GroupStatus{}, j.Groups...), func(g model.GroupStatus) bool {
			return group != "" && g.Name != group
		})
		out = append(out, j)
	}
	slices.SortStableFunc(out, func(a, b NodeJSON) int { return strings.Compare(a.ID, b.ID) })
	return oncePerMember(out)
}

// oncePerMember leaves out the further silent addresses of a member, about which the nodes may disagree. It keeps
// one that is not derived from the peer address, because the member itself has announced that.
func oncePerMember(nodes []NodeJSON) []NodeJSON {
	best := map[string]NodeJSON{}
	for _, n := range nodes {
		was, seen := best[n.ID]
		if !seen || (!was.Reachable && (n.Reachable || was.Client == config.ClientOf(was.Peer))) {
			best[n.ID] = n
		}
	}
	return slices.DeleteFunc(nodes, func(n NodeJSON) bool {
		return n.ID != "" && !n.Reachable && !n.foreign && n.Client != best[n.ID].Client
	})
}

func printReplicas(w io.Writer, nodes []NodeJSON) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "NODE\tPID\tCLIENT\tGROUP\tROLE\tTERM\tLEADER\tCOMMIT\tAPPLIED\tSYNCED\tFIRST\tLAST\tPOSITION\tCHECKSUM")
	for _, n := range nodes {
		if !n.Reachable {
			fmt.Fprintf(t, "%s\t-\t%s\t-\tunreachable%s\n", output.OrDash(n.ID), n.Client, strings.Repeat("\t-", 9))
		}
		for _, g := range n.Groups {
			fmt.Fprintf(t, "%s\t%d\t%s\t%s\t%s\t%d\t%s\t%d\t%d\t%d\t%d\t%d\t%d\t%08x\n",
				output.OrDash(n.ID), n.PID, n.Client, output.OrDash(g.Name), g.Role, g.Term, output.OrDash(g.Leader),
				g.Commit, g.Applied, g.Synced, g.First, g.Last, g.Position, g.Checksum)
		}
	}
	return t.Flush()
}

func printNodes(w io.Writer, nodes []NodeJSON, problems []model.Problem) (err error) {
	if needs := needAttention(nodes, problems); output.IsTerminal(w) && len(needs) > maxGroupsOnTerminal {
		err = printSummary(w, nodes, needs)
	} else {
		err = printReplicas(w, nodes)
	}
	if err != nil {
		return err
	}
	lines := slices.Concat(clusterLines(nodes), membershipLines(nodes), problemLines(problems))
	for _, line := range lines {
		if _, err := fmt.Fprintln(w, line); err != nil {
			return err
		}
	}
	return nil
}

func transferVerb() cli.Verb {
	return cli.Verb{
		Name: "transfer", Args: "--to NODE",
		Short: "transfer leadership to a node",
		Long: `Makes NODE the leader of every group, and waits until NODE has taken over. --group limits the
command to one group. NODE must be a reachable voter that can catch up with the leader within one
election timeout. A drained node (see "ledgerkv drain") declines to take over. If NODE's disk is
full, the leader refuses the transfer as long as a majority of the voters is reachable and has disk
space. Groups that are placed on other nodes are skipped.`,
		Examples: [][2]string{
			{"@ transfer --to n2", "make n2 the leader of all groups"},
			{"@ transfer --to n2 --group log", "make n2 the leader of the group log"},
		},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var conn connect.Flags
			var out output.Format
			conn.Define(flags, "")
			out.Define(flags)
			to := flags.String("to", "", "ID of the `node` that should lead (required)")
			return func(ctx context.Context, call *cli.Call) error {
				if *to == "" {
					return cli.Misuse("--to is required: the node that is to lead")
				}
				return conn.With(ctx, func(ctx context.Context, c *client.Client) error {
					groups, err := groupsOf(ctx, &conn, c, *to)
					if err != nil {
						return err
					}
					for i, g := range groups {
						if err := c.Transfer(ctx, g, *to); err != nil {
							return connect.FailedInGroup(groups, i, err)
						}
						if out == output.JSON {
							continue
						}
						if _, err := fmt.Fprintf(call.Out, "%s leads %s\n", *to, g); err != nil {
							return err
						}
					}
					if out == output.JSON {
						return output.WriteJSON(call.Out, map[string]any{"leader": *to, "groups": groups})
					}
					return nil
				})
			}
		},
	}
}
