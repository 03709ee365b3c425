package cluster

import (
	"context"
	"flag"
	"fmt"
	"io"
	"slices"
	"text/tabwriter"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
)

// FormatsJSON is the state of entry formats as it is printed.
type FormatsJSON struct {
	// Nodes lists the highest format that each node supports, and Groups each group's active format.
	Nodes  []supportedFormatJSON `json:"nodes"`
	Groups []ActiveFormatJSON    `json:"groups"`
}

type supportedFormatJSON struct {
	ID        string `json:"id"`
	Version   string `json:"version,omitempty"`
	Reachable bool   `json:"reachable"`
	Knows     uint32 `json:"knows"`
}

// ActiveFormatJSON is a group's entry format, as it is printed.
type ActiveFormatJSON struct {
	Name   string `json:"name"`
	Format uint32 `json:"format"`
}

func formatVerb() cli.Verb {
	return cli.Verb{
		Name:  "format",
		Short: "show the active and supported entry formats",
		Long: `Prints the highest entry format that each reachable node supports, and the active format of each
group as those nodes report it. The entry format is a version number that determines what a group's
log may contain.

A store's leader activates the highest format that the previous release supports. "format raise"
activates a newer one, which the first stores of a new cluster already have. You can downgrade only
to a version that supports the active format; see docs/operations/upgrading.md.`,
		Examples: [][2]string{
			{"@ format", "print a table of nodes and a table of groups"},
			{"@ format -o json",
				`print the fields {"nodes":[{"id","version","reachable","knows"}],"groups":[{"name","format"}]}`},
		},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var conn connect.Flags
			var out output.Format
			conn.Define(flags, "")
			out.Define(flags)
			return func(ctx context.Context, call *cli.Call) error {
				return conn.With(ctx, func(ctx context.Context, c *client.Client) error {
					nodes, err := askNodes(ctx, c, conn.Group)
					if err != nil {
						return err
					}
					printed := describeFormats(nodes)
					if out == output.JSON {
						return output.WriteJSON(call.Out, printed)
					}
					return printFormats(call.Out, printed)
				})
			}
		},
	}
}

// describeFormats returns the formats that the nodes report. Endpoints whose node ID is unknown are
// left out.
func describeFormats(nodes []NodeJSON) FormatsJSON {
	all := FormatsJSON{Nodes: []supportedFormatJSON{}, Groups: []ActiveFormatJSON{}}
	for _, n := range nodes {
		if n.ID == "" {
			continue
		}
		all.Nodes = append(all.Nodes,
			supportedFormatJSON{ID: n.ID, Version: n.Version, Reachable: n.Reachable, Knows: n.Format})
		for _, g := range n.Groups {
			at := slices.IndexFunc(all.Groups, func(x ActiveFormatJSON) bool { return x.Name == g.Name })
			if at < 0 {
				at = len(all.Groups)
				all.Groups = append(all.Groups, ActiveFormatJSON{Name: g.Name})
			}
			all.Groups[at].Format = max(all.Groups[at].Format, g.Format) // it only rises
		}
	}
	return all
}

func printFormats(w io.Writer, all FormatsJSON) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "NODE\tVERSION\tKNOWS")
	for _, n := range all.Nodes {
		knows := "unreachable"
		if n.Reachable {
			knows = fmt.Sprintf("up to %d", n.Knows)
		}
		fmt.Fprintf(t, "%s\t%s\t%s\n", output.OrDash(n.ID), output.OrDash(n.Version), knows)
	}
	fmt.Fprintln(t, "\nGROUP\tIN FORCE")
	for _, g := range all.Groups {
		fmt.Fprintf(t, "%s\t%d\n", output.OrDash(g.Name), g.Format)
	}
	return t.Flush()
}

func formatRaiseVerb() cli.Verb {
	return cli.Verb{
		Name:  "format raise",
		Short: "activate a newer entry format",
		Long: `In each group, activates the highest entry format that the group's leader supports. --to selects
another format, and --group limits the command to one group. Raising the format cannot be undone:
from then on, a version of LedgerKV that does not support that format can't open the group.

Start and upgrade all members first. If a group's leader refuses the change because a member is
unreachable or outdated, the error names that member. The command stops at the first error.`,
		Examples: [][2]string{
			{"@ format raise", "finish a rolling upgrade"},
			{"@ format raise --to 9 --group log", `activate format 9 in the group named "log"`},
		},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var conn connect.Flags
			var out output.Format
			conn.Define(flags, "")
			out.Define(flags)
			to := flags.Uint("to", 0, "`format` to activate (default the highest that the leader supports)")
			return func(ctx context.Context, call *cli.Call) error {
				if *to > 1<<32-1 {
					return cli.Misuse("expected a format below 2^32, found %d", *to)
				}
				return conn.With(ctx, func(ctx context.Context, c *client.Client) error {
					groups, err := selectedGroups(ctx, &conn, c)
					if err != nil {
						return err
					}
					return raiseFormats(ctx, c, call, groups, uint32(*to), out)
				})
			}
		},
	}
}

// raiseFormats raises the format of groups, and prints their active formats.
func raiseFormats(
	ctx context.Context, c *client.Client, call *cli.Call, groups []string, to uint32, out output.Format,
) error {
	raised := []ActiveFormatJSON{}
	for i, g := range groups {
		f, err := c.RaiseFormat(ctx, g, to)
		if err != nil {
			return connect.FailedInGroup(groups, i, err)
		}
		raised = append(raised, ActiveFormatJSON{g, f})
		if out == output.JSON {
			continue
		}
		if _, err := fmt.Fprintf(call.Out, "format %d is active in %s\n", f, g); err != nil {
			return err
		}
	}
	if out == output.JSON {
		return output.WriteJSON(call.Out, map[string]any{"groups": raised})
	}
	return nil
}
