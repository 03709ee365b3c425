package data

import (
	"context"
	"flag"
	"fmt"
	"io"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/units"
	"github.com/ledgerkv/ledgerkv/internal/base/text"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// retentionJSON is a client.Retention as it is printed. 0 means no limit.
type retentionJSON struct {
	KeepSeconds    float64 `json:"keep_for_seconds"`
	KeepBytes      uint64  `json:"keep_bytes"`
	RemoveConsumed bool    `json:"remove_consumed,omitempty"`
}

func newRetentionJSON(r model.Retention) retentionJSON {
	return retentionJSON{r.KeepFor.Seconds(), r.KeepBytes, r.RemoveConsumed}
}

// describeRetention returns a retention as text.
func describeRetention(r model.Retention) string {
	var limits []string
	if r.KeepFor > 0 {
		limits = append(limits, r.KeepFor.String())
	}
	if r.KeepBytes > 0 {
		limits = append(limits, units.DescribeSize(r.KeepBytes))
	}
	if r.RemoveConsumed {
		limits = append(limits, "until consumed")
	}
	if len(limits) == 0 {
		return "unlimited"
	}
	return strings.Join(limits, " or ")
}

// StreamJSON is a model.StreamInfo as it is printed.
type StreamJSON struct {
	Name       string        `json:"name"`
	Generation uint64        `json:"generation"`
	First      uint64        `json:"first"`
	Next       uint64        `json:"next"`
	Messages   uint64        `json:"messages"`
	Bytes      uint64        `json:"bytes"`
	Retention  retentionJSON `json:"retention"`
}

func newStreamJSON(s model.StreamInfo) StreamJSON {
	return StreamJSON{s.Name, s.Generation, s.First, s.Next, s.Next - s.First, s.Bytes, newRetentionJSON(s.Retention)}
}

func printStreams(w io.Writer, streams ...model.StreamInfo) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "STREAM\tFIRST\tNEXT\tMESSAGES\tSIZE\tRETENTION")
	for _, s := range streams {
		fmt.Fprintf(t, "%s\t%d\t%d\t%d\t%s\t%s\n", text.OnLine([]byte(s.Name)), s.First, s.Next, s.Next-s.First,
			units.DescribeSize(s.Bytes), describeRetention(s.Retention))
	}
	return t.Flush()
}

// storeCommand defines a command on a store that has no flags but -o and those of the connection.
func storeCommand(
	run func(context.Context, *cli.Call, *client.Client, output.Format) error,
) func(*flag.FlagSet) func(context.Context, *cli.Call) error {
	return func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
		var conn connect.Flags
		var out output.Format
		conn.Define(flags, "kv")
		out.Define(flags)
		return func(ctx context.Context, call *cli.Call) error {
			return conn.With(ctx, func(ctx context.Context, c *client.Client) error { return run(ctx, call, c, out) })
		}
	}
}

// workCommand is storeCommand for work that grows with the data, and that --timeout limits as a whole.
func workCommand(
	run func(context.Context, *cli.Call, *client.Client, *connect.Work, output.Format) error,
) func(*flag.FlagSet) func(context.Context, *cli.Call) error {
	return func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
		var conn connect.Flags
		var out output.Format
		conn.Define(flags, "kv")
		out.Define(flags)
		return func(ctx context.Context, call *cli.Call) error {
			return conn.WithWork(ctx, call, func(ctx context.Context, c *client.Client, w *connect.Work) error {
				return run(ctx, call, c, w, out)
			})
		}
	}
}

// longStoreCommand is storeCommand for work that grows with the data. --timeout limits each of its requests.
func longStoreCommand(
	run func(context.Context, *cli.Call, *client.Client, output.Format) error,
) func(*flag.FlagSet) func(context.Context, *cli.Call) error {
	return func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
		var conn connect.Flags
		var out output.Format
		conn.Define(flags, "kv")
		out.Define(flags)
		return func(ctx context.Context, call *cli.Call) error {
			return conn.With(ctx, func(_ context.Context, c *client.Client) error { return run(ctx, call, c, out) })
		}
	}
}

// printCount prints how many things a command has changed, after the word done.
func printCount(w io.Writer, out output.Format, done string, n int) error {
	if out == output.JSON {
		return output.WriteJSON(w, map[string]any{done: n})
	}
	_, err := fmt.Fprintln(w, done, n)
	return err
}

// optionalArgument returns the only argument, or "" if there is none.
func optionalArgument(call *cli.Call) string {
	if len(call.Args) == 0 {
		return ""
	}
	return call.Args[0]
}

