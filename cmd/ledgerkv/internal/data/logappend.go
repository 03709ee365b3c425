package data

import (
	"context"
	"flag"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/input"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// ackFlag is the value of the flag --ack.
type ackFlag model.Ack

// String returns the level's name.
func (a *ackFlag) String() string { return model.Ack(*a).String() }

// Set parses a level's name.
func (a *ackFlag) Set(s string) error {
	for _, level := range []model.Ack{model.AckLeader, model.AckQuorum, model.AckAll} {
		if s == level.String() {
			*a = ackFlag(level)
			return nil
		}
	}
	return fmt.Errorf("expected leader, quorum or all")
}

// AppendedJSON is the location of an appended entry as it is printed.
type AppendedJSON struct {
	Index    uint64 `json:"index"`
	Term     uint64 `json:"term"`
	Position uint64 `json:"position"`
	Length   uint32 `json:"length"`
	Ack      string `json:"ack"`
}

func logAppendVerb() cli.Verb {
	return cli.Verb{
		Name: "log append", Args: "DATA...", Min: 1, Max: -1,
		Short: "append entries to a log",
		Long: `Appends each DATA to a log as one entry, and prints each entry's index, Raft term, byte position in
the log, and length including header and padding.

By default, the command returns when a majority of the voters has the entries on disk. With --ack
leader, the leader's flush is enough, so the entries can be lost if the leader changes before they
are committed. With --ack all, the command waits for a majority, and then up to about an election
timeout for the other voters. If a voter does not confirm in that time, the command still succeeds,
but prints "ack quorum" to show that only a majority confirmed.`,
		Examples: [][2]string{
			{"@ log append 'hello'", "append an entry"},
			{"@ log append - < message.bin", "read the entry from standard input"},
			{"@ log append --ack all one two", "append two consecutive entries and wait for all voters"},
		},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var conn connect.Flags
			var out output.Format
			var ack ackFlag
			conn.Define(flags, "log")
			out.Define(flags)
			flags.Var(&ack, "ack", "acknowledgement `level`: leader, quorum or all")
			return func(ctx context.Context, call *cli.Call) error {
				bodies, err := input.Arguments(ctx, call, call.Args, input.EntryLimit)
				if err != nil {
					return err
				}
				return conn.With(ctx, func(ctx context.Context, c *client.Client) error {
					all, err := appendAll(ctx, c.Log(conn.Group), bodies, client.AppendOptions{Ack: model.Ack(ack)})
					if err != nil {
						return err
					}
					input.WarnHiddenCharacters(call, slices.Repeat([]string{"DATA"}, len(call.Args))...)
					return printAppended(call, out, all)
				})
			}
		},
	}
}

func appendAll(
	ctx context.Context, log *client.Log, bodies [][]byte, opts client.AppendOptions,
) ([]model.Appended, error) {
	if len(bodies) > 1 {
		return log.AppendBatch(ctx, bodies, opts)
	}
	at, err := log.AppendWith(ctx, bodies[0], opts)
	return []model.Appended{at}, err
}

// printAppended prints the locations of entries. In JSON, several entries get one line each. The
// text format includes the acknowledgement level if one was requested.
func printAppended(call *cli.Call, out output.Format, all []model.Appended) error {
	write := output.WriteJSON
	if len(all) > 1 {
		write = output.WriteJSONLine
	}
	for _, at := range all {
		var err error
		switch {
		case out == output.JSON:
			err = write(call.Out, AppendedJSON{uint64(at.Index), at.Term, at.Position, at.Length, at.Ack.String()})
		case call.AnyGiven("ack"):
			_, err = fmt.Fprintf(call.Out, "index %d, term %d, position %d, length %d, ack %s\n",
				at.Index, at.Term, at.Position, at.Length, at.Ack)
		default:
			_, err = fmt.Fprintf(call.Out, "index %d, term %d, position %d, length %d\n",
				at.Index, at.Term, at.Position, at.Length)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
