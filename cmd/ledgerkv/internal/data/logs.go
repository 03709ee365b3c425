package data

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math"
	"strconv"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/internal/base/text"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// RecordJSON is an entry of a log as it is printed.
type RecordJSON struct {
	Index      uint64  `json:"index"`
	Term       uint64  `json:"term"`
	Kind       string  `json:"kind"`
	Position   uint64  `json:"position"`
	Time       string  `json:"time"`
	Body       *string `json:"body,omitempty"`
	BodyBase64 *string `json:"body_base64,omitempty"`
}

func newRecordJSON(r model.Record) RecordJSON {
	out := RecordJSON{
		Index: uint64(r.Index), Term: r.Term, Kind: output.KindName(uint8(r.Kind)), Position: r.Position,
		Time: r.Time.UTC().Format(time.RFC3339Nano),
	}
	out.Body, out.BodyBase64 = text.OrBase64(r.Body)
	return out
}

// parseIndex reads an index of 1 or more.
func parseIndex(text string) (model.Index, error) {
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil || n == 0 {
		return 0, cli.Misuse("expected an index of 1 or more, found %q", text)
	}
	return model.Index(n), nil
}

func logGetVerb() cli.Verb {
	return cli.Verb{
		Name: "log get", Args: "INDEX", Min: 1, Max: 1,
		Short: "print a log entry",
		Long: `Prints the body of the entry at INDEX. A file or pipe gets the exact bytes; on a terminal, unsafe
characters are escaped. With -o json the command also prints the index, term, kind, position and
time. Not every entry holds data; for example, each leader starts its term with an empty entry.`,
		Examples: [][2]string{
			{"@ log get 7", "print an entry"},
			{"@ log get 7 -o json", "include the entry's position and time"},
		},
		Exits: map[int]string{cli.ExitNotFound: "no entry is committed at INDEX yet, or the entry was trimmed"},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var conn connect.Flags
			var out output.Format
			conn.Define(flags, "log")
			out.Define(flags)
			return func(ctx context.Context, call *cli.Call) error {
				index, err := parseIndex(call.Args[0])
				if err != nil {
					return err
				}
				return conn.With(ctx, func(ctx context.Context, c *client.Client) error {
					r, err := c.Log(conn.Group).Get(ctx, index)
					if err != nil {
						return fmt.Errorf("index %d: %w", index, err)
					}
					if out == output.JSON {
						return output.WriteJSON(call.Out, newRecordJSON(r))
					}
					return output.Raw(call.Out, r.Body)
				})
			}
		},
	}
}

// tail holds the flags of "log tail".
type tail struct {
	conn     connect.Flags
	out      output.Format
	from     uint64
	count    uint64
	follow   bool
	allKinds bool
}

// tailBefore is how many of the last entries tail prints by default.
const tailBefore = 10

func logTailVerb() cli.Verb {
	return cli.Verb{
		Name:  "log tail",
		Short: "print and follow a log",
		Long: `Prints the entries of a log and waits for new ones until interrupted. It starts at --from, or by
default with the last ten entries. Internal entries, such as membership changes, count toward those
ten entries but are printed only with --all. A data entry is printed as its index, a tab and its
body. The body is quoted as a Go string if it is empty, is unprintable or starts with a double
quote. With -o json each line is a JSON object. While following the log, the command switches to
another node if its current node fails. --timeout does not limit the wait for new entries.

With --follow=false, the command exits at the end of the log, which includes every entry committed
before the command started. This mode requires a leader, and --timeout applies to the wait for each
entry.`,
		Examples: [][2]string{
			{"@ log tail", "print the last entries and wait for more"},
			{"@ log tail --from 1 --follow=false", "print a log that was never trimmed, and exit"},
			{"@ log tail --from 1 --count 100", "print the first 100 data entries of a log that was never trimmed"},
		},
		Exits: map[int]string{cli.ExitNotFound: "the next entry to read has been trimmed"},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var t tail
			t.conn.Define(flags, "log")
			t.out.Define(flags)
			flags.Uint64Var(&t.from, "from", 0, "start at this `index`")
			flags.Uint64Var(&t.count, "count", 0, "stop after printing this `number` of entries (default no limit)")
			flags.BoolVar(&t.follow, "follow", true, "wait for new entries; --follow=false stops at the current end")
			flags.BoolVar(&t.allKinds, "all", false, "also print internal entries")
			return t.run
		},
	}
}