func streamListVerb() cli.Verb {
	return cli.Verb{
		Name: "stream list", Args: "[PREFIX]", Max: 1,
		Short: "list streams",
		Long: `Prints the streams whose names begin with PREFIX. Without PREFIX, it prints all streams. A stream
holds the messages from the offset in the column FIRST up to, but not including, the offset in the
column NEXT. You need read access to all keys that begin with PREFIX.` + connect.WorkHelp,
		Examples: [][2]string{
			{"@ stream list", "print all streams"},
			{"@ stream list orders/ -o json", "print the streams whose names begin with orders/, as JSON"},
		},
		Define: workCommand(listStreams),
	}
}

func listStreams(ctx context.Context, call *cli.Call, c *client.Client, w *connect.Work, out output.Format) error {
	var all []model.StreamInfo
	for opts := (model.StreamListOptions{Prefix: optionalArgument(call)}); ; opts.After = all[len(all)-1].Name {
		list, err := c.Streams(ctx, opts)
		if err != nil {
			return err
		}
		all = append(all, list.Streams...)
		w.Progress("read %d streams", len(all))
		if !list.More || len(list.Streams) == 0 {
			break
		}
	}
	if out == output.Text {
		return printStreams(call.Out, all...)
	}
	streams := make([]StreamJSON, len(all))
	for i, s := range all {
		streams[i] = newStreamJSON(s)
	}
	return output.WriteJSON(call.Out, map[string]any{"streams": streams})
}

func streamInfoVerb() cli.Verb {
	return cli.Verb{
		Name: "stream info", Args: "NAME", Min: 1, Max: 1,
		Short: "describe a stream",
		Long: `Prints the offsets, size and retention of the stream NAME. With -o json the command also prints the
stream's generation, a number that changes when the stream is deleted and created again.`,
		Examples: [][2]string{{"@ stream info orders", "describe a stream"}},
		Exits:    map[int]string{cli.ExitNotFound: "the stream does not exist"},
		Define: storeCommand(func(ctx context.Context, call *cli.Call, c *client.Client, out output.Format) error {
			info, err := c.Stream(call.Args[0]).Info(ctx)
			switch {
			case err != nil:
				return err
			case out == output.JSON:
				return output.WriteJSON(call.Out, newStreamJSON(info))
			}
			return printStreams(call.Out, info)
		}),
	}
}

func parseOffset(arg string) (uint64, error) {
	offset, err := strconv.ParseUint(arg, 10, 64)
	if err != nil {
		return 0, cli.Misuse("expected an offset of 0 or more, found %q", arg)
	}
	return offset, nil
}

func streamTrimVerb() cli.Verb {
	return cli.Verb{
		Name: "stream trim", Args: "NAME OFFSET", Min: 2, Max: 2,
		Short: "remove the messages before an offset",
		Long: `Removes the messages of the stream NAME before OFFSET, even those that a consumer has not handled.
This cannot be undone. OFFSET can be at most the offset that the next appended message will get.`,
		Examples: [][2]string{{"@ stream trim orders 1000", "keep the messages from offset 1000 on"}},
		Exits:    map[int]string{cli.ExitNotFound: "the stream does not exist"},
		Define:   storeCommand(trimStream),
	}
}

func trimStream(ctx context.Context, call *cli.Call, c *client.Client, out output.Format) error {
	offset, err := parseOffset(call.Args[1])
	if err != nil {
		return err
	}
	r, err := c.Txn(ctx, client.If(model.StreamGeneration(call.Args[0]).NotEquals(0)).
		Then(model.TrimStream(call.Args[0], offset)))
	switch {
	case err != nil:
		return err
	case !r.Succeeded:
		return fmt.Errorf("stream %.256q: %w", call.Args[0], model.ErrNoStream)
	case out == output.JSON:
		return output.WriteJSON(call.Out, map[string]any{"removed": r.Results[0].Deleted, "revision": r.Revision})
	}
	_, err = fmt.Fprintf(call.Out, "removed %d, revision %d\n", r.Results[0].Deleted, r.Revision)
	return err
}

