package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/internal/backup"
	"github.com/ledgerkv/ledgerkv/internal/fs"
	"github.com/ledgerkv/ledgerkv/internal/paging"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

func backupVerb() cli.Verb {
	return cli.Verb{
		Name: "backup", Args: "[FILE]", Max: 1,
		Short: "back up a store to a file",
		Long: `Writes all keys and values of a running store, as of one revision, to FILE or standard output. The
format is that of "range -o json", and "restore" reads it. An administrator's backup also includes
the users, roles, quotas and token hashes. Streams are not included; a note says so if there are any.

The data goes to a temporary file ending in .tmp, which is renamed to FILE once it is complete and
flushed. --timeout applies to each MiB. The backup must finish before its revision is compacted (see
keep_history and keep_history_bytes).`,
		Examples: [][2]string{
			{"@ backup store.json", "back up the store"},
			{"@ backup --local store.json", `back up what one node has; if the majority is lost, use "ledger backup"`},
			{"@ backup | gzip > store.json.gz", "compress the backup; it is complete if ledgerkv exits with 0"},
		},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var conn connection
			var read readFlags
			conn.define(flags, "kv")
			read.define(flags, &conn)
			return func(ctx context.Context, call *cli.Call) error {
				level, err := read.level(call)
				if err != nil {
					return err
				}
				c, limited, cancel, err := conn.open(ctx)
				if err != nil {
					return err
				}
				defer cancel()
				defer c.Close()
				if read.local {
					if err := checkApplied(ctx, c, conn.group); err != nil {
						return conn.explain(err)
					}
				}
				state, err := accessForBackup(limited, c, read.local, call.Err)
				if err != nil {
					return conn.explain(err)
				}
				list, err := c.Streams(limited, model.StreamListOptions{Limit: 1, Level: level})
				// An older node has no streams. A user who may not list them may not read all keys either.
				if err != nil && !errors.Is(err, client.ErrUnsupported) && !errors.Is(err, client.ErrDenied) {
					return conn.explain(err)
				}
				extras := backup.Extras{Access: state, StreamsOmitted: len(list.Streams) > 0}
				if extras.StreamsOmitted {
					fmt.Fprintln(call.Err, streamsNote+`; export the messages with "stream tail"`)
				}
				return conn.explain(backupTo(ctx, c, level, extras, call.Args, call.Out))
			}
		},
	}
}

const streamsNote = "the store has streams; the backup has neither their messages nor their retention"

// accessForBackup gives the users, roles, tokens and quotas, or nil, and says why, if they can't be
// had.
func accessForBackup(ctx context.Context, c *client.Client, local bool, notes io.Writer) (*access.State, error) {
	if local {
		fmt.Fprintln(notes, "the backup has no users, roles, tokens and quotas, as these need a leader")
		return nil, nil
	}
	state, _, err := c.Access(ctx)
	switch {
	case errors.Is(err, client.ErrDenied):
		fmt.Fprintln(notes, "the backup has no users, roles, tokens and quotas, as these need the right admin")
		return nil, nil
	case errors.Is(err, client.ErrUnsupported): // nodes of an older version have none
		return nil, nil
	}
	return state, err
}

// checkApplied refuses a backup without a leader where nodes have applied less than their disks
// hold. A node that was restarted without a majority has applied next to nothing, and only a leader
// can say whether the rest is committed.
func checkApplied(ctx context.Context, c *client.Client, group string) error {
	nodes, err := c.Status(ctx)
	for _, n := range nodes {
		for _, g := range n.Groups {
			if g.Name == group && g.Leader == "" && g.Applied < g.Synced {
				return fmt.Errorf("%s has applied the log up to entry %d, its disk holds %d, and it knows no leader that could say whether the rest counts. Wait for one; "+
					"if the majority is lost for good, stop the node and take everything: ledgerkv ledger backup %s", n.ID, g.Applied, g.Synced, shellQuoted(n.Dir))
			}
		}
	}
	return err
}

// backupTo writes a store's content to the file that args names, or to out.
func backupTo(
	ctx context.Context, store paging.Store, level client.ReadLevel, extras backup.Extras, args []string, out io.Writer,
) error {
	name := "-"
	if len(args) > 0 {
		name = args[0]
	}
	return writeOutput(name, out, func(w io.Writer) (string, error) {
		all, err := backup.Write(ctx, store, level, extras, w)
		return fmt.Sprintf("%d keys at revision %d", all.Count, all.Revision), err
	})
}

// writeOutput calls write for the named file, or for out if the name is "-". A regular file gets its
// name when it is complete and durable, and then the summary is printed to out.
func writeOutput(name string, out io.Writer, write func(io.Writer) (summary string, err error)) error {
	if name == "-" {
		_, err := write(out)
		return err
	}
	name, direct, err := target(name)
	if err != nil {
		return err
	}
	if direct != nil {
		_, err := write(direct)
		return errors.Join(err, direct.Close())
	}
	f, err := os.CreateTemp(filepath.Dir(name), filepath.Base(name)+".*.tmp") // another backup to the same file may be under way
	if err != nil {
		return err
	}
	summary, err := write(f)
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	if err := os.Rename(f.Name(), name); err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	if err := fs.OS.SyncDir(filepath.Dir(name)); err != nil {
		return err
	}
	_, err = fmt.Fprintf(out, "wrote %s: %s\n", name, summary)
	return err
}

// target resolves links to the file that a backup replaces. A pipe or a device is opened instead,
// as it can't be replaced.
func target(name string) (file string, direct *os.File, err error) {
	info, err := os.Stat(name)
	switch {
	case errors.Is(err, os.ErrNotExist):
		if to, err := os.Readlink(name); err == nil {
			return "", nil, fmt.Errorf("%s is a link to %s, which is not there: is a disk not mounted?", name, to)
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
