package data

import (
	"bufio"
	"context"
	"flag"
	"fmt"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/base/text"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// eventJSON is a change of a key as it is printed.
type eventJSON struct {
	Revision uint64 `json:"revision"`
	Event    string `json:"event"`
	itemJSON
}

func watchVerb() cli.Verb {
	return cli.Verb{
		Name: "watch", Args: "[PREFIX]", Max: 1,
		Short: "print changes to keys",
		Long: `Prints every change to the keys that start with PREFIX, until interrupted. Without PREFIX, it
watches all keys. By default, each line has these fields, separated by tabs: the revision, the word
"put" or "delete", the key and, for a put, the value. A key or value is quoted as a Go string if it
is empty, has an unprintable character or starts with a double quote. With -o json each line is a
JSON object.

If a node fails, the watch continues on another node without missing a change. The command fails if
the watch has to start or resume at a revision that compaction has discarded. Compaction can also
end a watch that has fallen behind.

Before watching, the command reads the store's current revision. That read requires a leader.
--timeout limits the read, not the duration of the watch.`,
		Examples: [][2]string{
			{"@ watch topics/", "watch the keys that start with topics/"},
			{"@ watch topics/ --from 7 -o json", "start at revision 7 and print JSON"},
		},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var conn connect.Flags
			var out output.Format
			var values valueFormat
			values.define(flags)
			conn.Define(flags, "kv")
			out.Define(flags)
			from := flags.Uint64("from", 0, "start at this `revision` (default the store's next revision)")
			return func(ctx context.Context, call *cli.Call) error {
				opts := client.WatchOptions{Revision: model.Revision(*from)}
				if len(call.Args) == 1 {
					opts.Prefix = []byte(call.Args[0])
				}
				if err := kvop.ValidateWatch(opts); err != nil {
					return err
				}
				err := watchKeys(ctx, call, conn, out, values, opts)
				if cli.Interrupted(ctx) {
					return nil
				}
				return conn.Explain(err)
			}
		},
	}
}

func watchKeys(
	ctx context.Context, call *cli.Call, conn connect.Flags, out output.Format, values valueFormat,
	opts client.WatchOptions,
) error {
	c, limited, cancel, err := conn.Open(ctx)
	if err != nil {
		return err
	}
	defer cancel()
	defer c.Close()
	// A watch would retry a wrong endpoint forever.
	newest, err := c.Range(limited, emptyRange)
	if err != nil {
		return err
	}
	if opts.Revision == 0 {
		opts.Revision = newest.Revision + 1
	}
	if opts.Revision > newest.Revision+1 { // the revision may be from another store, or from before a restore
		fmt.Fprintf(call.Err, "the store is at revision %d: nothing is printed until it reaches %d\n",
			newest.Revision, opts.Revision)
	}
	for batch, err := range c.Watch(ctx, opts) {
		if err != nil {
			return err
		}
		w := bufio.NewWriter(call.Out)
		for _, e := range batch.Events {
			if err := printEvent(w, out, values, e); err != nil {
				return err
			}
		}
		if err := w.Flush(); err != nil {
			return err
		}
	}
	return nil
}

func printEvent(w *bufio.Writer, out output.Format, values valueFormat, e model.Event) error {
	kind := "put"
	if e.Deleted {
		kind = "delete"
	}
	if out == output.JSON {
		return output.WriteJSONLine(w, eventJSON{uint64(e.Item.ModRevision), kind, values.item(e.Item, !e.Deleted)})
	}
	if e.Deleted {
		_, err := fmt.Fprintf(w, "%d\t%s\t%s\n", e.Item.ModRevision, kind, text.OnLine(e.Item.Key))
		return err
	}
	key, value := text.OnLine(e.Item.Key), values.onLine(e.Item.Value)
	_, err := fmt.Fprintf(w, "%d\t%s\t%s\t%s\n", e.Item.ModRevision, kind, key, value)
	return err
}
