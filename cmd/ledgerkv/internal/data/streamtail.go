package data

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"math"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/units"
	"github.com/ledgerkv/ledgerkv/internal/base/text"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// MessageJSON is a message as -o json prints it. With --msgpack, Decoded replaces the body.
type MessageJSON struct {
	Offset     uint64          `json:"offset"`
	Revision   model.Revision  `json:"revision"`
	Time       time.Time       `json:"time"`
	Key        *string         `json:"key,omitempty"`
	KeyBase64  *string         `json:"key_base64,omitempty"`
	Headers    []headerJSON    `json:"headers,omitempty"`
	Body       *string         `json:"body,omitempty"`
	BodyBase64 *string         `json:"body_base64,omitempty"`
	Decoded    json.RawMessage `json:"body_json,omitempty"`
}

type headerJSON struct {
	Name        *string `json:"name,omitempty"`
	NameBase64  *string `json:"name_base64,omitempty"`
	Value       *string `json:"value,omitempty"`
	ValueBase64 *string `json:"value_base64,omitempty"`
}

func newMessageJSON(m *model.Message, values valueFormat) MessageJSON {
	out := MessageJSON{Offset: m.Offset, Revision: m.Revision, Time: m.Time.UTC(), Decoded: values.decode(m.Body)}
	if len(m.Key) > 0 {
		out.Key, out.KeyBase64 = text.OrBase64(m.Key)
	}
	for _, h := range m.Headers {
		var header headerJSON
		header.Name, header.NameBase64 = text.OrBase64([]byte(h.Name))
		header.Value, header.ValueBase64 = text.OrBase64([]byte(h.Value))
		out.Headers = append(out.Headers, header)
	}
	if out.Decoded == nil {
		out.Body, out.BodyBase64 = text.OrBase64(m.Body)
	}
	return out
}

// streamTail is the command "stream tail".
type streamTail struct {
	conn        connect.Flags
	out         output.Format
	values      valueFormat
	from, count uint64
	since       units.TimeValue
	follow, all bool
}

func streamTailVerb() cli.Verb {
	return cli.Verb{
		Name: "stream tail", Args: "NAME", Min: 1, Max: 1,
		Short: "print and follow a stream",
		Long: `Prints the messages of the stream NAME and waits for new ones until interrupted. By default it
starts with the last ten messages. Use --from, --since or --all to start elsewhere. If the stream
does not exist yet, the command waits for it, unless you pass --follow=false.

Each line has the offset, a tab and the body. A body is quoted as a Go string if it is empty, is
unprintable or starts with a double quote. This does not apply to a body that --msgpack decodes.
With -o json each line is a JSON object that also has the revision, the time, and any key and
headers.

If a node fails, the command continues on another node. --timeout does not limit the wait for new
messages. The command fails if the store is restored to a state that lacks messages that the command
has already printed. "After a restore" in docs/guides/coordination.md says when such a loss is detected.

With --follow=false, the command stops at the end of the stream, and --timeout applies to each
request. The command finds the end of the stream once, when it starts, with a linearizable read.`,
		Examples: [][2]string{
			{"@ stream tail orders", "print the last messages and wait for more"},
			{"@ stream tail orders --all --follow=false", "print the whole stream and exit"},
			{"@ stream tail orders --since 1h --count 100 -o json", "print the first 100 messages of the last hour"},
		},
		Exits: map[int]string{cli.ExitNotFound: "retention has removed the next message to print, " +
			"the stream was deleted while being read, or --follow=false is set and the stream does not exist"},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var t streamTail
			t.conn.Define(flags, "kv")
			t.out.Define(flags)
			t.values.define(flags)
			flags.Uint64Var(&t.from, "from", 0, "start at this `offset`")
			t.since.AllowEpoch = true // It selects all messages.
			t.since.Define(flags, "since", "start at", "")
			flags.Uint64Var(&t.count, "count", 0, "stop after this `number` of messages (default no limit)")
			flags.BoolVar(&t.follow, "follow", true, "wait for new messages; --follow=false stops at the current end")
			flags.BoolVar(&t.all, "all", false, "start at the first retained message, unless --from or --since is set")
			return t.run
		},
	}
}

func (t *streamTail) run(ctx context.Context, call *cli.Call) error {
	if call.AnyGiven("from") && call.AnyGiven("since") {
		return cli.Misuse("expected --from or --since, found both")
	}
	if !t.follow {
		defer output.StartActivity(&call.Out, &call.Err, "reading").Stop()
	}
	c, limited, cancel, err := t.conn.Open(ctx)
	if err != nil {
		return err
	}
	defer cancel()
	defer c.Close()
	stream := c.Stream(call.Args[0])
	info, err := stream.Info(limited)
	if err == nil || (t.follow && errors.Is(err, client.ErrNoStream)) {
		opts, end := t.bounds(call, info)
		err = t.print(ctx, call.Out, stream, opts, end)
	}
	if t.follow && cli.Interrupted(ctx) {
		return nil
	}
	return t.conn.Explain(err)
}

// tailWait is how long one read of a followed stream waits.
const tailWait = 30 * time.Second

// bounds returns the options of the first read, and the offset before which to stop.
func (t *streamTail) bounds(call *cli.Call, info model.StreamInfo) (opts model.StreamReadOptions, end uint64) {
	opts = model.StreamReadOptions{Offset: t.from, Time: t.since.Time, Generation: info.Generation}
	if !call.AnyGiven("from", "since") {
		opts.SkipRemoved = true
		if !t.all {
			opts.Offset = info.Next - min(info.Next, tailBefore)
		}
	}
	if !t.follow {
		return opts, info.Next
	}
	opts.Wait = tailWait
	return opts, math.MaxUint64
}

// print prints the messages before end. With --follow it keeps retrying through any outage.
func (t *streamTail) print(
	ctx context.Context, out io.Writer, stream *model.Stream, opts model.StreamReadOptions, end uint64,
) error {
	w := bufio.NewWriter(out)
	for left := cmp.Or(t.count, math.MaxUint64); left > 0 && opts.Offset < end; {
		opts.Limit = int(min(left, math.MaxInt32))
		page, err := stream.Read(ctx, opts)
		if t.follow && errors.Is(err, client.ErrUnavailable) {
			continue
		}
		if err != nil || (!t.follow && len(page.Messages) == 0) {
			return err
		}
		for i := range page.Messages {
			if m := &page.Messages[i]; m.Offset < end && err == nil {
				err = t.line(w, m)
			}
		}
		if err := cmp.Or(err, w.Flush()); err != nil {
			return err
		}
		opts.Seen = max(opts.Seen, page.Revision)
		opts.Generation = page.Info.Generation
		if len(page.Messages) > 0 {
			opts.Offset, opts.SkipRemoved, opts.Time = page.Next, false, time.Time{}
			left -= uint64(len(page.Messages))
		}
	}
	return nil
}

func (t *streamTail) line(w io.Writer, m *model.Message) error {
	if t.out == output.JSON {
		return output.WriteJSONLine(w, newMessageJSON(m, t.values))
	}
	_, err := fmt.Fprintf(w, "%d\t%s\n", m.Offset, t.values.onLine(m.Body))
	return err
}
