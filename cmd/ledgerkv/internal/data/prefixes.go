package data

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"text/tabwriter"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/units"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/scan/inspect"
	"github.com/ledgerkv/ledgerkv/internal/base/text"
)

func prefixesVerb() cli.Verb {
	return cli.Verb{
		Name: "prefixes", Args: "[PREFIX]", Max: 1,
		Short: "show which prefixes hold the most bytes or keys",
		Long: `Finds the keys that begin with PREFIX, and groups them by longer prefixes. In each key, the text
after PREFIX is split into parts, using --delimiter as the separator. --depth sets how many of these
parts the longer prefix includes. The command prints the largest prefixes, each with its size and
key count, and then the totals. All figures are from one revision. If a key has too few delimiters
after PREFIX to reach --depth, the key is counted on its own. Sizes include keys and values, but not
history or streams.

The command requires the right to read all keys that begin with PREFIX. The node reads those keys in
pages, and --timeout applies to each page.`,
		Examples: [][2]string{
			{"@ prefixes", "show the largest top-level prefixes"},
			{"@ prefixes /registry/ --depth 2 --sort keys", "look two levels below /registry/"},
		},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var conn connect.Flags
			var out output.Format
			var args rpc.UsageArgs
			conn.Define(flags, "kv")
			out.Define(flags)
			flags.IntVar(&args.Depth, "depth", 1, "`number` of key parts to group by")
			flags.IntVar(&args.Limit, "limit", 20, "maximum `number` of prefixes to print, from 1 to 1000")
			flags.Uint64Var(&args.Revision, "revision", 0, "`revision` to read (default the newest)")
			delimiter := flags.String("delimiter", "/", "`text` that ends each part of a key")
			sort := flags.String("sort", "bytes", "`column` to sort by: bytes or keys")
			return func(ctx context.Context, call *cli.Call) error {
				if *sort != "bytes" && *sort != "keys" {
					return cli.Misuse("--sort: expected bytes or keys, found %q", *sort)
				}
				args.Delimiter, args.ByKeys = []byte(*delimiter), *sort == "keys"
				if len(call.Args) > 0 {
					args.Prefix = []byte(call.Args[0])
				}
				if err := inspect.ValidateUsage(&args); err != nil {
					return cli.Misuse("%v", err)
				}
				return conn.With(ctx, func(_ context.Context, c *client.Client) error {
					usage, err := readUsage(ctx, c, &conn, args, output.NewProgressLine(call.Err, ""))
					if err != nil {
						return err
					}
					if out == output.JSON {
						return output.WriteJSON(call.Out, describeUsage(usage))
					}
					return printUsage(call.Out, usage)
				})
			}
		},
	}
}

func readUsage(
	ctx context.Context, c *client.Client, conn *connect.Flags, args rpc.UsageArgs, progress *output.ProgressLine,
) (rpc.UsageResult, error) {
	defer progress.Clear()
	read := func(a *rpc.UsageArgs) (*rpc.UsageResult, error) {
		ctx, cancel := context.WithTimeout(ctx, conn.Timeout)
		defer cancel()
		page := new(rpc.UsageResult)
		err := c.Internal().Call(ctx, "", conn.Group, rpc.VerbUsage, a, page)
		if errors.Is(err, client.ErrCompacted) && len(a.From) > 0 {
			err = fmt.Errorf("the store was compacted while it was read; try a longer PREFIX: %w", err)
		}
		return page, err
	}
	return inspect.Usage(args, read, func(keys, bytes uint64) {
		progress.Show(fmt.Sprintf("read %d keys, %s", keys, units.DescribeSize(bytes)))
	})
}

type prefixJSON struct {
	Prefix       *string `json:"prefix,omitempty"`
	PrefixBase64 *string `json:"prefix_base64,omitempty"`
	// IsKey is true for a single key with fewer parts than the depth.
	IsKey bool   `json:"is_key,omitempty"`
	Keys  uint64 `json:"keys"`
	Bytes uint64 `json:"bytes"`
}

func describeUsage(u rpc.UsageResult) map[string]any {
	rows := make([]prefixJSON, len(u.Rows))
	for i, r := range u.Rows {
		rows[i] = prefixJSON{IsKey: r.IsKey, Keys: r.Keys, Bytes: r.Bytes}
		rows[i].Prefix, rows[i].PrefixBase64 = text.OrBase64(r.Prefix)
	}
	return map[string]any{"revision": u.Revision, "keys": u.Keys, "bytes": u.Bytes, "prefixes": rows}
}

func printUsage(w io.Writer, u rpc.UsageResult) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "BYTES\tKEYS\tPREFIX")
	keys, bytes := u.Keys, u.Bytes
	for _, r := range u.Rows {
		name := text.OnLine(r.Prefix)
		if r.IsKey {
			name += " (key)"
		}
		fmt.Fprintf(t, "%s\t%d\t%s\n", units.DescribeSize(r.Bytes), r.Keys, name)
		keys, bytes = keys-r.Keys, bytes-r.Bytes
	}
	if keys > 0 {
		fmt.Fprintf(t, "%s\t%d\t(others)\n", units.DescribeSize(bytes), keys)
	}
	fmt.Fprintf(t, "%s\t%d\t(total at revision %d)\n", units.DescribeSize(u.Bytes), u.Keys, u.Revision)
	return t.Flush()
}
