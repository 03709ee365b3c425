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

const undoHelp = `In a running store, restores the keys that start with a PREFIX to their state at --revision or --time.
A table's prefix is its name and a slash. The "deletes" command lists large deletes, each with its
prefixes and the revision to pass to --revision.

The command recreates deleted keys. If other keys were changed or created since then, it prints their
numbers and writes nothing. Pass --only-missing to keep those keys, or --overwrite to revert and
delete them. Streams are not reverted, and consumers only if a PREFIX begins with @consumers/.

The command looks for the past state first in the store's history, then in the backup archive given
by --archive, and then in the retained part of the store's Raft log. With authentication, reading
the log requires a role with the rule "admin *". When using an archive or the log, the command
rebuilds the past state in $TMPDIR, which needs space for the whole store. The history has no
timestamps, so --time always uses an archive or the log. If another store had the name at that time,
the command needs --former-store. --revision always refers to the present store.

The command restores keys with ordinary writes, which get new revisions. A large undo takes several
transactions, so it is not atomic. You can repeat an interrupted undo while the past state is still
available. Pass the same revision or absolute time. The command skips and reports keys for these
reasons:

  conflict     the key changed after the command had read it
  lease-ended  the key had a lease that has ended; --detach-ended restores the key without a lease
  lock         the key belongs to a lock or an election
  consumer     the key's consumer was deleted and no PREFIX names it, or it exists and --only-missing is set

With -o json, the command prints one line for each change or skipped key, and then the totals.
--timeout does not limit the total duration of the undo.`

func undoVerb() cli.Verb {
	return cli.Verb{
		Name: "undo", Args: "[PREFIX...]", Max: -1,
		Short: "revert the keys under a prefix to an earlier revision or time",
		Long:  undoHelp,
		Examples: [][2]string{
			{"@ undo topics/ --revision 41 --dry-run", "show how topics/ differs from revision 41"},
			{"@ undo topics/ --revision 41 --only-missing", "bring back deleted keys, and keep newer writes"},
			{"@ undo orders/ customers/ --revision 41 --overwrite", "take two tables back, and discard newer writes"},
			{`@ undo topics/ --time "3h ago" --archive /backups/prod`, "read the past state from an archive"},
		},
		Exits: map[int]string{
			cli.ExitNotFound: "the past state is not available, or the command reads an archive that holds no backup",
			cli.ExitUnequal:  "the undo needs --only-missing or --overwrite, or keys were skipped because of conflicts",
		},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var u undoCommand
			u.past.define(flags)
			u.point.define(flags)
			flags.BoolVar(&u.opts.All, "all", false, "restore all keys instead of a prefix")
			flags.BoolVar(&u.opts.DryRun, "dry-run", false, "print the differences, and change nothing")
			flags.BoolVar(&u.opts.OnlyMissing, "only-missing", false, "only create the keys that are missing now")
			flags.BoolVar(&u.opts.Overwrite, "overwrite", false,
				"also revert the keys that were changed, and delete those that were created")
			flags.BoolVar(&u.formerStore, "former-store", false,
				"let --time select a store in --archive that had the name then, and was dropped, replaced or recovered")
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
	// formerStore joins opts with the archive, without which it is invalid.
	formerStore bool
}

func (u *undoCommand) run(ctx context.Context, call *cli.Call) error {
	if err := u.point.check(call); err != nil {
		return err
	}
	for _, prefix := range call.Args {
		u.opts.Prefixes = append(u.opts.Prefixes, []byte(prefix))
	}
	u.opts.Revision, u.opts.Time = client.Revision(u.point.revision), u.point.time.Time
	switch err := u.opts.Validate(); {
	case u.opts.All == (len(call.Args) > 0):
		return cli.Misuse("expected either a PREFIX or --all")
	case !call.AnyGiven("revision", "time"):
		return cli.Misuse(`expected --revision or --time; "deletes" lists the revisions of large deletes`)
	case u.opts.OnlyMissing && u.opts.Overwrite:
		return cli.Misuse("expected either --only-missing or --overwrite")
	case u.formerStore && (!call.AnyGiven("time") || !call.AnyGiven("archive")):
		return cli.Misuse("--former-store needs --time and --archive")
	case err != nil:
		return cli.Misuse("%v", err)
	}
	return u.past.with(ctx, call, func(c *client.Client, from *archive.Archive, progress *output.ProgressLine) error {
		w := bufio.NewWriter(call.Out)
		u.opts.Archive = from
		u.opts.FormerStore = u.formerStore
		u.opts.ArchiveClusterID = u.past.owner
		u.opts.OnChange = func(change undo.Change) error {
			progress.Clear()
			return u.printChange(w, &change)
		}
		result, err := undo.Prefix(ctx, c, u.opts)
		progress.Clear()
		refused := errors.Is(err, undo.ErrOverwrite)
		if err == nil || refused {
			err = u.printResult(w, &result, refused)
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
		case errors.Is(err, undo.ErrFormerStore):
			return fmt.Errorf("%w; to copy its keys into the present store, pass --former-store", err)
		case err != nil:
			return err
		case refused:
			return cli.Exit(cli.ExitUnequal, errors.New(askForChoice(&result)))
		case conflicts > 0:
			return cli.Exit(cli.ExitUnequal, fmt.Errorf(
				"other clients wrote %d keys during the undo, and those were kept; --overwrite reverts them", conflicts))
		case !u.opts.Overwrite && result.Keys[undo.Update]+result.Keys[undo.Delete] > 0: // in a dry run
			fmt.Fprintln(call.Err, askForChoice(&result))
		}
		return nil
	})
}

// askForChoice describes an undo that would discard later writes.
func askForChoice(r *undo.Result) string {
	return fmt.Sprintf("this undo would overwrite %d and delete %d keys that were written after revision %d; "+
		"pass --only-missing to keep them, or --overwrite to discard them",
		r.Keys[undo.Update], r.Keys[undo.Delete], r.Revision)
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

func (u *undoCommand) printResult(w io.Writer, r *undo.Result, refused bool) error {
	if u.past.out == output.JSON {
		return output.WriteJSONLine(w, struct {
			*undo.Result
			DryRun  bool `json:"dry_run"`
			Refused bool `json:"refused,omitempty"`
		}{r, u.opts.DryRun, refused})
	}
	created, updated, deleted := r.Keys[undo.Create], r.Keys[undo.Update], r.Keys[undo.Delete]
	outcome := "restored"
	if u.opts.DryRun {
		outcome = "dry run, nothing was changed; would restore"
	} else if refused {
		outcome = "refused, nothing was changed; would restore"
	}
	skipped := r.Keys[undo.SkipConflict] + r.Keys[undo.SkipLeaseEnded] + r.Keys[undo.SkipLock] +
		r.Keys[undo.SkipConsumer]
	_, err := fmt.Fprintf(w, "%s revision %d from the %s: %d created, %d updated, %d deleted, %d skipped, %d unchanged\n",
		outcome, r.Revision, r.Origin, created, updated, deleted, skipped, r.Unchanged)
	if err == nil && !u.opts.DryRun && !refused && created+updated+deleted > 0 {
		_, err = fmt.Fprintf(w, "to revert this, undo to --revision %d\n", r.Before)
	}
	return err
}
