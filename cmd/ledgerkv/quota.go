package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"
	"text/tabwriter"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/internal/text"
	"github.com/ledgerkv/ledgerkv/kv/access"
)

// quotaJSON is a quota as it is printed, with what is used of it. A limit of 0 is none. Bytes and
// Keys are counted for quotas that limit one of them.
type quotaJSON struct {
	Prefix       *string `json:"prefix,omitempty"`
	PrefixBase64 *string `json:"prefix_base64,omitempty"`
	Bytes        uint64  `json:"bytes"`
	MaxBytes     uint64  `json:"max_bytes"`
	Keys         uint64  `json:"keys"`
	MaxKeys      uint64  `json:"max_keys"`
	Rate         uint32  `json:"rate"`
}

// byteSize is a flag for a number of bytes, such as 10GiB.
type byteSize uint64

var byteUnits = []struct {
	name  string
	bytes float64
}{{"TiB", 1 << 40}, {"GiB", 1 << 30}, {"MiB", 1 << 20}, {"KiB", 1 << 10}, {"TB", 1e12}, {"GB", 1e9}, {"MB", 1e6}, {"KB", 1e3}, {"B", 1}}

// String writes it with the largest unit of which there is one.
func (b *byteSize) String() string {
	for _, u := range byteUnits[:4] {
		if float64(*b) >= u.bytes {
			return strings.TrimSuffix(strconv.FormatFloat(float64(*b)/u.bytes, 'f', 1, 64), ".0") + " " + u.name
		}
	}
	return fmt.Sprint(uint64(*b))
}

// Set reads it.
func (b *byteSize) Set(s string) error {
	number, unit := s, 1.0
	for _, u := range byteUnits {
		if n := len(s) - len(u.name); n > 0 && strings.EqualFold(s[n:], u.name) {
			number, unit = strings.TrimSpace(s[:n]), u.bytes
			break
		}
	}
	if n, err := strconv.ParseUint(number, 10, 64); err == nil && unit == 1 {
		*b = byteSize(n)
		return nil
	}
	n, err := strconv.ParseFloat(number, 64)
	if err != nil || n < 0 || n*unit >= math.MaxInt64 || math.IsNaN(n) {
		return fmt.Errorf("expected a number of bytes such as 500MB or 10GiB")
	}
	*b = byteSize(n * unit)
	return nil
}

// quotaCommand is what the verbs about quotas have in common. Each store has its own.
type quotaCommand struct {
	conn connection
	out  format
	all  bool
}

func (q *quotaCommand) define(flags *flag.FlagSet) {
	q.conn.define(flags, "kv")
	q.out.define(flags)
}

// prefix gives the prefix that the arguments name.
func (q *quotaCommand) prefix(call *cli.Call) ([]byte, error) {
	if q.all == (len(call.Args) > 0) {
		return nil, cli.Misuse("expected a PREFIX, or --all for the whole store")
	}
	return []byte(strings.Join(call.Args, "")), nil
}

// change makes changes to a quota, and prints the quotas then.
func (q *quotaCommand) change(ctx context.Context, call *cli.Call, want func(*access.State) ([]access.Change, error)) error {
	return q.conn.with(ctx, func(ctx context.Context, c *client.Client) error {
		if err := changeAccess(ctx, c, want); err != nil {
			return err
		}
		if err := q.print(ctx, call, c); err != nil {
			return failedAfter("the quota was changed", err)
		}
		return nil
	})
}

func (q *quotaCommand) print(ctx context.Context, call *cli.Call, c *client.Client) error {
	state, uses, err := c.Access(ctx)
	if err != nil {
		return err
	}
	if q.out == asJSON {
		return writeJSON(call.Out, map[string][]quotaJSON{"quotas": describeQuotas(state, uses)})
	}
	return printQuotas(call.Out, state, uses)
}

// useOf finds what is used of a quota; a rate alone is not counted.
func useOf(quota access.Quota, uses []access.Use) access.Use {
	for _, u := range uses {
		if string(u.Prefix) == string(quota.Prefix) {
			return u
		}
	}
	return access.Use{Quota: quota}
}

func describeQuotas(state *access.State, uses []access.Use) []quotaJSON {
	all := []quotaJSON{}
	for _, quota := range state.Quotas() {
		use := useOf(quota, uses)
		j := quotaJSON{Bytes: use.Bytes, MaxBytes: quota.MaxBytes, Keys: use.Keys, MaxKeys: quota.MaxKeys, Rate: quota.Rate}
		j.Prefix, j.PrefixBase64 = text.OrBase64(quota.Prefix)
		all = append(all, j)
	}
	return all
}

