package cluster

import (
	"context"
	"errors"
	"flag"
	"fmt"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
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
			return defineDrain(flags, "%s is drained and leads no group\n",
				func(ctx context.Context, call *cli.Call, c *client.Client, d *drainedJSON) error {
					result, err := c.Drain(ctx, d.Node, client.DrainOptions{Force: *force})
					if errors.Is(err, client.ErrNoMajority) {
						return fmt.Errorf("%w\n--force drains it anyway", err)
					}
					if result.Warning != nil {
						fmt.Fprintln(call.Err, "warning:", result.Warning)
					}
					d.Drained = true
					d.Moved = append(d.Moved, result.Moved...)
					return err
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
			return defineDrain(flags, "%s is not drained\n",
				func(ctx context.Context, _ *cli.Call, c *client.Client, d *drainedJSON) error {
					return c.Undrain(ctx, d.Node)
				})
		},
	}
}

// drainedJSON is the outcome of drain or undrain, as it is printed.
type drainedJSON struct {
	Node    string `json:"node"`
	Drained bool   `json:"drained"`
	// Moved are the groups that the node led.
	Moved []string `json:"moved"`
}

// defineDrain defines what drain and undrain share. line is the format of the line to print.
func defineDrain(
	flags *flag.FlagSet, line string, run func(context.Context, *cli.Call, *client.Client, *drainedJSON) error,
) func(context.Context, *cli.Call) error {
	var conn connect.Flags
	var out output.Format
	cli.DefineSome(flags, func(all *flag.FlagSet) { conn.Define(all, "") }, false, "group")
	out.Define(flags)
	return func(ctx context.Context, call *cli.Call) error {
		return conn.With(ctx, func(ctx context.Context, c *client.Client) error {
			d := &drainedJSON{Node: call.Args[0], Moved: []string{}}
			if err := run(ctx, call, c, d); err != nil {
				return err
			}
			if out == output.JSON {
				return output.WriteJSON(call.Out, d)
			}
			_, err := fmt.Fprintf(call.Out, line, d.Node)
			return err
		})
	}
}
