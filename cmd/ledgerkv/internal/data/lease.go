package data

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"strconv"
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

// LeaseJSON is a lease as it is printed. Its id is a string, because many JSON parsers round
// numbers of this size.
type LeaseJSON struct {
	ID   string `json:"id"`
	TTL  string `json:"ttl"`
	Left string `json:"left"`
	// Keys is set only if the lease was requested by its id.
	Keys []keyJSON `json:"keys,omitempty"`
}

type keyJSON struct {
	Key       *string `json:"key,omitempty"`
	KeyBase64 *string `json:"key_base64,omitempty"`
}

func leaseArgument(arg string) (model.LeaseID, error) {
	id, err := strconv.ParseUint(arg, 10, 64)
	if err != nil || id == 0 {
		return 0, cli.Misuse("expected the number of a lease, as \"lease grant\" prints it, found %q", arg)
	}
	return model.LeaseID(id), nil
}

func leaseGrantVerb() cli.Verb {
	return cli.Verb{
		Name: "lease grant", Args: "TTL", Min: 1, Max: 1,
		Short: "create a lease",
		Long: `Creates a lease and prints its ID. The lease expires when roughly its time to live (TTL) has passed
since it was created or last renewed (see "lease keepalive"). Expiry is delayed while the store
can't commit writes, and when many keys expire together. When the lease expires, the store deletes
its keys (see "put --lease").`,
		Examples: [][2]string{
			{"@ lease grant 30s", "print the ID of a new lease"},
			{"@ put workers/a up --lease $(@ lease grant 30s)", "attach a key to a new lease"},
		},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var conn connect.Flags
			var out output.Format
			conn.Define(flags, "kv")
			out.Define(flags)
			return func(ctx context.Context, call *cli.Call) error {
				ttl, err := units.Duration(call.Args[0])
				if err != nil {
					return cli.Misuse("expected a time such as 30s, found %q", call.Args[0])
				}
				return conn.With(ctx, func(ctx context.Context, c *client.Client) error {
					id, err := c.Grant(ctx, ttl)
					if err != nil {
						return err
					}
					if out == output.JSON {
						return output.WriteJSON(call.Out, map[string]string{"id": fmt.Sprint(id), "ttl": ttl.String()})
					}
					_, err = fmt.Fprintln(call.Out, id)
					return err
				})
			}
		},
	}
}

func leaseKeepaliveVerb() cli.Verb {
	return cli.Verb{
		Name: "lease keepalive", Args: "LEASE", Min: 1, Max: 1,
		Short: "renew a lease until interrupted",
		Long: `Renews LEASE immediately, and then at intervals of a third of its TTL. The command runs until it is
interrupted or finds that the lease has ended. If the first renewal fails, the command exits. If a
later renewal fails, the command retries it. You need the right to read or write each key attached
to the lease. --timeout applies to each renewal.`,
		Examples: [][2]string{
			{"@ lease keepalive 5577006791947779410", "keep the lease's keys alive"},
		},
		Exits: map[int]string{cli.ExitNotFound: "the lease does not exist or has expired"},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var conn connect.Flags
			conn.Define(flags, "kv")
			once := flags.Bool("once", false, "renew the lease once and exit")
			return func(ctx context.Context, call *cli.Call) error {
				id, err := leaseArgument(call.Args[0])
				if err != nil {
					return err
				}
				renew := func() (ttl time.Duration, err error) {
					err = conn.With(ctx, func(ctx context.Context, c *client.Client) error {
						if err := c.KeepAlive(ctx, id); err != nil {
							return err
						}
						status, err := c.LeaseStatus(ctx, id)
						if err != nil {
							return connect.FailedAfter("the lease was renewed", err)
						}
						ttl = status.TTL
						return nil
					})
					return ttl, err
				}
				if *once {
					_, err := renew()
					return err
				}
				return keepRenewing(ctx, renew, call.Err)
			}
		},
	}
}

// keepRenewing renews a lease until ctx is done or the lease has ended. After the first success it
// retries on failure, because a lease survives a period without a leader.
func keepRenewing(ctx context.Context, renew func() (ttl time.Duration, err error), warnings io.Writer) error {
	for renewed, failing := false, false; ; {
		ttl, err := renew()
		switch {
		case cli.Interrupted(ctx):
			return nil
		case err != nil && (!renewed || errors.Is(err, client.ErrLeaseNotFound)):
			return err
		case err != nil && !failing:
			fmt.Fprintf(warnings, "the lease was not renewed; trying again: %v\n", err)
		}
		if failing = err != nil; failing {
			ttl = time.Second
		}
		renewed = true
		select {
		case <-time.After(ttl / 3):
		case <-ctx.Done():
			return nil
		}
	}
}

