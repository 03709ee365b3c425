package data

import (
	"context"
	"flag"
	"fmt"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/input"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/internal/api/backup"
	"github.com/ledgerkv/ledgerkv/internal/api/streams/consumerkeys"
	"github.com/ledgerkv/ledgerkv/internal/base/logging"
	"github.com/ledgerkv/ledgerkv/internal/base/text"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

func putVerb() cli.Verb {
	return cli.Verb{
		Name: "put", Args: "KEY VALUE", Min: 2, Max: 2,
		Short: "set a key",
		Long: `Sets KEY to VALUE and prints the store's new revision. When the command succeeds, a majority of the
voters has the write on disk. If an error says that the outcome is unknown, the write may still take
effect; read the key before you retry.

If VALUE is -, the command stores standard input byte for byte, including any newline that echo or
PowerShell adds.`,
		Examples: [][2]string{
			{"@ put topics/orders 'partitions=8'", "set a key"},
			{"@ put blob - < picture.png", "read the value from standard input"},
			{"@ put workers/a up --ttl 30s", "attach the key to a new lease of 30 s"},
			{"@ put -- -k -1", "use a key and a value that start with a dash"},
		},
		Exits: map[int]string{cli.ExitNotFound: "the lease does not exist or has expired"},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var conn connect.Flags
			var out output.Format
			var lives leaseFlags
			conn.Define(flags, "kv")
			out.Define(flags)
			lives.define(flags)
			return func(ctx context.Context, call *cli.Call) error {
				value, err := input.Argument(ctx, call, call.Args[1], input.ValueLimit)
				if err != nil {
					return err
				}
				return conn.With(ctx, func(ctx context.Context, c *client.Client) error {
					opts, err := lives.options(ctx, c, call)
					if err != nil {
						return err
					}
					revision, err := c.PutWith(ctx, []byte(call.Args[0]), value, opts)
					if err != nil {
						return err
					}
					input.WarnHiddenCharacters(call, "KEY", "VALUE")
					return printRevision(call, out, revision)
				})
			}
		},
	}
}

func printRevision(call *cli.Call, out output.Format, revision model.Revision) error {
	if out == output.JSON {
		return output.WriteJSON(call.Out, map[string]uint64{"revision": uint64(revision)})
	}
	_, err := fmt.Fprintf(call.Out, "revision %d\n", revision)
	return err
}

func revisionFlag(flags *flag.FlagSet) *uint64 {
	return flags.Uint64("revision", 0, "read the store as of this `revision` (default the latest)")
}

func getVerb() cli.Verb {
	return cli.Verb{
		Name: "get", Args: "KEY", Min: 1, Max: 1,
		Short: "print a key's value",
		Long: `Prints the value of KEY. If the output is a file or pipe, the command by default writes the value
byte for byte. On a terminal, the command escapes invalid UTF-8 and control characters other than
tab and newline, and ends the output with a newline. With -o json the command also prints the key's
version (a write counter), and the revisions at which the key was created and last changed. With
--msgpack, the command fails if it cannot decode the value. To read a table's row, use "table get".

The read is linearizable by default: it sees every write that completed before it began.`,
		Examples: [][2]string{
			{"@ get topics/orders", "print a value"},
			{"@ get topics/orders -o json", "include the revisions"},
			{"@ get config/app --msgpack", "print a MessagePack value as JSON"},
			{"@ get topics/orders --revision 7", "print the value as of revision 7"},
			{"@ get topics/orders --at-least 7 --nearest", "read from any node that has reached revision 7"},
		},
		Exits: map[int]string{cli.ExitNotFound: "the key does not exist"},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var conn connect.Flags
			var out output.Format
			var read connect.ReadFlags
			var values valueFormat
			values.define(flags)
			conn.Define(flags, "kv")
			out.Define(flags)
			conn.DefineDir(flags)
			read.Define(flags, &conn)
			revision := revisionFlag(flags)
			return func(ctx context.Context, call *cli.Call) error {
				level, err := read.Level(call)
				if err != nil {
					return err
				}
				return conn.Read(ctx, call, func(ctx context.Context, c model.DB) error {
					opts := client.GetOptions{Level: level, Revision: model.Revision(*revision)}
					r, err := c.GetWith(ctx, []byte(call.Args[0]), opts)
					if err != nil {
						return fmt.Errorf("%s: %w", briefKey(call.Args[0]), err)
					}
					return values.printGet(call.Out, out, r)
				})
			}
		},
	}
}

