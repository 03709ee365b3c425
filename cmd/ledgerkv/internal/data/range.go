package data

import (
	"bufio"
	"cmp"
	"context"
	"flag"
	"fmt"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/internal/api/backup"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/base/text"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// selection holds the flags of the range verb.
type selection struct {
	conn                         connect.Flags
	out                          output.Format
	read                         connect.ReadFlags
	values                       valueFormat
	from, to                     string
	limit                        uint64
	revision                     *uint64
	reverse, keysOnly, countOnly bool
}

func rangeVerb() cli.Verb {
	return cli.Verb{
		Name: "range", Args: "[PREFIX]", Max: 1,
		Short: "list keys by prefix or range",
		Long: `Prints the keys that start with PREFIX, in byte order. By default, each line has a key, a tab and
the key's value. A key or value is quoted as a Go string if it is empty, has an unprintable
character or starts with a double quote. Instead of PREFIX, you can give a range of keys with --from
and --to. To print all keys, omit PREFIX and both flags.

All results come from one revision. An empty result is not an error. Values that --msgpack does not
decode are printed as they would be without the flag. To list a table's rows, use "table rows".` + connect.WorkHelp,
		Examples: [][2]string{
			{"@ range topics/", "list all keys that start with topics/"},
			{"@ range --from a --to c --limit 10 --reverse", "list the last ten keys in [a, c)"},
			{"@ range topics/ --count-only", "count the keys"},
			{"@ range topics/ --dir /var/lib/ledgerkv/n1", "read the directory of a stopped node"},
			{"@ range config/ --msgpack", "print MessagePack values as JSON"},
		},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var s selection
			s.conn.Define(flags, "kv")
			s.conn.DefineDir(flags)
			s.out.Define(flags)
			s.values.define(flags)
			s.read.Define(flags, &s.conn)
			s.revision = revisionFlag(flags)
			flags.StringVar(&s.from, "from", "", "lower bound of the range; this `key` is included")
			flags.StringVar(&s.to, "to", "", "upper bound of the range; this `key` is excluded")
			flags.Uint64Var(&s.limit, "limit", 0, "print at most this `number` of keys; 0, the default, means no limit")
			flags.BoolVar(&s.reverse, "reverse", false, "print in descending order")
			flags.BoolVar(&s.keysOnly, "keys-only", false, "omit the values")
			flags.BoolVar(&s.countOnly, "count-only", false, "print only the number of keys; --limit caps the count")
			return s.run
		},
	}
}

func (s *selection) run(ctx context.Context, call *cli.Call) error {
	level, err := s.read.Level(call)
	if err != nil {
		return err
	}
	opts := client.RangeOptions{
		From: []byte(s.from), To: []byte(s.to), Reverse: s.reverse, KeysOnly: s.keysOnly,
		CountOnly: s.countOnly, Revision: model.Revision(*s.revision), Level: level,
	}
	if len(call.Args) == 1 {
		if s.from != "" || s.to != "" {
			return cli.Misuse("expected a PREFIX, or --from and --to, found both")
		}
		opts.Prefix = []byte(call.Args[0])
	}
	if err := opts.Validate(); err != nil { // validate here, so that the error uses the arguments' names
		return err
	}
	opts.From, opts.To = opts.Bounds()
	opts.Prefix = nil
	return s.conn.ReadWithWork(ctx, call, func(ctx context.Context, c model.DB, work *connect.Work) error {
		if s.countOnly {
			return s.count(ctx, call, c, work, opts)
		}
		return s.print(ctx, call, c, work, opts)
	})
}

func (s *selection) count(
	ctx context.Context, call *cli.Call, c model.DB, work *connect.Work, opts client.RangeOptions,
) error {
	var found backup.Found
	var err error
	if call.AnyGiven("dir") { // There is no node that could hang.
		found, err = countAtOnce(ctx, c, opts, s.limit)
	} else {
		found, err = countKeys(ctx, c, work, opts, s.limit, s.conn.Timeout/2)
	}
	if err != nil {
		return err
	}
	if s.out == output.JSON {
		return output.WriteJSON(call.Out, RangeJSON{Found: found})
	}
	_, err = fmt.Fprintln(call.Out, found.Count)
	return err
}

// RangeJSON is a range's result as it is printed.
type RangeJSON struct {
	backup.Found
	Items []itemJSON `json:"items,omitempty"`
}

func (s *selection) print(
	ctx context.Context, call *cli.Call, c model.DB, work *connect.Work, opts client.RangeOptions,
) error {
	w := bufio.NewWriter(call.Out)
	list := jsonRange{w: w, values: s.values}
	all, err := readPages(ctx, c, work, "read", opts, s.limit, func(item model.Item) error {
		if s.out == output.JSON {
			return list.add(item, !s.keysOnly)
		}
		return s.line(w, item)
	})
	if err == nil && s.out == output.JSON {
		err = list.end(all)
	}
	return cmp.Or(err, w.Flush()) // also after an error, so that the output doesn't end in the middle of a line
}

// heldBytes is how much of a range is collected before its JSON is printed.
const heldBytes = 2 << 20

// jsonRange prints a RangeJSON. A large one may not fit in memory, so its items are printed as they arrive, before the
// totals. w keeps any error of writing.
type jsonRange struct {
	w      *bufio.Writer
	values valueFormat
	held   []itemJSON
	bytes  int
	begun  bool
}

func (r *jsonRange) add(item model.Item, withValue bool) error {
	r.held = append(r.held, r.values.item(item, withValue))
	r.bytes += len(item.Key) + len(item.Value) + kvlimit.ItemOverheadBytes
	if r.bytes <= heldBytes {
		return nil
	}
	for _, held := range r.held {
		if r.begun {
			fmt.Fprint(r.w, ",")
		} else {
			fmt.Fprint(r.w, `{"items": [`)
		}
		r.begun = true
		if err := r.values.writeJSON(r.w, held); err != nil {
			return err
		}
	}
	r.held = nil
	return nil
}

func (r *jsonRange) end(all backup.Found) error {
	if !r.begun {
		return r.values.writeJSON(r.w, RangeJSON{all, r.held})
	}
	_, err := fmt.Fprintf(r.w, `], "revision": %d, "count": %d, "more": %t}`+"\n", all.Revision, all.Count, all.More)
	return err
}

func (s *selection) line(w *bufio.Writer, item model.Item) error {
	if s.keysOnly {
		_, err := fmt.Fprintln(w, text.OnLine(item.Key))
		return err
	}
	_, err := fmt.Fprintf(w, "%s\t%s\n", text.OnLine(item.Key), s.values.onLine(item.Value))
	return err
}
