package cluster

import (
	"fmt"
	"io"
	"slices"
	"text/tabwriter"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// maxGroupsOnTerminal is the number of groups above which a terminal shows a summary.
const maxGroupsOnTerminal = 20

// needAttention returns, for each group that a node has or a problem names, whether a summary has to show it.
func needAttention(nodes []NodeJSON, problems []model.Problem) map[string]bool {
	led := map[string]bool{}
	needs := map[string]bool{}
	for _, n := range nodes {
		for _, g := range n.Groups {
			led[g.Name] = led[g.Name] || g.Ready
			needs[g.Name] = needs[g.Name] || g.DiskFull || g.Problem != "" || g.Unready != "" || g.Warning != ""
		}
	}
	for name := range needs {
		needs[name] = needs[name] || !led[name]
	}
	for _, p := range problems {
		for _, name := range p.Groups {
			needs[name] = true
		}
	}
	return needs
}

// printSummary prints a line for each node, and the replicas of the groups that need attention.
func printSummary(w io.Writer, nodes []NodeJSON, needs map[string]bool) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "NODE\tPID\tCLIENT\tSTATE\tREPLICAS\tLEADS")
	var shown []NodeJSON
	for _, n := range nodes {
		fmt.Fprintln(t, nodeLine(&n))
		n.Groups = slices.DeleteFunc(slices.Clone(n.Groups), func(g model.GroupStatus) bool { return !needs[g.Name] })
		if len(n.Groups) > 0 {
			shown = append(shown, n)
		}
	}
	hidden := 0
	for _, needed := range needs {
		if !needed {
			hidden++
		}
	}
	fmt.Fprintf(t, "%d of %d groups need no attention; --group NAME shows one, and output to a pipe has all\n",
		hidden, len(needs))
	if err := t.Flush(); err != nil || len(shown) == 0 {
		return err
	}
	return printReplicas(w, shown)
}

// nodeLine returns a node's row of the summary.
func nodeLine(n *NodeJSON) string {
	if !n.Reachable {
		return fmt.Sprintf("%s\t-\t%s\tunreachable\t-\t-", output.OrDash(n.ID), n.Client)
	}
	leads := 0
	for _, g := range n.Groups {
		if g.Ready {
			leads++
		}
	}
	return fmt.Sprintf("%s\t%d\t%s\trunning\t%d\t%d", output.OrDash(n.ID), n.PID, n.Client, len(n.Groups), leads)
}
