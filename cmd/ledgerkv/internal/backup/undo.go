package backup

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/internal/api/backup"
	"github.com/ledgerkv/ledgerkv/internal/base/text"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/undo"
)

const undoHelp = `In a running store, restores the keys that start with PREFIX to their state at --revision or --time.
The command recreates deleted keys, reverts changed keys, and deletes keys that were created since
then. The "deletes" command lists large deletes, each with the revision to pass to --revision.
Streams are not reverted. Existing consumers are reverted only if PREFIX begins with @consumers/.

The command looks for the past state first in the store's history, then in the backup archive given
by --archive, and then in the retained part of the store's Raft log. With authentication, reading
the log requires a role with the rule "admin *". When using an archive or the log, the command
rebuilds the past state in $TMPDIR, which needs space for the whole store. The history has no
timestamps, so --time always uses an archive or the log. In an archive, --time selects the store that
had the name then, even if that was since dropped. --revision always refers to the present store.

The command restores keys with ordinary writes, which get new revisions. A large undo takes several
transactions, so it is not atomic. You can repeat an interrupted undo while the past state is still
available. Pass the same revision or absolute time. The command skips and reports keys for these
reasons:

  conflict     the key changed after the command had read it
  lease-ended  the key had a lease that has ended; --detach-ended restores the key without a lease
  lock         the key belongs to a lock or an election

With -o json, the command prints one line for each change or skipped key, and then the totals.
--timeout does not limit the total duration of the undo.`

func undoVerb() cli.Verb {
	return cli.Verb{
		Name: "undo", Args: "[PREFIX]", Max: 1,
		Short: "revert the keys under a prefix to an earlier revision or time",
		Long:  undoHelp,
		Examples: [][2]string{
			{"@ undo topics/ --revision 41 --dry-run", "show how topics/ differs from revision 41"},
			{"@ undo topics/ --revision 41 --only-missing", "bring back deleted keys, and keep newer writes"},
			{`@ undo topics/ --time "3h ago" --archive /backups/prod`, "read the past state from an archive"},
		},
		Exits: map[int]string{
			cli.ExitNotFound: "the past state is not available, or the command reads an archive that holds no backup",
			cli.ExitUnequal:  "keys were skipped because of conflicts",
		},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var u undoCommand
			u.past.define(flags)
			u.point.define(flags)
			flags.BoolVar(&u.opts.All, "all", false, "restore all keys instead of a prefix")
			flags.BoolVar(&u.opts.DryRun, "dry-run", false, "print the differences, and change nothing")
			flags.BoolVar(&u.opts.OnlyMissing, "only-missing", false, "only create the keys that are missing now")
			flags.BoolVar(&u.opts.DetachEnded, "detach-ended", false,
				"if a key's lease has ended, restore the key without a lease")
			return u.run
		},
	}
}

// pastFlags are the flags of a command that reads the past of a running store.
type pastFlags struct {
	conn        connect.Flags
	out         output.Format
	archive     archiveFlags
	destination string
	owner       string
}

func (f *pastFlags) define(flags *flag.FlagSet) {
	f.conn.Define(flags, "kv")
	f.out.Define(flags)
	f.archive.define(flags)
	flags.StringVar(&f.destination, "archive", "",
		"read past revisions from this `archive`: a directory or an s3:// URL")
	flags.StringVar(&f.owner, "archive-cluster-id", "",
		"accept an archive of the unrelated cluster with this `ID`, as after a restore from a file")
}

// with calls run with a client, and with the archive if there is one.
func (f *pastFlags) with(
	ctx context.Context, call *cli.Call, run func(*client.Client, *archive.Archive, *output.ProgressLine) error,
) (err error) {
	var from *archive.Archive
	progress := output.NewProgressLine(call.Err, "replaying")
	defer progress.Clear()
	if call.AnyGiven("archive") {
		if from, err = f.archive.open(f.destination, progress); err != nil {
			return err
		}
	} else if call.AnyGiven("identity", "salvage") {
		return cli.Misuse("--identity and --salvage need --archive")
	} else if f.owner != "" {
		return cli.Misuse("--archive-cluster-id needs --archive")
	}
	return f.conn.With(ctx, func(_ context.Context, c *client.Client) error { // without the overall timeout
		err := run(c, from, progress)
		if errors.Is(err, archive.ErrOtherCluster) {
			err = fmt.Errorf("%w, or name its cluster with --archive-cluster-id", err)
		}
		return explainArchive(f.destination, err)
	})
}

type undoCommand struct {
	past  pastFlags
	point pointFlags
	opts  undo.Options
}

