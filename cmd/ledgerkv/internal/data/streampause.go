package data

import (
	"context"
	"flag"
	"fmt"
	"io"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/internal/api/streams/consumerkeys"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

func streamPauseVerb() cli.Verb {
	return cli.Verb{
		Name: "stream pause", Args: "NAME CONSUMER", Min: 2, Max: 2,
		Short: "keep workers from starting jobs",
		Long: `Pauses the workers of CONSUMER of the stream NAME until "stream resume", also across restarts.
Running handlers finish, and prefetched jobs can start for one more second. Appends continue, and
so does the stream's retention by age or size. Only workers can be paused.`,
		Examples: [][2]string{{"@ stream pause emails sender", "stop sending while the mail server is down"}},
		Exits:    map[int]string{cli.ExitNotFound: "the consumer does not exist"},
		Define: storeCommand(func(ctx context.Context, call *cli.Call, c *client.Client, out output.Format) error {
			if err := stream.Pause(ctx, c, call.Args[0], call.Args[1]); err != nil {
				return err
			}
			return printPaused(call.Out, out, true, "paused")
		}),
	}
}

func streamResumeVerb() cli.Verb {
	return cli.Verb{
		Name: "stream resume", Args: "[NAME CONSUMER]", Max: 2,
		Short: "let paused workers, or a paused store, continue",
		Long: `Undoes "stream pause" for CONSUMER of the stream NAME. Running workers stay as they are.

A copy of a store under another name, and each store of a rehearsal, begin paused as a whole. So do
the stores of a restored cluster, until that has taken its archive over. --all starts such a store's
workers, consumers and periodic jobs. Those of "stream pause" stay paused.`,
		Examples: [][2]string{
			{"@ stream resume emails sender", "continue sending"},
			{"@ stream resume --all --group acme-copy", "let a copy run its jobs"},
		},
		Exits: map[int]string{cli.ExitNotFound: "the consumer does not exist"},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			all := flags.Bool("all", false, "end the pause of a restored or copied store; omit NAME and CONSUMER")
			run := storeCommand(func(ctx context.Context, call *cli.Call, c *client.Client, out output.Format) error {
				if *all {
					return resumeStore(ctx, call, c, out)
				}
				return resumeWorkers(ctx, call, c, out)
			})(flags)
			return func(ctx context.Context, call *cli.Call) error {
				switch {
				case *all && len(call.Args) > 0:
					return cli.Misuse("expected --all, or NAME and CONSUMER, found both")
				case !*all && len(call.Args) != 2:
					return cli.Misuse("expected the arguments NAME CONSUMER, or --all")
				}
				return run(ctx, call)
			}
		},
	}
}

func resumeStore(ctx context.Context, call *cli.Call, c *client.Client, out output.Format) error {
	wasPaused, err := stream.ResumeAll(ctx, c)
	if err != nil {
		return err
	}
	if !wasPaused {
		return printPaused(call.Out, out, false, fmt.Sprintf("the store %s was not paused", c.Group()))
	}
	return printPaused(call.Out, out, false, "resumed")
}

func resumeWorkers(ctx context.Context, call *cli.Call, c *client.Client, out output.Format) error {
	storePaused, _, err := consumerkeys.StorePaused(ctx, c)
	if err != nil {
		return err
	}
	if err := stream.Resume(ctx, c, call.Args[0], call.Args[1]); err != nil {
		return err
	}
	if storePaused {
		return printPaused(call.Out, out, true, "resumed, but "+describeStorePause(call, c))
	}
	return printPaused(call.Out, out, false, "resumed")
}

func printPaused(w io.Writer, out output.Format, paused bool, line string) error {
	if out == output.JSON {
		return output.WriteJSON(w, map[string]any{"paused": paused})
	}
	_, err := fmt.Fprintln(w, line)
	return err
}

// printStorePause ends a listing with a line that says so if the store is paused.
func printStorePause(ctx context.Context, call *cli.Call, c *client.Client) error {
	paused, _, err := consumerkeys.StorePaused(ctx, c)
	if paused {
		_, err = fmt.Fprintln(call.Out, describeStorePause(call, c))
	}
	return err
}

func describeStorePause(call *cli.Call, c *client.Client) string {
	return "the store was restored or copied, and is paused until: " +
		connect.Line(call, "stream resume", "--all", "--group", c.Group())
}
