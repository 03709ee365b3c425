package data

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/internal/base/text"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

// consumerJSON is a stream.ConsumerInfo as it is printed.
type consumerJSON struct {
	Stream       string    `json:"stream"`
	Name         string    `json:"name"`
	Offset       uint64    `json:"offset"`
	Lag          uint64    `json:"lag"`
	Skipped      uint64    `json:"skipped"`
	Instances    int       `json:"instances"`
	Active       string    `json:"active,omitempty"`
	Error        string    `json:"error,omitempty"`
	Failures     int       `json:"failures,omitempty"`
	FailingSince time.Time `json:"failing_since,omitzero"`
	Workers      bool      `json:"workers"`
	Retrying     uint64    `json:"retrying"`
	Delayed      uint64    `json:"delayed"`
	Dead         uint64    `json:"dead"`
	Paused       bool      `json:"paused"`
	OldKeys      bool      `json:"old_keys,omitempty"`
}

func streamConsumersVerb() cli.Verb {
	return cli.Verb{
		Name: "stream consumers", Args: "[NAME]", Max: 1,
		Short: "list consumers and their lag",
		Long: `Prints the consumers of the stream NAME. Without NAME, it prints the consumers of all streams. The
column OFFSET is the saved offset of the next message that the consumer expects, and LAG is how many
messages the consumer is behind. ERROR shows any known error that blocks the consumer. If there are
workers, RETRYING, DELAYED and DEAD count the messages that they have set aside. The column
PAUSED appears if any consumer is paused, and a last line says so if the whole store is. INSTANCES
omits workers that sleep until their next job (see stream.WorkOptions.SleepAfter in the Go API), so
0 is normal while no job is ready to run.

Consumers of one stream that get the same idempotency keys are reported on standard error, with the
"stream rekey" command that changes that.` + connect.WorkHelp,
		Examples: [][2]string{
			{"@ stream consumers orders", "print the consumers of a stream"},
			{"@ stream consumers -o json", "print all consumers as JSON"},
		},
		Define: workCommand(func(
			ctx context.Context, call *cli.Call, c *client.Client, w *connect.Work, out output.Format,
		) error {
			all := []consumerJSON{}
			for x, err := range stream.Consumers(ctx, &reportingDB{DB: c, work: w}, optionalArgument(call)) {
				if err != nil {
					return err
				}
				all = append(all, consumerJSON{x.Stream, x.Name, x.Offset, x.Lag, x.Skipped, x.Instances, x.Active,
					x.Error, x.Failures, x.FailingSince.UTC(), x.Workers, x.Retrying, x.Delayed, x.Dead, x.Paused,
					x.OldKeys})
				w.Progress("read %d consumers", len(all))
			}
			defer warnOfSharedKeys(call, all)
			if out == output.JSON {
				return output.WriteJSON(call.Out, map[string]any{"consumers": all})
			}
			if err := printConsumers(call.Out, all); err != nil {
				return err
			}
			return printStorePause(ctx, call, c)
		}),
	}
}

func printConsumers(w io.Writer, all []consumerJSON) error {
	cell := func(s string) string {
		if s == "" {
			return "-"
		}
		return text.OnLine([]byte(s))
	}
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	workers := slices.ContainsFunc(all, func(c consumerJSON) bool { return c.Workers })
	paused := slices.ContainsFunc(all, func(c consumerJSON) bool { return c.Paused })
	fmt.Fprint(t, "STREAM\tCONSUMER\tOFFSET\tLAG\tSKIPPED\tINSTANCES\tACTIVE\t")
	if workers {
		fmt.Fprint(t, "RETRYING\tDELAYED\tDEAD\t")
	}
	if paused {
		fmt.Fprint(t, "PAUSED\t")
	}
	fmt.Fprintln(t, "ERROR")
	for _, c := range all {
		fmt.Fprintf(t, "%s\t%s\t%d\t%d\t%d\t%d\t%s\t",
			cell(c.Stream), cell(c.Name), c.Offset, c.Lag, c.Skipped, c.Instances, cell(c.Active))
		if workers {
			fmt.Fprintf(t, "%d\t%d\t%d\t", c.Retrying, c.Delayed, c.Dead)
		}
		switch {
		case c.Paused:
			fmt.Fprint(t, "yes\t")
		case paused:
			fmt.Fprint(t, "no\t")
		}
		fmt.Fprintln(t, cell(c.Error))
	}
	return t.Flush()
}

func streamSeekVerb() cli.Verb {
	return cli.Verb{
		Name: "stream seek", Args: "NAME CONSUMER OFFSET", Min: 3, Max: 3,
		Short: "set the offset of a consumer",
		Long: `Makes CONSUMER of the stream NAME continue with the message at OFFSET, and clears any error that
"stream consumers" shows for the consumer. Moving the consumer back repeats messages, and moving it
forward skips messages. OFFSET can range from the stream's first retained offset to the offset that
the next appended message will get. You need not stop the consumer. A consumer that does not exist
is created.`,
		Examples: [][2]string{{"@ stream seek orders billing 42", "skip a message at offset 41 that keeps failing"}},
		Exits:    map[int]string{cli.ExitNotFound: "OFFSET is before the stream's first retained offset"},
		Define: storeCommand(func(ctx context.Context, call *cli.Call, c *client.Client, out output.Format) error {
			offset, err := parseOffset(call.Args[2])
			if err != nil {
				return err
			}
			err = stream.MoveConsumer(ctx, c, call.Args[0], call.Args[1], offset)
			if errors.Is(err, stream.ErrNoConsumer) {
				fmt.Fprintf(call.Err, "%v; creating it\n", err)
				err = stream.ResetConsumer(ctx, c, call.Args[0], call.Args[1], offset)
			}
			switch {
			case err != nil:
				return err
			case out == output.JSON:
				return output.WriteJSON(call.Out, map[string]any{"offset": offset})
			}
			_, err = fmt.Fprintf(call.Out, "offset %d\n", offset)
			return err
		}),
	}
}

func streamForgetVerb() cli.Verb {
	return cli.Verb{
		Name: "stream forget", Args: "NAME CONSUMER", Min: 2, Max: 2,
		Short: "delete a consumer",
		Long: `Deletes CONSUMER of the stream NAME, including its saved offset. First stop every process that runs
the consumer. The command fails while the consumer has running instances, which "stream consumers"
counts in the column INSTANCES. A process that was killed or cannot reach the cluster counts as
running until its lease expires (see stream.Options.TTL in the Go API). If the consumer runs again,
it behaves like a new consumer. Sleeping workers don't count as running, and end with an error.` + connect.WorkHelp,
		Examples: [][2]string{{"@ stream forget orders billing", "delete a consumer"}},
		Exits:    map[int]string{cli.ExitNotFound: "the consumer does not exist"},
		Define: workCommand(func(
			ctx context.Context, call *cli.Call, c *client.Client, w *connect.Work, out output.Format,
		) error {
			err := stream.DeleteConsumer(ctx, &reportingDB{DB: c, work: w}, call.Args[0], call.Args[1])
			switch {
			case err != nil:
				return err
			case out == output.JSON:
				return output.WriteJSON(call.Out, map[string]any{"deleted": 1})
			}
			_, err = fmt.Fprintln(call.Out, "deleted 1")
			return err
		}),
	}
}