func printQuotas(w io.Writer, state *access.State, uses []access.Use) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "PREFIX\tBYTES\tKEYS\tREQUESTS/S PER NODE")
	of := func(counted bool, used, most string) string {
		switch {
		case !counted:
			return "-"
		case most == "0":
			return used
		}
		return used + " of " + most
	}
	for _, quota := range state.Quotas() {
		use, counted := useOf(quota, uses), quota.MaxBytes+quota.MaxKeys > 0
		used, most, rate := byteSize(use.Bytes), byteSize(quota.MaxBytes), "-"
		if quota.Rate > 0 {
			rate = fmt.Sprint(quota.Rate)
		}
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\n", text.OnLine(quota.Prefix), of(counted, used.String(), most.String()), of(counted, fmt.Sprint(use.Keys), fmt.Sprint(quota.MaxKeys)), rate)
	}
	return t.Flush()
}

func quotaListVerb() cli.Verb {
	return cli.Verb{
		Name:  "quota list",
		Short: "list quotas and their usage",
		Long:  `Prints a store's quotas, with the usage and the limits for each prefix. Requires admin rights.`,
		Examples: [][2]string{
			{"@ quota list", "print a table"},
			{"@ quota list -o json", `prints {"quotas":[{"prefix","bytes","max_bytes","keys","max_keys","rate"}]}`},
		},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var cmd quotaCommand
			cmd.define(flags)
			return func(ctx context.Context, call *cli.Call) error {
				return cmd.conn.with(ctx, func(ctx context.Context, c *client.Client) error { return cmd.print(ctx, call, c) })
			}
		},
	}
}

func quotaSetVerb() cli.Verb {
	return cli.Verb{
		Name: "quota set", Args: "[PREFIX]", Max: 1,
		Short: "set a quota for a key prefix",
		Long: `Sets limits for the keys that start with PREFIX, or with --all for the whole store. Limits that you
omit are unchanged, and 0 removes a limit.

Puts that would exceed --bytes or --keys are refused; deletes never are. --rate counts all kinds of
requests, separately on each node. Clients that exceed it are told to retry.`,
		Examples: [][2]string{
			{"@ quota set tenants/a/ --bytes 2GiB --keys 100000", "limit one tenant"},
			{"@ quota set --all --bytes 50GiB", "limit the whole store"},
			{"@ quota set tenants/a/ --rate 500", "allow 500 requests per second on each node"},
		},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var cmd quotaCommand
			var bytes byteSize
			cmd.define(flags)
			flags.BoolVar(&cmd.all, "all", false, "set the quota of the whole store")
			flags.Var(&bytes, "bytes", "maximum total `size` of keys and values, such as 500MB or 2GiB")
			keys := flags.Uint64("keys", 0, "maximum `number` of keys")
			rate := flags.Uint("rate", 0, "maximum `number` of requests per second on each node")
			return func(ctx context.Context, call *cli.Call) error {
				prefix, err := cmd.prefix(call)
				switch {
				case err != nil:
					return err
				case !call.AnyGiven("bytes", "keys", "rate"):
					return cli.Misuse("expected a limit: --bytes, --keys or --rate")
				case *rate > math.MaxUint32:
					return cli.Misuse("--rate: expected less than 2^32, found %d", *rate)
				}
				return cmd.change(ctx, call, func(state *access.State) ([]access.Change, error) {
					next := access.Quota{Prefix: prefix}
					for _, q := range state.Quotas() {
						if string(q.Prefix) == string(prefix) {
							next = q
						}
					}
					if call.AnyGiven("bytes") {
						next.MaxBytes = uint64(bytes)
					}
					if call.AnyGiven("keys") {
						next.MaxKeys = *keys
					}
					if call.AnyGiven("rate") {
						next.Rate = uint32(*rate)
					}
					return []access.Change{access.SetQuota(next)}, nil
				})
			}
		},
	}
}

func quotaRemoveVerb() cli.Verb {
	return cli.Verb{
		Name: "quota remove", Args: "[PREFIX]", Max: 1,
		Short: "remove a quota",
		Long: `Removes the quota of PREFIX, or with --all the quota of the whole store. Quotas of longer and
shorter prefixes remain.`,
		Examples: [][2]string{
			{"@ quota remove tenants/a/", "remove a quota"},
		},
		Exits: map[int]string{cli.ExitNotFound: "the quota does not exist"},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var cmd quotaCommand
			cmd.define(flags)
			flags.BoolVar(&cmd.all, "all", false, "remove the quota of the whole store")
			return func(ctx context.Context, call *cli.Call) error {
				prefix, err := cmd.prefix(call)
				if err != nil {
					return err
				}
				return cmd.change(ctx, call, func(state *access.State) ([]access.Change, error) {
					for _, q := range state.Quotas() {
						if string(q.Prefix) == string(prefix) {
							return []access.Change{access.RemoveQuota(prefix)}, nil
						}
					}
					return nil, noSuch("there is no quota for %q", prefix)
				})
			}
		},
	}
}
