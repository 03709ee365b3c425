package data

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/internal/base/text"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

// DeadLetterJSON is a stream.DeadJob as it is printed.
type DeadLetterJSON struct {
	ID       uint64      `json:"id"`
	Attempts int         `json:"attempts"`
	Time     time.Time   `json:"time"`
	Error    string      `json:"error"`
	Message  MessageJSON `json:"message"`
}

func streamDeadVerb() cli.Verb {
	return cli.Verb{
		Name: "stream dead", Args: "NAME CONSUMER", Min: 2, Max: 2,
		Short: "list the dead letters of workers",
		Long: `Prints the messages of the stream NAME on which the workers of CONSUMER have given up, one per line:
ID, offset, attempts, the time and error of the last attempt, and body. --timeout applies to each
request.

` + jobLinesHelp,
		Examples: [][2]string{{"@ stream dead emails sender", "print the dead letters"}},
		Exits:    map[int]string{cli.ExitNotFound: "the consumer does not exist"},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var values valueFormat
			values.define(flags)
			return longStoreCommand(func(
				ctx context.Context, call *cli.Call, c *client.Client, out output.Format,
			) error {
				lines := newJobLines(call, values, "ID\tOFFSET\tATTEMPTS\tTIME\tERROR")
				for dead, err := range stream.DeadLetters(ctx, c, call.Args[0], call.Args[1]) {
					if err == nil {
						err = printDeadLetter(lines, &dead, out)
					}
					if err != nil {
						return err
					}
				}
				return lines.flush()
			})(flags)
		},
	}
}

func printDeadLetter(l *jobLines, d *stream.DeadJob, out output.Format) error {
	if out == output.JSON {
		return output.WriteJSONLine(l.out,
			DeadLetterJSON{d.ID, d.Attempts, d.Time.UTC(), d.Error, newMessageJSON(&d.Message, l.values)})
	}
	fields := fmt.Sprintf("%d\t%d\t%d\t%s\t%s", d.ID, d.Message.Offset, d.Attempts,
		d.Time.UTC().Format(time.RFC3339), text.OnLine([]byte(d.Error)))
	return l.print(fields, &d.Message)
}

func streamResendVerb() cli.Verb {
	return deadLetterVerb(stream.Resend, stream.ResendAll, "resent", cli.Verb{
		Name: "stream resend", Short: "send dead letters to their workers again",
		Long: `Hands dead letters to the workers of CONSUMER again, starting with attempt 1. Other consumers of the
stream NAME don't see them again. "stream dead" prints the IDs. With --all, the command resends those
that exist when it starts, and shows its progress. --timeout applies to each request.`,
		Examples: [][2]string{{"@ stream resend emails sender --all", "retry all dead letters"}},
	})
}

func streamDiscardVerb() cli.Verb {
	return deadLetterVerb(stream.Discard, discardAll, "discarded", cli.Verb{
		Name: "stream discard", Short: "delete dead letters",
		Long:     `Deletes dead letters of CONSUMER of the stream NAME. "stream dead" prints the IDs.`,
		Examples: [][2]string{{"@ stream discard emails sender 7 9", "delete two dead letters"}},
	})
}

// discardAll is stream.ResendAll for stream.Discard. Its count includes those that another caller removes meanwhile.
func discardAll(ctx context.Context, db model.DB, name, consumer string, progress func(int)) (discarded int, _ error) {
	const batch = 256
	var ids []uint64 // They are listed first, so that jobs that die meanwhile are not deleted unseen.
	for dead, err := range stream.DeadLetters(ctx, db, name, consumer) {
		if err != nil {
			return 0, err
		}
		ids = append(ids, dead.ID)
		progress(0)
	}
	for chunk := range slices.Chunk(ids, batch) {
		err := stream.Discard(ctx, db, name, consumer, chunk...)
		if err != nil && !errors.Is(err, model.ErrNotFound) {
			return discarded, err
		}
		discarded += len(chunk)
		progress(discarded)
	}
	return discarded, nil
}

// deadLetterVerb completes a command that changes dead letters, and prints their number after the word done.
func deadLetterVerb(
	change func(context.Context, model.DB, string, string, ...uint64) error,
	changeAll func(context.Context, model.DB, string, string, func(int)) (int, error),
	done string, v cli.Verb,
) cli.Verb {
	v.Args = "NAME CONSUMER [ID...]"
	v.Min = 2
	v.Max = -1
	v.Exits = map[int]string{cli.ExitNotFound: "the consumer does not exist, or an ID doesn't; the others were " + done}
	v.Define = func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
		all := flags.Bool("all", false, "select all dead letters of the consumer")
		return longStoreCommand(func(ctx context.Context, call *cli.Call, c *client.Client, out output.Format) error {
			ids, err := parseDeadLetterIDs(call.Args[2:])
			switch {
			case err != nil:
				return err
			case *all == (len(ids) > 0):
				return cli.Misuse("expected either IDs or --all")
			case !*all:
				if err := change(ctx, c, call.Args[0], call.Args[1], ids...); err != nil {
					return err
				}
				return printCount(call.Out, out, done, len(ids))
			}
			progress := output.NewProgressLine(call.Err, done)
			n, err := changeAll(ctx, c, call.Args[0], call.Args[1], func(n int) {
				progress.Show(fmt.Sprintf("%s %d so far", done, n))
			})
			progress.Clear()
			if err == nil {
				return printCount(call.Out, out, done, n)
			}
			if n > 0 {
				fmt.Fprintf(call.Err, "%s at least %d; run the command again for the others\n", done, n)
			}
			return err
		})(flags)
	}
	return v
}

func parseDeadLetterIDs(args []string) (ids []uint64, _ error) {
	for _, arg := range args {
		id, err := strconv.ParseUint(arg, 10, 64)
		if err != nil {
			return nil, cli.Misuse("expected the ID of a dead letter, found %q", arg)
		}
		ids = append(ids, id)
	}
	slices.Sort(ids)
	return slices.Compact(ids), nil
}