func (u *undoCommand) run(ctx context.Context, call *cli.Call) error {
	if err := u.point.check(call); err != nil {
		return err
	}
	if len(call.Args) > 0 {
		u.opts.Prefix = []byte(call.Args[0])
	}
	u.opts.Revision, u.opts.Time = client.Revision(u.point.revision), u.point.time.Time
	switch err := u.opts.Validate(); {
	case u.opts.All == (len(u.opts.Prefix) > 0):
		return cli.Misuse("expected either a PREFIX or --all")
	case !call.AnyGiven("revision", "time"):
		return cli.Misuse(`expected --revision or --time; "deletes" lists the revisions of large deletes`)
	case err != nil:
		return cli.Misuse("%v", err)
	}
	return u.past.with(ctx, call, func(c *client.Client, from *archive.Archive, progress *output.ProgressLine) error {
		w := bufio.NewWriter(call.Out)
		u.opts.Archive = from
		u.opts.ArchiveClusterID = u.past.owner
		u.opts.OnChange = func(change undo.Change) error {
			progress.Clear()
			return u.printChange(w, &change)
		}
		result, err := undo.Prefix(ctx, c, u.opts)
		progress.Clear()
		if err == nil {
			err = u.printResult(w, &result)
		}
		err = errors.Join(err, w.Flush())
		if err == nil && result.Origin == undo.FromArchive && !u.opts.Time.IsZero() {
			if catalog, err := from.Open(ctx); err == nil { // The undo has succeeded either way.
				warnIfUnarchived(call.Err, catalog, c.Group(), u.opts.Time)
			}
		}
		switch conflicts := result.Keys[undo.SkipConflict]; {
		case errors.Is(err, undo.ErrUnavailable):
			return cli.Exit(cli.ExitNotFound, err)
		case err == nil && conflicts > 0:
			return cli.Exit(cli.ExitUnequal, fmt.Errorf(
				"other clients wrote %d keys during the undo; repeat it to overwrite them", conflicts))
		}
		return err
	})
}

// warnIfUnarchived says so if a time is between a store's last backup and its drop.
func warnIfUnarchived(w io.Writer, catalog *archive.Catalog, store string, at time.Time) {
	for _, series := range catalog.Series {
		for _, g := range series.Groups {
			if until := g.Ranges[len(g.Ranges)-1].Until; g.Name == store && at.After(until) && at.Before(g.Dropped) {
				fmt.Fprintf(w, "the dropped store's last backup was at %s; the archive has none of its later writes\n",
					until.UTC().Format(time.RFC3339Nano))
				return
			}
		}
	}
}

// changeJSON is a key that differs, as it is printed.
type changeJSON struct {
	Action    undo.Action  `json:"action"`
	Key       *string      `json:"key,omitempty"`
	KeyBase64 *string      `json:"key_base64,omitempty"`
	Current   *backup.Item `json:"current,omitempty"`
	Past      *backup.Item `json:"past,omitempty"`
}

func (u *undoCommand) printChange(w io.Writer, c *undo.Change) error {
	if u.past.out == output.JSON {
		item := func(i *client.Item) *backup.Item {
			if i == nil {
				return nil
			}
			return new(backup.NewItem(*i, true))
		}
		line := changeJSON{Action: c.Action, Current: item(c.Current), Past: item(c.Past)}
		line.Key, line.KeyBase64 = text.OrBase64(c.Key)
		return output.WriteJSONLine(w, line)
	}
	if !u.opts.DryRun && (c.Action == undo.Create || c.Action == undo.Update || c.Action == undo.Delete) {
		return nil
	}
	_, err := fmt.Fprintf(w, "%s %s: %s -> %s\n",
		c.Action, text.OnLine(c.Key), briefValue(c.Current), briefValue(c.Past))
	return err
}

// briefValue quotes the beginning of an item's value. The item may be nil.
func briefValue(item *client.Item) string {
	const shown = 60
	switch {
	case item == nil:
		return "(none)"
	case len(item.Value) > shown:
		return fmt.Sprintf("%q... (%d bytes)", item.Value[:shown], len(item.Value))
	}
	return strconv.Quote(string(item.Value))
}

func (u *undoCommand) printResult(w io.Writer, r *undo.Result) error {
	if u.past.out == output.JSON {
		return output.WriteJSONLine(w, struct {
			*undo.Result
			DryRun bool `json:"dry_run"`
		}{r, u.opts.DryRun})
	}
	created, updated, deleted := r.Keys[undo.Create], r.Keys[undo.Update], r.Keys[undo.Delete]
	outcome := "restored"
	if u.opts.DryRun {
		outcome = "dry run, nothing was changed; would restore"
	}
	_, err := fmt.Fprintf(w, "%s revision %d from the %s: %d created, %d updated, %d deleted, %d skipped, %d unchanged\n",
		outcome, r.Revision, r.Origin, created, updated, deleted,
		r.Keys[undo.SkipConflict]+r.Keys[undo.SkipLeaseEnded]+r.Keys[undo.SkipLock], r.Unchanged)
	if err == nil && !u.opts.DryRun && created+updated+deleted > 0 {
		_, err = fmt.Fprintf(w, "to revert this, undo to --revision %d\n", r.Before)
	}
	return err
}
