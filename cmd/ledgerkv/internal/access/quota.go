package access

import (
	"bytes"
	"cmp"
	"context"
	"flag"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/units"
	"github.com/ledgerkv/ledgerkv/internal/base/text"
	"github.com/ledgerkv/ledgerkv/kv/access"
)

// quotaJSON is a quota and its usage as they are printed. A limit of 0 means unlimited. Bytes and
// Keys are counted only for quotas that limit one of them.
type quotaJSON struct {
	Prefix       *string `json:"prefix,omitempty"`
	PrefixBase64 *string `json:"prefix_base64,omitempty"`
	Bytes        uint64  `json:"bytes"`
	MaxBytes     uint64  `json:"max_bytes"`
	Keys         uint64  `json:"keys"`
	MaxKeys      uint64  `json:"max_keys"`
	Rate         uint32  `json:"rate"`
}

// userQuotaJSON is an access.UserQuota as it is printed.
type userQuotaJSON struct {
	User       string `json:"user"`
	MaxLeases  uint32 `json:"max_leases"`
	MaxWatches uint32 `json:"max_watches"`
	WriteRate  uint64 `json:"write_rate"`
}

// quotasJSON are all quotas of a store as they are printed.
type quotasJSON struct {
	Quotas []quotaJSON     `json:"quotas"`
	Users  []userQuotaJSON `json:"user_quotas,omitempty"`
}

// quotaCommand holds the flags shared by the quota commands. Each store has its own quotas.
type quotaCommand struct {
	conn connect.Flags
	out  output.Format
	all  bool
	user string
}

func (q *quotaCommand) define(flags *flag.FlagSet) {
	q.conn.Define(flags, "kv")
	q.out.Define(flags)
}

// defineTarget defines the flags that select a quota, instead of a PREFIX.
func (q *quotaCommand) defineTarget(flags *flag.FlagSet, action string) {
	q.define(flags)
	flags.BoolVar(&q.all, "all", false, action+" the quota of the whole store")
	flags.StringVar(&q.user, "user", "", action+" the quota of the user with this `name`")
}

// prefix returns the prefix that the arguments name. It is empty with --all and --user.
func (q *quotaCommand) prefix(call *cli.Call) ([]byte, error) {
	if hasPrefix := len(call.Args) > 0; (q.user == "" && q.all == hasPrefix) || (q.user != "" && (q.all || hasPrefix)) {
		return nil, cli.Misuse("expected a PREFIX, or --all for the whole store, or --user NAME")
	}
	return []byte(strings.Join(call.Args, "")), nil
}

// quotaOf returns the quota of a prefix. If there is none, the result has no limits.
func quotaOf(state *access.State, prefix []byte) (quota access.Quota, found bool) {
	for _, q := range state.Quotas() {
		if bytes.Equal(q.Prefix, prefix) {
			return q, true
		}
	}
	return access.Quota{Prefix: prefix}, false
}

// change applies changes to a quota, and prints the resulting quotas.
func (q *quotaCommand) change(
	ctx context.Context, call *cli.Call, want func(*access.State) ([]access.Change, error),
) error {
	update := func(ctx context.Context, c *client.Client) error {
		if err := c.UpdateAccess(ctx, want); err != nil {
			return err
		}
		if err := q.print(ctx, call, c); err != nil {
			return connect.FailedAfter("the quota was changed", err)
		}
		return nil
	}
	if q.user != "" {
		return withNamedStore(ctx, &q.conn, update)
	}
	return q.conn.With(ctx, update)
}

func (q *quotaCommand) print(ctx context.Context, call *cli.Call, c *client.Client) error {
	state, uses, err := c.Access(ctx)
	if err != nil {
		return err
	}
	all := quotasJSON{Quotas: []quotaJSON{}}
	for _, quota := range state.Quotas() {
		j := quotaJSON{MaxBytes: quota.MaxBytes, MaxKeys: quota.MaxKeys, Rate: quota.Rate}
		j.Prefix, j.PrefixBase64 = text.OrBase64(quota.Prefix)
		if i := slices.IndexFunc(uses, func(u access.Use) bool { return bytes.Equal(u.Prefix, quota.Prefix) }); i >= 0 {
			j.Bytes, j.Keys = uses[i].Bytes, uses[i].Keys
		}
		all.Quotas = append(all.Quotas, j)
	}
	for _, quota := range state.UserQuotas() {
		all.Users = append(all.Users, userQuotaJSON(quota))
	}
	if q.out == output.JSON {
		return output.WriteJSON(call.Out, all)
	}
	return printQuotas(call.Out, state, all)
}

