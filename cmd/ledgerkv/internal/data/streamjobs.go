package data

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

// JobJSON is a stream.JobInfo as it is printed.
type JobJSON struct {
	State    stream.JobState `json:"state"`
	Attempts int             `json:"attempts"`
	Due      time.Time       `json:"due,omitzero"`
	Instance string          `json:"instance,omitempty"`
	Error    string          `json:"error,omitempty"`
	Message  MessageJSON     `json:"message"`
}

// jobListing is the command "stream jobs".
type jobListing struct {
	states string
	limit  uint64
	values valueFormat
}

func streamJobsVerb() cli.Verb {
	return cli.Verb{
		Name: "stream jobs", Args: "NAME CONSUMER", Min: 2, Max: 2,
		Short: "list the unfinished jobs of workers",
		Long: `Prints the messages of the stream NAME that the workers of CONSUMER have yet to finish, one per line:
offset, state, failed attempts, due time, instance, last error, and body. Running jobs come first.
A retrying job has failed, and a delayed job was appended with a delay or snoozed. A waiting job
needs a free handler, or follows a job with the same key. "stream dead" lists the dead letters.

` + jobLinesHelp + `

--timeout applies to each request, not to the whole listing.`,
		Examples: [][2]string{
			{"@ stream jobs emails sender --limit 20", "print the first 20 jobs"},
			{"@ stream jobs emails sender --state retrying -o json", "print the failing jobs as JSON"},
		},
		Exits: map[int]string{cli.ExitNotFound: "the consumer does not exist"},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var l jobListing
			l.values.define(flags)
			flags.StringVar(&l.states, "state", "",
				"print only jobs in these `states`, separated by commas: running, retrying, delayed, waiting")
			flags.Uint64Var(&l.limit, "limit", 0, "print at most this `number` of jobs; 0, the default, means no limit")
			return longStoreCommand(l.run)(flags)
		},
	}
}

func parseJobStates(list string) (states []stream.JobState, _ error) {
	if list == "" {
		return nil, nil
	}
	for name := range strings.SplitSeq(list, ",") {
		switch state := stream.JobState(name); state {
		case stream.JobRunning, stream.JobRetrying, stream.JobDelayed, stream.JobWaiting:
			states = append(states, state)
		default:
			return nil, cli.Misuse(`--state: expected running, retrying, delayed or waiting, found %q; `+
				`"stream dead" lists the dead letters`, name)
		}
	}
	return states, nil
}

func (l *jobListing) run(ctx context.Context, call *cli.Call, c *client.Client, out output.Format) error {
	states, err := parseJobStates(l.states)
	if err != nil {
		return err
	}
	lines := newJobLines(call, l.values, "OFFSET\tSTATE\tATTEMPTS\tDUE\tINSTANCE\tERROR")
	var printed uint64
	for job, err := range stream.Jobs(ctx, c, call.Args[0], call.Args[1], states...) {
		if err != nil {
			return err
		}
		if l.limit > 0 && printed == l.limit {
			err := lines.flush()
			fmt.Fprintln(call.Err, "there are more jobs; raise --limit to see them")
			return err
		}
		if err := printJob(lines, &job, out); err != nil {
			return err
		}
		printed++
	}
	return lines.flush()
}

func printJob(l *jobLines, j *stream.JobInfo, out output.Format) error {
	if out == output.JSON {
		return output.WriteJSONLine(l.out,
			JobJSON{j.State, j.Attempts, j.Due.UTC(), j.Instance, j.Error, newMessageJSON(&j.Message, l.values)})
	}
	fields := fmt.Sprintf("%d\t%s\t%d\t%s\t%s\t%s", j.Message.Offset, j.State, j.Attempts, timeOrDash(j.Due),
		output.OrDash(j.Instance), output.OrDash(j.Error))
	return l.print(fields, &j.Message)
}

func streamRetryVerb() cli.Verb {
	return jobVerb(stream.RetryNow, "retried", cli.Verb{
		Name: "stream retry", Short: "run retrying or delayed jobs now",
		Long: `Ends the backoff, delay or snooze of jobs of CONSUMER of the stream NAME. The jobs keep their
attempts, and still wait for earlier jobs with the same key. A running or waiting job stays as it
is. "stream jobs" prints the offsets. For dead letters, use "stream resend".`,
		Examples: [][2]string{{"@ stream retry emails sender 41 42", "run two jobs without further delay"}},
	})
}

func streamCancelVerb() cli.Verb {
	return jobVerb(stream.Cancel, "canceled", cli.Verb{
		Name: "stream cancel", Short: "remove unfinished jobs",
		Long: `Removes jobs of CONSUMER of the stream NAME, without making dead letters of them. This cannot be
undone. A running handler is canceled, but may still succeed. The next job with the same key then
runs. Other consumers are not affected. "stream jobs" prints the offsets.`,
		Examples: [][2]string{{"@ stream cancel emails sender 41", "remove a job that keeps failing"}},
	})
}

// jobVerb completes a command that changes jobs, and prints their number after the word done.
func jobVerb(
	change func(context.Context, model.DB, string, string, ...uint64) error, done string, v cli.Verb,
) cli.Verb {
	v.Args = "NAME CONSUMER OFFSET..."
	v.Min = 3
	v.Max = -1
	v.Exits = map[int]string{
		cli.ExitNotFound: "the consumer does not exist, or an OFFSET has no unfinished job; the others were " + done,
	}
	v.Define = storeCommand(func(ctx context.Context, call *cli.Call, c *client.Client, out output.Format) error {
		var offsets []uint64
		for _, arg := range call.Args[2:] {
			offset, err := parseOffset(arg)
			if err != nil {
				return err
			}
			offsets = append(offsets, offset)
		}
		slices.Sort(offsets)
		offsets = slices.Compact(offsets)
		if err := change(ctx, c, call.Args[0], call.Args[1], offsets...); err != nil {
			return err
		}
		return printCount(call.Out, out, done, len(offsets))
	})
	return v
}