func delVerb() cli.Verb {
	return cli.Verb{
		Name: "del", Args: "KEY", Max: 1,
		Short: "delete keys",
		Long: `Deletes KEY. With --prefix, deletes every key that starts with KEY. Prints the number of deleted
keys and the store's revision. A large delete is split over several revisions and is not atomic; see
docs/reference/limits.md.

An empty KEY is an error, which guards against an unset shell variable. To delete every key, use
--all.` + connect.WorkHelp,
		Examples: [][2]string{
			{"@ del topics/orders", "delete a key"},
			{"@ del --prefix topics/", "delete all keys that start with topics/"},
			{"@ del --all", "delete every key, but keep streams and their consumers"},
		},
		Exits: map[int]string{cli.ExitNotFound: "the key does not exist (never returned with --prefix or --all)"},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var conn connect.Flags
			var out output.Format
			conn.Define(flags, "kv")
			out.Define(flags)
			prefix := flags.Bool("prefix", false, "delete every key that starts with KEY")
			all := flags.Bool("all", false, "delete every key outside @consumers/; omit KEY")
			return func(ctx context.Context, call *cli.Call) error {
				var key []byte
				switch {
				case *all && (len(call.Args) > 0 || *prefix):
					return cli.Misuse("expected --all, or a KEY, found both")
				case !*all && len(call.Args) == 0:
					return cli.Misuse("expected the arguments KEY, found none")
				case *prefix && call.Args[0] == "":
					return cli.Misuse("KEY is empty, which with --prefix would remove every key: " +
						"is a variable unset? To delete every key, use --all")
				case !*all:
					key = []byte(call.Args[0])
				}
				if *prefix || *all {
					return deleteMany(ctx, call, &conn, out, key)
				}
				return conn.With(ctx, func(ctx context.Context, c *client.Client) error {
					r, err := c.Delete(ctx, key)
					if err == nil {
						err = printDeleted(call, out, r)
					}
					if err == nil && r.Deleted == 0 {
						return cli.Exit(cli.ExitNotFound, fmt.Errorf("%s: %w", briefKey(key), client.ErrNotFound))
					}
					return err
				})
			}
		},
	}
}

// deleteMany deletes the keys that begin with prefix or, if that is nil, all keys but those of consumers.
func deleteMany(ctx context.Context, call *cli.Call, conn *connect.Flags, out output.Format, prefix []byte) error {
	return conn.WithLengthyWork(ctx, call, func(ctx context.Context, c *client.Client, w *connect.Work) error {
		spans := []model.Span{{From: prefix, To: model.PrefixEnd(prefix)}}
		remove := func() (model.DeleteResult, error) { return c.DeletePrefix(ctx, prefix) }
		if prefix == nil {
			others := consumerkeys.Others()
			spans = others[:]
			remove = func() (model.DeleteResult, error) { return consumerkeys.DeleteOthers(ctx, c) }
		}
		r, err := watchDelete(ctx, c, w, spans, remove)
		if err != nil {
			return err
		}
		return printDeleted(call, out, r)
	})
}

func printDeleted(call *cli.Call, out output.Format, r model.DeleteResult) error {
	if out == output.JSON {
		return output.WriteJSON(call.Out, map[string]uint64{"deleted": r.Deleted, "revision": uint64(r.Revision)})
	}
	_, err := fmt.Fprintf(call.Out, "deleted %d, revision %d\n", r.Deleted, r.Revision)
	return err
}

func casVerb() cli.Verb {
	return cli.Verb{
		Name: "cas", Args: "KEY --mod-revision N VALUE", Min: 2, Max: 2,
		Short: "set a key if it has not changed (compare-and-swap)",
		Long: `Sets KEY to VALUE if the key was last changed at revision N. To find the revision of a key's last
change, run "get -o json" and read mod_revision. With N = 0, the key must not exist. If the
comparison fails, the command changes nothing and prints the key's current value, if any.

If VALUE is -, the command reads the value from standard input.`,
		Examples: [][2]string{
			{"@ cas lock --mod-revision 0 alice", "create a key that must not exist yet"},
			{"@ cas topics/orders --mod-revision 7 'partitions=16'",
				"update a key that was last changed at revision 7"},
		},
		Exits: map[int]string{cli.ExitUnequal: "the comparison failed, so nothing was changed"},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var conn connect.Flags
			var out output.Format
			conn.Define(flags, "kv")
			out.Define(flags)
			expected := flags.Uint64("mod-revision", 0, "expected `revision` of the key's last change (required)")
			return func(ctx context.Context, call *cli.Call) error {
				if !call.AnyGiven("mod-revision") {
					return cli.Misuse("--mod-revision is required: " +
						"the revision of the key's last change, 0 if it must not exist")
				}
				value, err := input.Argument(ctx, call, call.Args[1], input.ValueLimit)
				if err != nil {
					return err
				}
				return conn.With(ctx, func(ctx context.Context, c *client.Client) error {
					r, err := c.CompareAndSwap(ctx, []byte(call.Args[0]), model.Revision(*expected), value)
					if err == nil {
						err = printSwap(call, out, r)
					}
					if err == nil && r.Swapped {
						input.WarnHiddenCharacters(call, "KEY", "VALUE")
					}
					if err == nil && !r.Swapped {
						return cli.Exit(cli.ExitUnequal, nil)
					}
					return err
				})
			}
		},
	}
}

func printSwap(call *cli.Call, out output.Format, r model.SwapResult) error {
	if out == output.JSON {
		answer := struct {
			Swapped  bool         `json:"swapped"`
			Revision uint64       `json:"revision"`
			Current  *backup.Item `json:"current,omitempty"`
		}{Swapped: r.Swapped, Revision: uint64(r.Revision)}
		if r.Found {
			item := backup.NewItem(r.Current, true)
			answer.Current = &item
		}
		return output.WriteJSON(call.Out, answer)
	}
	var err error
	switch {
	case r.Swapped:
		_, err = fmt.Fprintf(call.Out, "swapped, revision %d\n", r.Revision)
	case r.Found:
		_, err = fmt.Fprintf(call.Out, "not swapped: mod revision %d, value %s\n",
			r.Current.ModRevision, text.OnLine(r.Current.Value))
	default:
		_, err = fmt.Fprintf(call.Out, "not swapped: the key does not exist\n")
	}
	return err
}

// briefKey returns a key for an error message.
func briefKey[T string | []byte](key T) string { return text.OnLine([]byte(logging.Brief(key))) }