func printQuotas(w io.Writer, state *access.State, all quotasJSON) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "PREFIX\tBYTES\tKEYS\tREQUESTS/S PER NODE")
	size := func(n uint64) string { return (*units.ByteSize)(&n).String() }
	limit := func(most any) string { return output.OrDash(strings.TrimLeft(fmt.Sprint(most), "0")) }
	for i, q := range all.Quotas {
		usage := func(used, most any) string {
			if q.MaxBytes == 0 && q.MaxKeys == 0 { // usage is not counted for a rate alone
				return "-"
			}
			return strings.TrimSuffix(fmt.Sprint(used, " of ", most), " of 0")
		}
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\n", text.OnLine(state.Quotas()[i].Prefix),
			usage(size(q.Bytes), size(q.MaxBytes)), usage(q.Keys, q.MaxKeys), limit(q.Rate))
	}
	if len(all.Users) > 0 {
		fmt.Fprintln(t, "\nUSER\tLEASES\tWATCHES PER NODE\tBYTES WRITTEN/S PER NODE")
	}
	for _, q := range all.Users {
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\n", q.User, limit(q.MaxLeases), limit(q.MaxWatches), limit(size(q.WriteRate)))
	}
	return t.Flush()
}

func quotaListVerb() cli.Verb {
	return cli.Verb{
		Name:  "quota list",
		Short: "list quotas and their usage",
		Long: `Prints a store's quotas, and the usage of each prefix that has a limit on bytes or keys. With -o
json, the quotas of users are in the field "user_quotas". The command requires admin rights.`,
		Examples: [][2]string{
			{"@ quota list", "print a table"},
			{"@ quota list -o json", `prints {"quotas":[{"prefix","bytes","max_bytes","keys","max_keys","rate"}]}`},
		},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var cmd quotaCommand
			cmd.define(flags)
			return func(ctx context.Context, call *cli.Call) error {
				return cmd.conn.With(ctx, func(ctx context.Context, c *client.Client) error {
					return cmd.print(ctx, call, c)
				})
			}
		},
	}
}

// quotaLimits are the flags of "quota set".
type quotaLimits struct {
	bytes, writeRate            units.ByteSize
	keys, rate, leases, watches uint64
}

func (l *quotaLimits) define(flags *flag.FlagSet) {
	flags.Var(&l.bytes, "bytes", "maximum total `size` of keys and values, such as 500MB or 2GiB")
	flags.Uint64Var(&l.keys, "keys", 0, "maximum `number` of keys")
	flags.Uint64Var(&l.rate, "rate", 0, "average `number` of requests that each user may make per second on each node")
	flags.Uint64Var(&l.leases, "leases", 0, "maximum `number` of the user's leases and sessions in each store")
	flags.Uint64Var(&l.watches, "watches", 0, "maximum `number` of the user's watches on each node")
	flags.Var(&l.writeRate, "write-rate",
		"average bytes per second that the user may write on each node, as a `size` such as 64KiB")
}

func (l *quotaLimits) validate(call *cli.Call, forUser bool) error {
	ofPrefix, ofUser := call.AnyGiven("bytes", "keys", "rate"), call.AnyGiven("leases", "watches", "write-rate")
	if ofUser != forUser || ofPrefix == forUser {
		return cli.Misuse("expected a limit: --bytes, --keys or --rate; " +
			"with --user: --leases, --watches or --write-rate")
	}
	if most := max(l.rate, l.leases, l.watches); most > math.MaxUint32 {
		return cli.Misuse("--rate, --leases, --watches: expected less than 2^32, found %d", most)
	}
	return nil
}

// ifGiven returns value if the flag was given, and otherwise current.
func ifGiven[T uint32 | uint64](call *cli.Call, name string, value uint64, current T) T {
	if call.AnyGiven(name) {
		return T(value)
	}
	return current
}

