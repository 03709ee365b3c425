package backup

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/client/backupfile"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/input"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/internal/api/backup"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

const restoreHelp = `Loads keys, values and leases from FILE or standard input into a store. It accepts the output of
"backup", of "range -o json", and of "etcdctl snapshot save" run against LedgerKV. The output of
"range" must include the values, and must not be decoded by --msgpack or cut short by --limit.
Streams are not restored. A consumer is restored only if the store has its stream but lacks the
consumer, or if the input is a range of only @consumers/.

The input's syntax and any checksum are checked before anything is written, so piped input is
buffered in $TMPDIR. The --timeout flag applies to each batch of writes.

The command first raises the store's revision, so that revisions and the fencing tokens of locks do
not go backwards. This step ends the store's watches, discards its history, and needs admin rights.
The command fails if the store's revision would stay below the backup's.

When you restore the output of "range" with --overwrite and without --min-revision, the command does
not always raise the revision. It silently skips that step if the store has already reached the
revision recorded in the file, or if you lack the right to read all keys.

Leases are created with their TTLs and owners; a lease that already exists is renewed instead, if you
have the right to renew it. Keys are restored without their leases if you lack the right "lease", if
the cluster does not support leases, or if the file has no TTLs ("range" prints none).
The keys of locks and elections are then omitted.

The store must have no keys unless you pass --overwrite. With that flag, the command overwrites the
keys that the backup contains, and keeps the store's other keys. Use --overwrite to repeat a restore
that failed or was interrupted.

Users, roles, tokens and quotas are added to the existing ones, which needs admin rights. Replacing
one that differs, or a user's password, needs --overwrite. Users, roles and tokens can be restored
only into the store that holds the cluster's users. If authentication is enabled in the backup, it
is enabled before any key is written, so repeat an interrupted restore as an administrator of the
backup. The command continues with a temporary token, which it sends even without TLS.
To skip users, roles, tokens and quotas, pass --keys-only.`

// StreamsNotRestored is the warning for a backup file of a store that had streams.
const StreamsNotRestored = "the original store had streams, which the backup does not include; " +
	"the consumers of missing streams start anew"

func restoreVerb() cli.Verb {
	return cli.Verb{
		Name: "restore", Args: "[FILE]", Max: 1,
		Short: "restore a backup into a store",
		Long:  restoreHelp,
		Examples: [][2]string{
			{"@ restore store.json", "restore into an empty store"},
			{"@ restore --overwrite store.json", "repeat an interrupted restore"},
			{"gunzip < store.json.gz | @ restore", "read from standard input"},
		},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var conn connect.Flags
			conn.Define(flags, "kv")
			keysOnly := flags.Bool("keys-only", false, "skip users, roles, tokens and quotas")
			overwrite := flags.Bool("overwrite", false,
				"restore even if the store has keys, and overwrite matching keys, users, roles, tokens and quotas")
			skipChecksum := flags.Bool("skip-checksum", false,
				`accept a file written by "backup" even if it does not match its checksum`)
			minRevision := flags.Uint64("min-revision", 0,
				"raise the store to at least this `revision`, and fail if the revision can't be raised")
			allowLower := flags.Bool("allow-lower-revision", false,
				"restore even if revisions and fencing tokens could go back")
			return func(ctx context.Context, call *cli.Call) error {
				c, _, cancel, err := conn.Open(ctx)
				if err != nil {
					return err
				}
				defer cancel()
				defer c.Close()
				name := "standard input"
				if len(call.Args) > 0 && call.Args[0] != "-" {
					f, err := fs.OpenFile(call.Args[0], os.O_RDONLY)
					if err != nil {
						return err
					}
					defer f.Close()
					call.In, name = f, call.Args[0]
				}
				opts := backupfile.RestoreOptions{
					Name: name, Timeout: conn.Timeout, Overwrite: *overwrite, SkipChecksum: *skipChecksum,
					MinRevision: model.Revision(*minRevision), AllowLowerRevision: *allowLower, KeysOnly: *keysOnly,
				}
				if output.IsTerminal(call.Err) {
					progress := output.Unescaped(call.Err)
					opts.Progress = func(keys uint64) { fmt.Fprintf(progress, "%d keys\r", keys) }
				}
				done, err := backupfile.Restore(ctx, c, restoreInput(ctx, call), opts)
				if err != nil {
					return conn.Explain(explainRestore(err, *keysOnly))
				}
				return reportRestored(call, &done)
			}
		},
	}
}

// explainRestore names the flag that overcomes an error.
func explainRestore(err error, keysOnly bool) error {
	switch {
	case errors.Is(err, backup.ErrNotEmpty):
		return errors.New("the store is not empty; use --overwrite to restore anyway, for example after an interruption")
	case errors.Is(err, backup.ErrChecksum):
		return fmt.Errorf("%w; use another backup, or accept this one with --skip-checksum", err)
	case errors.Is(err, backup.ErrLowerRevision):
		return fmt.Errorf("%w; --allow-lower-revision restores anyway", err)
	case errors.Is(err, client.ErrDenied) && !keysOnly:
		return fmt.Errorf("%w; --keys-only restores without users, roles, tokens and quotas", err)
	}
	return err
}

func reportRestored(call *cli.Call, done *backupfile.Restored) error {
	if done.StreamsOmitted {
		fmt.Fprintln(call.Err, StreamsNotRestored)
	}
	for _, warning := range done.Warnings {
		fmt.Fprintln(call.Err, "warning:", warning)
	}
	with := ""
	if done.Leases > 0 {
		with = fmt.Sprintf(" with %d leases", done.Leases)
	}
	if done.Records > 0 {
		with += fmt.Sprintf(", and %d users, roles, tokens and quotas", done.Records)
	}
	_, err := fmt.Fprintf(call.Out, "restored %d keys%s\n", done.Keys, with)
	return err
}

// restoreInput returns standard input. A file is returned as it is, so that it can be read twice.
// Any other input fails once ctx is done.
func restoreInput(ctx context.Context, call *cli.Call) io.Reader {
	if f, ok := call.In.(*os.File); ok {
		if info, err := f.Stat(); err != nil || info.Mode().IsRegular() || info.IsDir() {
			return f
		}
	}
	return input.Reader(ctx, call)
}