func streamDeleteVerb() cli.Verb {
	return cli.Verb{
		Name: "stream delete", Args: "NAME", Min: 1, Max: 1,
		Short: "delete a stream",
		Long: `Deletes the stream NAME with all its messages and its retention setting. This cannot be undone. The
stream's consumers are not deleted. A later append creates a new stream that starts at offset 0.
Deleting a missing stream is not an error.`,
		Examples: [][2]string{{"@ stream delete orders", "delete a stream"}},
		Define: storeCommand(func(ctx context.Context, call *cli.Call, c *client.Client, out output.Format) error {
			r, err := c.Txn(ctx, client.Do(model.DeleteStream(call.Args[0])))
			switch {
			case err != nil:
				return err
			case out == output.JSON:
				return output.WriteJSON(call.Out, map[string]any{"deleted": r.Results[0].Deleted, "revision": r.Revision})
			}
			_, err = fmt.Fprintf(call.Out, "deleted %d, revision %d\n", r.Results[0].Deleted, r.Revision)
			return err
		}),
	}
}

// streamRetention is the command "stream retention".
type streamRetention struct {
	conn                 connect.Flags
	out                  output.Format
	keepFor              units.Lifetime
	keepBytes            units.ByteSize
	ofDefault, unlimited bool
	removeConsumed       bool
}

func streamRetentionVerb() cli.Verb {
	return cli.Verb{
		Name: "stream retention", Args: "[NAME]", Max: 1,
		Short: "show or set how long a stream keeps messages",
		Long: `Prints the retention of the stream NAME: the limits on the age and total size of its messages. With
--keep-for, --keep-bytes, --remove-consumed or --unlimited, the command first sets a new retention.
The new retention replaces all limits, so a limit that you omit is removed. Setting the retention
creates the stream if necessary. Messages beyond any limit are removed in batches, oldest first,
so the stream can hold more than the limit. A user who may write only some of the store's keys must
stay within the store's default retention. For each limit in the default, that user must set an
equal or lower limit.

With both --keep-for and --keep-bytes, a stream keeps the smaller amount, whereas a log keeps the
larger.

With --default instead of NAME, the command shows or sets the default retention, which a stream
gets when an append creates it. Existing streams keep their own retention. Initially the default is
unlimited. Showing the default requires read access to all keys; setting it requires admin rights.`,
		Examples: [][2]string{
			{"@ stream retention orders --keep-for 7d --keep-bytes 10GiB", "keep a week, up to about 10 GiB"},
			{"@ stream retention --default --keep-for 30d", "set the retention of new streams"},
			{"@ stream retention orders", "print the retention"},
		},
		Exits: map[int]string{cli.ExitNotFound: "the stream does not exist, and you are not setting its retention"},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var s streamRetention
			s.conn.Define(flags, "kv")
			s.out.Define(flags)
			flags.Var(&s.keepFor, "keep-for", "keep messages for this `duration`, such as 12h or 7d")
			flags.Var(&s.keepBytes, "keep-bytes", "approximate total `size` of the messages to keep, such as 10GiB")
			flags.BoolVar(&s.removeConsumed, "remove-consumed", false, "remove messages that all consumers have handled")
			flags.BoolVar(&s.unlimited, "unlimited", false, "keep all messages")
			flags.BoolVar(&s.ofDefault, "default", false, "show or set the default retention")
			return s.run
		},
	}
}

func (s *streamRetention) run(ctx context.Context, call *cli.Call) error {
	name, limited := optionalArgument(call), call.AnyGiven("keep-for", "keep-bytes", "remove-consumed")
	switch {
	case s.ofDefault == (name != ""):
		return cli.Misuse("expected either NAME or --default")
	case limited && s.unlimited:
		return cli.Misuse("expected --unlimited or a limit, found both")
	}
	r := model.Retention{
		KeepFor: time.Duration(s.keepFor), KeepBytes: uint64(s.keepBytes), RemoveConsumed: s.removeConsumed,
	}
	return s.conn.With(ctx, func(ctx context.Context, c *client.Client) (err error) {
		switch {
		case !limited && !s.unlimited:
			r, err = retentionOf(ctx, c, name)
		case s.ofDefault:
			_, err = c.Txn(ctx, client.Do(model.SetDefaultRetention(r)))
		default:
			err = c.Stream(name).SetRetention(ctx, r)
		}
		switch {
		case err != nil:
			return err
		case s.out == output.JSON:
			return output.WriteJSON(call.Out, newRetentionJSON(r))
		}
		_, err = fmt.Fprintln(call.Out, describeRetention(r))
		return err
	})
}

// retentionOf returns the retention of a stream, or the default if name is empty.
func retentionOf(ctx context.Context, c *client.Client, name string) (model.Retention, error) {
	if name == "" {
		list, err := c.Streams(ctx, model.StreamListOptions{Limit: 1})
		return list.DefaultRetention, err
	}
	info, err := c.Stream(name).Info(ctx)
	return info.Retention, err
}