func quotaSetVerb() cli.Verb {
	return cli.Verb{
		Name: "quota set", Args: "[PREFIX]", Max: 1,
		Short: "set a quota for a key prefix or a user",
		Long: `Sets limits for the keys that start with PREFIX, for the whole store (--all), or for a user
(--user). Limits that you omit are unchanged, and 0 removes a limit.

For a prefix or the whole store, you can set --bytes, --keys and --rate. A write is refused if it
would increase the usage beyond --bytes or --keys. A request that only deletes is exempt. A
transaction with the administrative operation NextRevision can exceed --bytes.

The --rate limit counts reads, writes and watches from remote clients. A request counts if its key
starts with the prefix, or if its key range overlaps the prefix. The limit applies to each user
separately; without authentication, all clients count as one user. Streams whose names start with
PREFIX count toward --bytes, --keys and --rate, and each stream counts as one key.

For a user, you can set --leases, --watches and --write-rate. Set these limits in the store that
holds the users. The limits apply while authentication is enabled.

A request that is refused because of --rate or --write-rate can be retried. See
docs/operations/security/quotas.md for how each limit is counted.`,
		Examples: [][2]string{
			{"@ quota set tenants/a/ --bytes 2GiB --keys 100000", "limit one tenant's data"},
			{"@ quota set --all --bytes 50GiB", "limit the whole store"},
			{"@ quota set tenants/a/ --rate 500", "allow each user 500 requests per second on each node"},
			{"@ quota set --user alice --leases 1000 --watches 500 --write-rate 64KiB", "limit a user"},
		},
		Exits: map[int]string{cli.ExitNotFound: "the user does not exist"},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var cmd quotaCommand
			var limits quotaLimits
			cmd.defineTarget(flags, "set")
			limits.define(flags)
			return func(ctx context.Context, call *cli.Call) error {
				prefix, err := cmd.prefix(call)
				if err = cmp.Or(err, limits.validate(call, cmd.user != "")); err != nil {
					return err
				}
				return cmd.change(ctx, call, func(state *access.State) ([]access.Change, error) {
					if cmd.user == "" {
						q, _ := quotaOf(state, prefix)
						q.MaxBytes = ifGiven(call, "bytes", uint64(limits.bytes), q.MaxBytes)
						q.MaxKeys = ifGiven(call, "keys", limits.keys, q.MaxKeys)
						q.Rate = ifGiven(call, "rate", limits.rate, q.Rate)
						if q.MaxBytes == 0 && q.MaxKeys == 0 && q.Rate == 0 {
							return []access.Change{access.RemoveQuota(prefix)}, nil
						}
						return []access.Change{access.SetQuota(q)}, nil
					}
					user, err := userOf(state, cmd.user)
					if err != nil {
						return nil, err
					}
					q := access.UserQuota{User: user.Name,
						MaxLeases:  ifGiven(call, "leases", limits.leases, user.Quota.MaxLeases),
						MaxWatches: ifGiven(call, "watches", limits.watches, user.Quota.MaxWatches),
						WriteRate:  ifGiven(call, "write-rate", uint64(limits.writeRate), user.Quota.WriteRate),
					}
					if q == (access.UserQuota{User: user.Name}) {
						return []access.Change{access.RemoveUserQuota(user.Name)}, nil
					}
					return []access.Change{access.SetUserQuota(q)}, nil
				})
			}
		},
	}
}

func quotaRemoveVerb() cli.Verb {
	return cli.Verb{
		Name: "quota remove", Args: "[PREFIX]", Max: 1,
		Short: "remove a quota",
		Long: `Removes the quota of PREFIX, of the whole store (--all), or of a user (--user). The quotas of other
prefixes remain, even those that overlap PREFIX. If you pass --user, then --group must name the
store that holds the users.`,
		Examples: [][2]string{
			{"@ quota remove tenants/a/", "remove a quota"},
		},
		Exits: map[int]string{cli.ExitNotFound: "the quota does not exist"},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var cmd quotaCommand
			cmd.defineTarget(flags, "remove")
			return func(ctx context.Context, call *cli.Call) error {
				prefix, err := cmd.prefix(call)
				if err != nil {
					return err
				}
				return cmd.change(ctx, call, func(state *access.State) ([]access.Change, error) {
					if cmd.user != "" {
						if user := state.User(cmd.user); user == nil || user.Quota.User == "" {
							return nil, notFoundError("there is no quota for the user %q", cmd.user)
						}
						return []access.Change{access.RemoveUserQuota(cmd.user)}, nil
					}
					if _, found := quotaOf(state, prefix); !found {
						return nil, notFoundError("there is no quota for %q", prefix)
					}
					return []access.Change{access.RemoveQuota(prefix)}, nil
				})
			}
		},
	}
}
