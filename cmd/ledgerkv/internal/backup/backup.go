package backup

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/ledgerkv/ledgerkv/client/backupfile"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/internal/api/backup"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
)

const keysOnlyUsage = "leave out the store's streams and their jobs, instead of failing"

func backupVerb() cli.Verb {
	return cli.Verb{
		Name: "backup", Args: "[FILE]", Max: 1,
		Short: "back up a store to a file",
		Long: `Writes all keys and values of a running store, as of one revision, to FILE or standard output. The
backup is JSON with a checksum; load it with "restore". The backup includes the keys' leases, which
needs the right "lease". If you have admin rights and do not pass --local, the
backup also includes the store's users, roles, quotas and token hashes.

The file can't hold streams, so the command fails for a store that has any, unless you pass
--keys-only. For streams and their jobs, an incremental backup, or a backup of the whole cluster, use
"backup create".

Unless FILE is a pipe, a device or "-", it is written under a temporary name ending in .tmp, and
renamed once it is complete and flushed. The command reads the keys in pages, and --timeout applies
to each page, not to the whole backup.`,
		Examples: [][2]string{
			{"@ backup store.json", "back up the store"},
			{"@ backup --local store.json", "back up one replica, which may be out of date; this can fail without a leader"},
			{"@ backup | gzip > store.json.gz", "compress the backup; it is complete if ledgerkv exits with 0"},
		},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var conn connect.Flags
			var read connect.ReadFlags
			conn.Define(flags, "kv")
			read.Define(flags, &conn)
			allowMissing := flags.Bool("allow-missing-leases", false,
				"succeed even if the leases can't be listed; restored keys then never expire")
			keysOnly := flags.Bool("keys-only", false, keysOnlyUsage)
			return func(ctx context.Context, call *cli.Call) error {
				level, err := read.Level(call)
				if err != nil {
					return err
				}
				c, _, cancel, err := conn.Open(ctx)
				if err != nil {
					return err
				}
				defer cancel()
				defer c.Close()
				activity := output.StartActivity(&call.Out, &call.Err, "backing up")
				defer activity.Stop()
				opts := backupfile.WriteOptions{Level: level, AllowMissingLeases: *allowMissing, KeysOnly: *keysOnly}
				err = backupTo(call.Args, call.Out, call.Err, func(w io.Writer) (backup.Found, error) {
					written, err := backupfile.Write(ctx, c, &reportingWriter{w: w, activity: activity}, opts)
					for _, warning := range written.Warnings {
						fmt.Fprintln(call.Err, warning)
					}
					return backup.Found{Revision: uint64(written.Revision), Count: written.Keys}, err
				})
				if unapplied, ok := errors.AsType[*backup.UnappliedError](err); ok {
					return fmt.Errorf("%w; if the majority is lost for good, stop the node and run: ledgerkv recover %s",
						err, output.ShellQuoted(unapplied.Dir))
				}
				return conn.Explain(err)
			}
		},
	}
}

// reportingWriter shows how much of a backup has been written.
type reportingWriter struct {
	w        io.Writer
	activity *output.Activity
	bytes    int64
}

// Write implements io.Writer.
func (r *reportingWriter) Write(p []byte) (int, error) {
	n, err := r.w.Write(p)
	r.bytes += int64(n)
	r.activity.Set("wrote " + output.DescribeBytes(r.bytes))
	return n, err
}

// StreamsNote warns that a backup file lacks the store's streams.
const StreamsNote = backup.StreamsNote

// backupTo calls write for the file that args names, or for out if there is none or it is "-". A
// regular file is renamed into place once it is complete and durable, and then a summary is printed
// to out.
func backupTo(args []string, out, warnings io.Writer, write func(io.Writer) (backup.Found, error)) error {
	if len(args) == 0 || args[0] == "-" {
		_, err := write(out)
		return err
	}
	name, direct, err := target(args[0])
	if err != nil {
		return err
	}
	if direct != nil {
		_, err := write(direct)
		return errors.Join(err, direct.Close())
	}
	var all backup.Found
	err = output.ReplaceFile(name, func(f *os.File) (err error) {
		all, err = write(f)
		return err
	})
	if err != nil {
		return err
	}
	if err := fs.MissingDirSync(fs.OS, filepath.Dir(name)); err != nil {
		fmt.Fprintln(warnings, "warning:", err)
	}
	_, err = fmt.Fprintf(out, "wrote %s: %d keys at revision %d\n", name, all.Count, all.Revision)
	return err
}

// target resolves links to the file that a backup replaces. A pipe or a device is opened instead,
// as it can't be replaced.
func target(name string) (file string, direct *os.File, err error) {
	info, err := os.Stat(name)
	switch {
	case errors.Is(err, os.ErrNotExist):
		if to, err := os.Readlink(name); err == nil {
			return "", nil, fmt.Errorf("%s is a link to %s, which does not exist: is a disk not mounted?", name, to)
		}
		return name, nil, nil
	case err != nil:
		return "", nil, err
	case info.IsDir():
		return "", nil, fmt.Errorf("%s is a directory: expected the name of a file", name)
	case !info.Mode().IsRegular():
		direct, err = os.OpenFile(name, os.O_WRONLY, 0)
		return name, direct, err
	}
	file, err = filepath.EvalSymlinks(name)
	return file, nil, err
}
