package cluster

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/units"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

func groupRestoreVerb() cli.Verb {
	return cli.Verb{
		Name: "group restore", Args: "NAME", Min: 1, Max: 1,
		Short: "create or replace a store or a log from the cluster's archive",
		Long: `Creates the group NAME from the cluster's own archive, while the cluster keeps running. It gets the
keys, leases, quotas, streams, consumers and jobs of the archived group, and its settings and number
of replicas. --time selects the group that had the name then. "backup list" shows the times that the
archive covers.

With --replace, the group NAME serves until the restored one is loaded and takes its place, with its
nodes, its settings and the rights of roles. If anything fails, the group keeps all its writes. The
replaced state stays in the archive, and the command prints the line that returns to it, before and
after the swap. "backup list" shows that line too.

A copy under another name starts with its workers, consumers and periodic jobs paused, unless you
pass --resume.

If the archive may lack the group or its last writes, the command waits for the next backups, and
then fails and says what is missing. --accept-loss restores what the archive has.

The nodes read the archive, so they need its private key in "archive.identity_file" if it is
encrypted. Without --timeout, the command waits until the group serves, as long as the node
answers.` + needsAdmin,
		Examples: [][2]string{
			{"@ group restore acme", "bring back the latest state of a dropped store"},
			{"@ group restore acme --time 14:00 --replace", "put a store back to 14:00 today"},
			{`@ group restore acme-copy --from acme --time "24h ago"`, "create a copy of yesterday's state"},
		},
		Exits: map[int]string{cli.ExitUnequal: "the cluster has a group with this name, and --replace is not set"},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var at units.TimeValue
			var r model.GroupRestore
			at.Define(flags, "time", "use the state at", "the latest")
			flags.StringVar(&r.From, "from", "",
				"`name` of the group in the archive, or NAME@ID for one of those that have had it (default NAME)")
			flags.BoolVar(&r.AcceptLoss, "accept-loss", false,
				"restore what the archive has, even if it lacks the last writes or is an earlier group of the name")
			flags.BoolVar(&r.Replace, "replace", false, "replace the group NAME, which stays in the archive")
			flags.BoolVar(&r.DryRun, "dry-run", false, "make the checks and show which state would be restored")
			flags.BoolVar(&r.Resume, "resume", false,
				"let the workers, consumers and periodic jobs of a copy run at once, as for a rename")
			var unlimited context.Context
			run := func(ctx context.Context, call *cli.Call, c *client.Client, out output.Format) error {
				if !call.AnyGiven("timeout") {
					ctx = unlimited // The default then only limits the search for a node.
				}
				r.Name = call.Args[0]
				r.Time = at.Time
				return restoreGroup(ctx, call, c, r, out)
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
	ctx context.Context, call *cli.Call, c *client.Client, r model.GroupRestore, out output.Format,
) error {
	progress := output.NewProgressLine(call.Err, "")
	ctx = fault.WithProgress(ctx, func(p *fault.Progress) {
		line := output.OrDash(p.Step)
		if p.Done > 0 || p.Total > 0 {
			line += ", " + fault.Amount(p.Done, p.Total)
		}
		progress.Show(line)
	})
	present, err := presentGroup(ctx, c, r)
	if err != nil {
		return err
	}
	if present != "" { // The cluster may go on with the swap after this process was killed.
		_, err := fmt.Fprintf(call.Err, "replacing %s; if this command is interrupted after the swap, return to it with:\n"+
			"  %s\n", output.OrDash(present), connect.GoBackLine(call, r.Name, present))
		if err != nil {
			return err
		}
	}
	restored, err := c.RestoreGroup(ctx, r)
	progress.Clear()
	switch {
	case errors.Is(err, client.ErrUncertain) && present != "":
		return fmt.Errorf("%w; to be sure, repeat the command%s. If %s was replaced, this returns to it: %s",
			err, withSameTime(r), present, connect.GoBackLine(call, r.Name, present))
	case errors.Is(err, client.ErrUncertain):
		return fmt.Errorf("%w; the restore may still complete; \"ledgerkv group list\" shows whether it has", err)
	case errors.Is(err, client.ErrGroupExists) && !r.Replace:
		return fmt.Errorf("%w; pass --replace, or restore under another name with --from", err)
	case err != nil:
		return err
	}
	result := restoreResult{GroupInfo: restored, DryRun: r.DryRun, Time: r.Time}
	if restored.Restored.Replaced != "" && !r.DryRun {
		result.GoBack = connect.GoBackLine(call, r.Name, restored.Restored.Replaced)
	}
	source, _, _ := strings.Cut(restored.Restored.From, "@")
	result.Paused = source != "" && source != r.Name && !r.Resume && !restored.Log
	result.resume = connect.Line(call, "stream resume", "--all", "--group", r.Name)
	if out == output.JSON {
		return output.WriteJSON(call.Out, result)
	}
	_, err = fmt.Fprint(call.Out, result.text())
	return err
}

// presentGroup returns the group that a request is about to replace as NAME@ID, or "". If the answer to the request is
// lost, nothing else tells the way back.
func presentGroup(ctx context.Context, c *client.Client, r model.GroupRestore) (string, error) {
	if !r.Replace || r.DryRun {
		return "", nil
	}
	cluster, err := c.Cluster(ctx)
	for _, g := range cluster.Groups {
		if g.Name == r.Name {
			return fmt.Sprintf("%s@%d", g.Name, g.ID), nil
		}
	}
	return "", err
}

// withSameTime names the time for a repetition, because an age would mean a later one.
func withSameTime(r model.GroupRestore) string {
	if r.Time.IsZero() {
		return ""
	}
	return " with --time " + r.Time.Format(time.RFC3339Nano)
}
