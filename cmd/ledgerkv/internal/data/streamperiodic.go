package data

import (
	"context"
	"fmt"
	"io"
	"text/tabwriter"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/internal/api/streams/consumerkeys"
)

// periodicJSON is a periodic job as it is printed.
type periodicJSON struct {
	Stream   string    `json:"stream"`
	Name     string    `json:"name"`
	LastTick time.Time `json:"last_tick,omitzero"`
	NextTick time.Time `json:"next_tick,omitzero"`
	Error    string    `json:"error,omitempty"`
}

func streamPeriodicVerb() cli.Verb {
	return cli.Verb{
		Name: "stream periodic", Args: "[NAME]", Max: 1,
		Short: "list periodic jobs and their ticks",
		Long: `Prints the periodic jobs of the stream NAME, or of all streams. LAST is the last tick that was
appended, and NEXT is the tick that the job waits for, both in UTC. If NEXT stays in the past, no
replica is appending the job.` + connect.WorkHelp,
		Examples: [][2]string{{"@ stream periodic", "print all periodic jobs"}},
		Define: workCommand(func(
			ctx context.Context, call *cli.Call, c *client.Client, w *connect.Work, out output.Format,
		) error {
			jobs, err := consumerkeys.PeriodicJobs(ctx, &reportingDB{DB: c, work: w}, optionalArgument(call))
			if err != nil {
				return err
			}
			all := make([]periodicJSON, len(jobs))
			for i, j := range jobs {
				all[i] = periodicJSON{Stream: j.Stream, Name: j.Name, LastTick: j.Last.UTC(), NextTick: j.Next.UTC()}
				if j.Err != nil {
					all[i].Error = j.Err.Error()
				}
			}
			if out == output.JSON {
				return output.WriteJSON(call.Out, map[string]any{"periodic": all})
			}
			if err := printPeriodic(call.Out, all); err != nil {
				return err
			}
			return printStorePause(ctx, call, c)
		}),
	}
}

func printPeriodic(w io.Writer, all []periodicJSON) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "STREAM\tJOB\tLAST\tNEXT\tERROR")
	for _, j := range all {
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\n", output.OrDash(j.Stream), output.OrDash(j.Name),
			timeOrDash(j.LastTick), timeOrDash(j.NextTick), output.OrDash(j.Error))
	}
	return t.Flush()
}
