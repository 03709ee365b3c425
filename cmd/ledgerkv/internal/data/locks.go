package data

import (
	"context"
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
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/scan/inspect"
	"github.com/ledgerkv/ledgerkv/internal/base/text"
)

func locksVerb() cli.Verb {
	return cli.Verb{
		Name: "locks", Args: "[PREFIX]", Max: 1,
		Short: "list locks and elections with their holders and waiters",
		Long: `Lists the locks and elections that were created with "ledgerkv lock", the Go package kv/coord or
etcd's concurrency package. PREFIX selects them by the start of their name. The command adds "/" to
each name before comparing, so the prefix "jobs/" matches both "jobs/billing" and "jobs". Only locks
whose keys you may read are listed.

The command prints the host, process, user and lease of each lock's holder and waiters. A dash marks
an unknown or empty field. For the maximum number of waiters shown, see docs/reference/limits.md. The column
SINCE shows when the holder acquired the lock. For a waiter, and for a holder whose acquisition time
is unknown, SINCE shows when the client asked for the lock.

To release a lock whose holder hangs, revoke the holder's lease with "ledgerkv lease revoke".

--timeout applies to each request.`,
		Examples: [][2]string{
			{"@ locks", "list the locks"},
			{"@ locks jobs/billing", "show who holds jobs/billing"},
		},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var conn connect.Flags
			var out output.Format
			conn.Define(flags, "kv")
			out.Define(flags)
			limit := flags.Int("limit", 1000, "maximum `number` of locks to list")
			return func(ctx context.Context, call *cli.Call) error {
				if *limit < 1 {
					return cli.Misuse("--limit: expected 1 or more, found %d", *limit)
				}
				args := rpc.LocksArgs{Limit: *limit}
				if len(call.Args) > 0 {
					args.Prefix = []byte(call.Args[0])
				}
				return conn.With(ctx, func(_ context.Context, c *client.Client) error {
					locks, more, err := listLocks(ctx, c, &conn, args, call.Err)
					if err != nil {
						return err
					}
					if out == output.JSON {
						return output.WriteJSON(call.Out, map[string]any{"locks": describeLocks(locks), "more": more})
					}
					if more {
						defer fmt.Fprintln(call.Err, "there are more locks; raise --limit, or give a longer PREFIX")
					}
					return printLocks(call.Out, locks)
				})
			}
		},
	}
}

// listLocks reads the locks from the leader, and asks every node what it knows about their waiters.
func listLocks(
	ctx context.Context, c *client.Client, conn *connect.Flags, args rpc.LocksArgs, stderr io.Writer,
) (locks []rpc.Lock, more bool, err error) {
	var nodes *connect.Replicas
	progress := output.NewProgressLine(stderr, "")
	readPage := func() (page rpc.LocksResult, err error) {
		limited, cancel := context.WithTimeout(ctx, conn.Timeout)
		defer cancel()
		err = c.Internal().Call(limited, "", conn.Group, rpc.VerbLocks, &args, &page)
		if err == nil && len(page.Locks) > 0 && nodes == nil {
			nodes, err = connect.FindReplicas(ctx, c, conn.Group)
		}
		if err != nil || len(page.Locks) == 0 {
			return page, err
		}
		// Nodes that fail are named in a warning, and what only they know shows as unknown.
		answers, _ := connect.AskReplicas[rpc.HoldersResult](ctx, nodes, rpc.VerbHolders, inspect.HoldersOf(page.Locks))
		for _, a := range answers {
			if err := inspect.MergeHolders(page.Locks, a); err != nil {
				return page, err
			}
		}
		return page, ctx.Err()
	}
	for more = true; more && args.Limit > 0 && err == nil; {
		var page rpc.LocksResult
		page, err = readPage()
		locks, more = append(locks, page.Locks...), page.More
		args.After, args.Limit = page.Next, args.Limit-len(page.Locks)
		progress.Show(fmt.Sprintf("read %d locks", len(locks)))
	}
	progress.Clear()
	if nodes != nil {
		nodes.Warn(stderr)
	}
	return locks, more, err
}

// LockJSON is a lock, as it is printed.
type LockJSON struct {
	Name       *string      `json:"name,omitempty"`
	NameBase64 *string      `json:"name_base64,omitempty"`
	Holder     waiterJSON   `json:"holder"`
	Waiters    []waiterJSON `json:"waiters"`
	// Waiting counts the waiters, including those that are not listed.
	Waiting int `json:"waiting"`
}

type waiterJSON struct {
	clientJSON
	Since     time.Time `json:"since,omitzero"`
	Requested time.Time `json:"requested,omitzero"`
	// Lease is a string, as many readers of JSON round large numbers.
	Lease       string  `json:"lease"`
	Token       uint64  `json:"token"`
	Key         *string `json:"key,omitempty"`
	KeyBase64   *string `json:"key_base64,omitempty"`
	Value       *string `json:"value,omitempty"`
	ValueBase64 *string `json:"value_base64,omitempty"`
}

// since returns when a waiter acquired its lock, or else when it requested it.
func since(w *rpc.Waiter) time.Time {
	if w.Acquired.IsZero() {
		return w.Requested.UTC()
	}
	return w.Acquired.UTC()
}

func describeLocks(locks []rpc.Lock) []LockJSON {
	out := []LockJSON{}
	for _, l := range locks {
		var all []waiterJSON
		for _, w := range l.Waiters {
			x := waiterJSON{clientJSON: describeClient(w.Client), Since: since(&w), Requested: w.Requested.UTC(),
				Lease: strconv.FormatUint(w.Lease, 10), Token: w.Token}
			x.Key, x.KeyBase64 = text.OrBase64(w.Key)
			if len(w.Value) > 0 {
				x.Value, x.ValueBase64 = text.OrBase64(w.Value)
			}
			all = append(all, x)
		}
		if len(all) > 0 {
			lock := LockJSON{Holder: all[0], Waiters: all[1:], Waiting: l.Total - 1}
			lock.Name, lock.NameBase64 = text.OrBase64(l.Name)
			out = append(out, lock)
		}
	}
	return out
}

func printLocks(w io.Writer, locks []rpc.Lock) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintf(t, "LOCK\tSTATE\tSINCE\t%s\tLEASE\tTOKEN\tVALUE\n", clientColumns)
	for _, l := range locks {
		state := "holds"
		for _, x := range l.Waiters {
			when := "-"
			if at := since(&x); !at.IsZero() {
				when = at.Format(time.RFC3339)
			}
			fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%d\t%d\t%s\n", text.OnLine(l.Name), state, when,
				describeClient(x.Client).columns(), x.Lease, x.Token, output.OrDash(string(x.Value)))
			state = "waits"
		}
		if rest := l.Total - len(l.Waiters); rest > 0 {
			fmt.Fprintf(t, "%s\t%d more\t-\t%s\t-\t-\t-\n", text.OnLine(l.Name), rest, clientJSON{}.columns())
		}
	}
	return t.Flush()
}