func leaseRevokeVerb() cli.Verb {
	return cli.Verb{
		Name: "lease revoke", Args: "LEASE", Min: 1, Max: 1,
		Short: "revoke a lease and delete its keys",
		Long:  `Ends LEASE immediately and deletes all keys attached to it, in one revision.`,
		Examples: [][2]string{
			{"@ lease revoke 5577006791947779410", "revoke a lease"},
		},
		Exits: map[int]string{cli.ExitNotFound: "the lease does not exist or has expired"},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var conn connect.Flags
			conn.Define(flags, "kv")
			return func(ctx context.Context, call *cli.Call) error {
				id, err := leaseArgument(call.Args[0])
				if err != nil {
					return err
				}
				return conn.With(ctx, func(ctx context.Context, c *client.Client) error { return c.Revoke(ctx, id) })
			}
		},
	}
}

func leaseListVerb() cli.Verb {
	return cli.Verb{
		Name: "lease list", Args: "[LEASE]", Max: 1,
		Short: "list leases, or one lease's keys",
		Long: `Prints leases, each with its TTL and remaining time. With authentication enabled, the command
requires the right "lease". To see every lease in the store, including those of other users, you
also need the right "read" or "write" on the whole store. With LEASE, the command prints only that
lease, and then its keys, one per line; you need the right to read or write each of those keys.` + connect.WorkHelp,
		Examples: [][2]string{
			{"@ lease list", "list all leases"},
			{"@ lease list 5577006791947779410", "show one lease and its keys"},
		},
		Exits: map[int]string{cli.ExitNotFound: "LEASE does not exist or has expired"},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var conn connect.Flags
			var out output.Format
			conn.Define(flags, "kv")
			out.Define(flags)
			return func(ctx context.Context, call *cli.Call) error {
				var id model.LeaseID
				if len(call.Args) > 0 {
					var err error
					if id, err = leaseArgument(call.Args[0]); err != nil {
						return err
					}
				}
				defer output.StartActivity(&call.Out, &call.Err, "reading").Stop()
				return conn.With(ctx, func(limited context.Context, c *client.Client) error {
					if call.AnyGiven("timeout") { // Otherwise the client limits each page.
						ctx = limited
					}
					list, err := leasesOf(ctx, c, id)
					if err != nil {
						return err
					}
					if out == output.JSON {
						return output.WriteJSON(call.Out, map[string]any{"leases": describeLeases(list)})
					}
					return printLeases(call.Out, list)
				})
			}
		},
	}
}

// leasesOf returns one lease, or all of them if id is 0.
func leasesOf(ctx context.Context, c *client.Client, id model.LeaseID) ([]model.LeaseStatus, error) {
	if id == 0 {
		return c.Leases(ctx)
	}
	one, err := c.LeaseStatus(ctx, id)
	return []model.LeaseStatus{one}, err
}

func describeLeases(list []model.LeaseStatus) []LeaseJSON {
	all := make([]LeaseJSON, len(list))
	for i, l := range list {
		all[i] = LeaseJSON{ID: fmt.Sprint(l.ID), TTL: l.TTL.String(), Left: l.Left.String()}
		for _, key := range l.Keys {
			var k keyJSON
			k.Key, k.KeyBase64 = text.OrBase64(key)
			all[i].Keys = append(all[i].Keys, k)
		}
	}
	return all
}

func printLeases(w io.Writer, list []model.LeaseStatus) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "LEASE\tTTL\tLEFT")
	for _, l := range list {
		fmt.Fprintf(t, "%d\t%v\t%v\n", l.ID, l.TTL, l.Left.Round(100*time.Millisecond))
	}
	err := t.Flush()
	for _, l := range list {
		for _, key := range l.Keys {
			_, keyErr := fmt.Fprintln(w, text.OnLine(key))
			err = errors.Join(err, keyErr)
		}
	}
	return err
}

// leaseFlags are the flags that limit a key's lifetime.
type leaseFlags struct {
	ttl   time.Duration
	lease uint64
}

func (l *leaseFlags) define(flags *flag.FlagSet) {
	flags.DurationVar(&l.ttl, "ttl", 0,
		"attach the key to a new lease with this `TTL`; docs/reference/limits.md gives the valid range")
	flags.Uint64Var(&l.lease, "lease", 0, "attach the key to this `lease`; when a lease ends, its keys are deleted")
}

// options returns the options of the put, with a new lease if --ttl is set. If either flag is set,
// the result is never a permanent key: a value of 0 is an error.
func (l *leaseFlags) options(
	ctx context.Context, c *client.Client, call *cli.Call,
) (opts client.PutOptions, err error) {
	ttl, lease := call.AnyGiven("ttl"), call.AnyGiven("lease")
	switch {
	case ttl && lease:
		return opts, cli.Misuse("expected --ttl or --lease, found both")
	case lease && l.lease == 0:
		return opts, cli.Misuse("--lease is 0, which is no lease: expected a number that \"lease grant\" has printed")
	case ttl:
		opts.Lease, err = c.Grant(ctx, l.ttl)
	default:
		opts.Lease = model.LeaseID(l.lease)
	}
	return opts, err
}
