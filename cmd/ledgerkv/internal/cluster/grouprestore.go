package cluster

import (
	"context"
	"errors"
	"flag"
	"fmt"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/units"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
)

func groupRestoreVerb() cli.Verb {
	return cli.Verb{
		Name: "group restore", Args: "NAME", Min: 1, Max: 1,
		Short: "create a store or a log from the cluster's archive",
		Long: `Creates the group NAME from the cluster's own archive, while the cluster keeps running. It gets the
keys, leases, quotas, streams, consumers and jobs of the archived group, and its settings and number
of replicas. --time selects the group that had the name then. "backup list" shows the times that the
archive covers.

The command never replaces a group. To go back in place, run "group drop" first.

If the archive may lack the group or its last writes, the command waits for the next backups, and
then fails and says what is missing. --accept-loss restores what the archive has.

The nodes read the archive, so they need its private key in "archive.identity_file" if it is
encrypted. Without --timeout, the command waits until the group serves, as long as the node
answers.` + needsAdmin,
		Examples: [][2]string{
			{"@ group restore acme", "bring back the latest state of a dropped store"},
			{`@ group restore acme-copy --from acme --time "24h ago"`, "create a copy of yesterday's state"},
		},
		Exits: map[int]string{cli.ExitUnequal: "the cluster has a group with this name"},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var at units.TimeValue
			flags.Var(&at, "time",
				"use the state at this `time`, such as 2026-03-01T09:30:00Z or \"10m ago\" (default the latest)")
			from := flags.String("from", "", "`name` of the group in the archive (default NAME)")
			acceptLoss := flags.Bool("accept-loss", false,
				"restore what the archive has, even if it lacks the last writes or is an earlier group of the name")
			var unlimited context.Context
			run := func(ctx context.Context, call *cli.Call, c *client.Client, out output.Format) error {
				if !call.AnyGiven("timeout") {
					ctx = unlimited // The default then only limits the search for a node.
				}
				request := client.GroupRestore{Name: call.Args[0], From: *from, Time: at.Time, AcceptLoss: *acceptLoss}
				return restoreGroup(ctx, call, c, request, out)
			}
			command := groupCommand(flags, run)
			return func(ctx context.Context, call *cli.Call) error {
				unlimited = ctx
				return command(ctx, call)
			}
		},
	}
}

func restoreGroup(
	ctx context.Context, call *cli.Call, c *client.Client, r client.GroupRestore, out output.Format,
) error {
	progress := output.NewProgressLine(call.Err, "")
	ctx = fault.WithProgress(ctx, func(p *fault.Progress) {
		line := output.OrDash(p.Step)
		if p.Done > 0 || p.Total > 0 {
			line += ", " + fault.Amount(p.Done, p.Total)
		}
		progress.Show(line)
	})
	restored, err := c.RestoreGroup(ctx, r)
	progress.Clear()
	switch {
	case errors.Is(err, client.ErrUncertain):
		return fmt.Errorf("%w; the restore may still complete; \"group list\" shows whether the group exists", err)
	case errors.Is(err, client.ErrGroupExists):
		return fmt.Errorf("%w; drop that group first, or restore under another name with --from", err)
	case err != nil:
		return err
	case out == output.JSON:
		return output.WriteJSON(call.Out, restored)
	}
	_, err = fmt.Fprintln(call.Out, "restored", groupText(&restored))
	return err
}
