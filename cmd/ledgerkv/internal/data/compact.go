package data

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"strconv"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

func compactVerb() cli.Verb {
	return cli.Verb{
		Name: "compact", Args: "[REVISION]", Max: 1,
		Short: "discard a store's old history, by revision or age",
		Long: `Makes the revisions before REVISION unreadable, and frees their space in the background. Current
values are not affected. You can no longer start a read or a watch at a discarded revision.
A running watch that still needs such a revision can fail. Compaction can't be undone, and requires
admin rights.

To discard history by age, pass --older-than DURATION instead of REVISION. Ages count only the time
for which a replica has run.`,
		Examples: [][2]string{
			{"@ compact 1500", "keep revision 1500 and later ones"},
			{"@ compact --older-than 1h --dry-run", "preview a compaction by age"},
		},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var conn connect.Flags
			var out output.Format
			conn.Define(flags, "kv")
			out.Define(flags)
			age := flags.Duration("older-than", 0, "discard only history that is older than this `duration`")
			dryRun := flags.Bool("dry-run", false, "only print what would be done")
			return func(ctx context.Context, call *cli.Call) error {
				to, err := compactArgument(call, *age)
				if err != nil {
					return err
				}
				return conn.With(ctx, func(ctx context.Context, c *client.Client) error {
					result, err := compact(ctx, c, to, *age, *dryRun)
					if err != nil {
						return err
					}
					if out == output.JSON {
						return output.WriteJSON(call.Out, result)
					}
					_, err = fmt.Fprintln(call.Out, result)
					return err
				})
			}
		},
	}
}

// compactArgument returns REVISION, or 0 if an age was given instead.
func compactArgument(call *cli.Call, age time.Duration) (model.Revision, error) {
	switch byAge := call.AnyGiven("older-than"); {
	case byAge == (len(call.Args) > 0):
		return 0, cli.Misuse("expected either REVISION or --older-than")
	case byAge && age < time.Second:
		return 0, cli.Misuse("--older-than: expected 1s or more, found %v", age)
	case byAge:
		return 0, nil
	}
	revision, err := strconv.ParseUint(call.Args[0], 10, 63)
	if err != nil || revision == 0 {
		return 0, cli.Misuse("REVISION: expected a number from 1 on, found %q; for an age use --older-than",
			call.Args[0])
	}
	return model.Revision(revision), nil
}

type compactJSON struct {
	// Revision is the oldest readable revision after the compaction, and Previous the oldest before it.
	Revision model.Revision `json:"revision"`
	Previous model.Revision `json:"previous"`
	Newest   model.Revision `json:"newest"`
	// Compacted is false if there was nothing to do, and in a dry run.
	Compacted bool `json:"compacted"`
}

// String describes the outcome in a line.
func (r compactJSON) String() string {
	switch {
	case r.Compacted:
		return fmt.Sprintf("compacted to revision %d; the newest is %d", r.Revision, r.Newest)
	case r.Revision > r.Previous:
		return fmt.Sprintf("would compact to revision %d; the newest is %d", r.Revision, r.Newest)
	case r.Revision == 0:
		return "nothing to do: no revision is that old"
	}
	return fmt.Sprintf("nothing to do: already compacted to revision %d", r.Previous)
}

func compact(
	ctx context.Context, c *client.Client, to model.Revision, age time.Duration, dryRun bool,
) (compactJSON, error) {
	now, err := c.Range(ctx, emptyRange)
	if err != nil {
		return compactJSON{}, err
	}
	if to > now.Revision {
		return compactJSON{}, fmt.Errorf("%w: can't compact to revision %d, as the newest is %d",
			client.ErrFutureRevision, to, now.Revision)
	}
	brief, cancel := context.WithTimeout(ctx, connect.StatusWait(ctx))
	defer cancel()
	nodes, err := connect.FindReplicas(brief, c, c.Group())
	if err != nil {
		return compactJSON{}, err
	}
	result := compactJSON{Revision: to, Newest: now.Revision}
	for i := range nodes.Nodes {
		result.Previous = max(result.Previous, connect.GroupOn(&nodes.Nodes[i], c.Group()).Compacted)
	}
	if to == 0 {
		if result.Revision, err = c.RevisionAgo(ctx, age); err != nil {
			return compactJSON{}, err
		}
	}
	if result.Compacted = result.Revision > result.Previous && !dryRun; result.Compacted {
		err = c.Compact(ctx, result.Revision)
	}
	if errors.Is(err, client.ErrDiskFull) {
		err = fmt.Errorf("%w; not even the log's reserve can be written, "+
			"so free some space by other means first (docs/operations/disk-space.md)", err)
	}
	return result, err
}