func (t *tail) run(ctx context.Context, call *cli.Call) error {
	if !t.follow {
		defer output.StartActivity(&call.Out, &call.Err, "reading").Stop()
	}
	c, limited, cancel, err := t.conn.Open(ctx)
	if err != nil {
		return err
	}
	defer cancel()
	defer c.Close()
	first, last, err := t.bounds(limited, c)
	if err == nil {
		err = t.print(ctx, call, c, first, last)
	}
	if t.follow && cli.Interrupted(ctx) {
		return nil
	}
	return t.conn.Explain(err)
}

// bounds returns the first index to print, and the last index of the log.
func (t *tail) bounds(ctx context.Context, c *client.Client) (first, last model.Index, err error) {
	if t.follow && t.from > 0 {
		_, err := c.Members(ctx, t.conn.Group) // a Follower would retry a wrong endpoint forever
		return model.Index(t.from), 0, err
	}
	if !t.follow {
		// Connect to all nodes meanwhile, so that Get and logEnds share one wait for those that are silent.
		var connecting sync.WaitGroup
		defer connecting.Wait()
		connecting.Go(func() { _, _ = c.Status(ctx) })
		// Only a leader that has confirmed its leadership returns ErrNoEntry. After that, its
		// status shows the end of the log, or an index close to it.
		if _, err := c.Log(t.conn.Group).Get(ctx, math.MaxUint64); !errors.Is(err, client.ErrNoEntry) {
			return 0, 0, fmt.Errorf("the end of the log is not known: %w", err)
		}
	}
	first, last, err = logEnds(ctx, c, t.conn.Group)
	if err == nil && !t.follow {
		last, err = lastCommitted(ctx, c.Log(t.conn.Group), last)
	}
	if t.from > 0 {
		return model.Index(t.from), last, err
	}
	first = max(first, 1)
	if last > tailBefore {
		first = max(first, last-tailBefore+1)
	}
	return first, last, err
}

// lastCommitted returns the index of a log's last committed entry, given an index that is known to
// exist. Everything acknowledged before the call is at or below the result. It uses an exponential
// and then a binary search, so it terminates even while other clients append.
func lastCommitted(ctx context.Context, log *client.Log, there model.Index) (model.Index, error) {
	beyond := model.Index(math.MaxUint64)
	for step := model.Index(1); there+1 < beyond; step *= 2 {
		next := there + min(step, (beyond-there)/2)
		switch _, err := log.Get(ctx, next); {
		case errors.Is(err, client.ErrNoEntry):
			beyond = next
		case err == nil:
			there = next
		default:
			return 0, fmt.Errorf("the end of the log is not known: %w", err)
		}
	}
	return there, nil
}

// logEnds returns a log's first index and its last committed one, as far as any node knows.
func logEnds(ctx context.Context, c *client.Client, group string) (first, commit model.Index, err error) {
	nodes, err := c.Status(ctx)
	if err != nil {
		return 0, 0, err
	}
	found := false
	for _, n := range nodes {
		for _, g := range n.Groups {
			if g.Name == group {
				found, first, commit = true, max(first, g.First), max(commit, g.Commit)
			}
		}
	}
	if !found {
		return 0, 0, fmt.Errorf("%w: %.256q%s", client.ErrNoGroup, group, connect.Unreached(nodes))
	}
	return first, commit, nil
}

// print prints the entries from first on. Without --follow it stops at last.
func (t *tail) print(ctx context.Context, call *cli.Call, c *client.Client, first, last model.Index) error {
	if !t.follow && first > last {
		return nil
	}
	f := c.Log(t.conn.Group).Follow(client.FollowOptions{From: first, AllKinds: true})
	defer f.Close()
	for printed := uint64(0); ; {
		r, err := t.next(ctx, f)
		if err != nil {
			return err
		}
		if t.allKinds || r.Kind == model.KindData {
			if err := t.line(call.Out, r); err != nil {
				return err
			}
			printed++
		}
		if (t.count > 0 && printed == t.count) || (!t.follow && r.Index >= last) {
			return nil
		}
	}
}

// next waits for the next entry. Without --follow the entry exists, so it must arrive within --timeout.
func (t *tail) next(ctx context.Context, f *client.Follower) (model.Record, error) {
	if !t.follow {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, t.conn.Timeout)
		defer cancel()
	}
	return f.Next(ctx)
}

func (t *tail) line(w io.Writer, r model.Record) error {
	if t.out == output.JSON {
		return output.WriteJSONLine(w, newRecordJSON(r))
	}
	text := text.OnLine(r.Body)
	if r.Kind != model.KindData {
		text = "(" + output.KindName(uint8(r.Kind)) + ")"
	}
	_, err := fmt.Fprintf(w, "%d\t%s\n", r.Index, text)
	return err
}
