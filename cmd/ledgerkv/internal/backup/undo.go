package backup

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/internal/api/backup"
	"github.com/ledgerkv/ledgerkv/internal/base/text"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/undo"
)

const undoHelp = `In a running store, takes back the delete that --delete names, and nothing else. The "deletes" command
prints that line for each large delete. Keys that were written or deleted again since stay as they are.

With --revision or --time, the command instead restores the keys that start with a PREFIX to their state
then. If other keys were changed or created since, it prints their numbers and writes nothing. Pass
--only-missing to keep those keys, or --overwrite to revert and delete them. If the missing keys went in
several deletes, it lists those and writes nothing, unless you pass --revive-all or --overwrite.

With --table, the arguments are the leading fields of the rows' keys, as for "table rows". A PREFIX or
--table also narrows --delete. Rows return with their index entries, and rows and keys with their
deadlines. Streams are not reverted, and consumers only by --delete or a PREFIX under @consumers/.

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

  lease-ended       the key would be gone by now, with its TTL or lease
  lock              the key belongs to a lock or an election
  conflict          the key changed after the command had read it
  duplicate         another row now has one of the row's unique values
  deadline-unknown  the key's lease has ended, and no log shows whether it had expired
  consumer          the key's consumer exists, or was deleted and no PREFIX names it

It fails if it has skipped a key that would still exist.

With -o json, the command prints one line for each change or skipped key, and then the totals.
--timeout does not limit the total duration of the undo.`

func undoVerb() cli.Verb {
	return cli.Verb{
		Name: "undo", Args: "[PREFIX...]", Max: -1,
		Short: "take back a delete, or revert keys or rows to an earlier revision or time",
		Long:  undoHelp,
		Examples: [][2]string{
			{"@ undo --delete 42-57", "take back a delete that \"deletes\" has listed"},
			{"@ undo --table orders acme --delete 42-57", "only the rows whose key has the first field acme"},
			{"@ undo topics/ --revision 41 --dry-run", "show how topics/ differs from revision 41"},
			{"@ undo topics/ --revision 41 --only-missing", "bring back deleted keys, and keep newer writes"},
			{"@ undo orders/ customers/ --revision 41 --overwrite", "take two tables back, and discard newer writes"},
			{`@ undo topics/ --time "3h ago" --archive /backups/prod`, "read the past state from an archive"},
		},
		Exits: map[int]string{
			cli.ExitNotFound: "the past state is not available, or the command reads an archive that holds no backup",
			cli.ExitUnequal: "the undo needs --only-missing, --revive-all or --overwrite, " +
				"or has skipped keys that would still exist",
		},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var u undoCommand
			u.past.define(flags)
			u.point.define(flags)
			flags.StringVar(&u.opts.Delete, "delete", "", "take back the delete with this `ID`, which \"deletes\" prints")
			flags.StringVar(&u.opts.Table, "table", "", "select rows of the table with this `name`, instead of a prefix")
			flags.BoolVar(&u.opts.ReviveAll, "revive-all", false,
				"create the missing keys even if they went in several deletes, some of which may have been intended")
			flags.BoolVar(&u.opts.All, "all", false, "restore all keys instead of a prefix")
			flags.BoolVar(&u.opts.DryRun, "dry-run", false, "print the differences, and change nothing")
			flags.BoolVar(&u.opts.OnlyMissing, "only-missing", false, "only create the keys that are missing now")
			flags.BoolVar(&u.opts.Overwrite, "overwrite", false,
				"also revert the keys that were changed, and delete those that were created")
			flags.BoolVar(&u.formerStore, "former-store", false,
				"let --time or --delete select a store in --archive that was since dropped, replaced or recovered")
			flags.BoolVar(&u.opts.DetachEnded, "detach-ended", false,
				"restore the keys that are skipped because their lease has ended; they then never expire")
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
	if err := u.check(call); err != nil {
		return err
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
		refused := errors.Is(err, undo.ErrOverwrite) || errors.Is(err, undo.ErrSeveralDeletes)
		var incomplete error
		if errors.Is(err, undo.ErrIncomplete) {
			incomplete = err
		}
		if err == nil || refused || incomplete != nil {
			err = u.printResult(call, w, &result, refused)
		}
		switch err = errors.Join(err, w.Flush()); {
		case errors.Is(err, undo.ErrUnavailable):
			return cli.Exit(cli.ExitNotFound, err)
		case errors.Is(err, undo.ErrFormerStore):
			return fmt.Errorf("%w; to copy its keys into the present store, pass --former-store", err)
		case err != nil:
			return err
		}
		if result.Origin == undo.FromArchive && !u.opts.Time.IsZero() {
			if catalog, err := from.Open(ctx); err == nil { // The undo has succeeded either way.
				warnIfUnarchived(call.Err, catalog, c.Group(), u.opts.Time)
			}
		}
		return u.conclude(call, &result, refused, incomplete)
	})
}

// check completes the options from the arguments.
func (u *undoCommand) check(call *cli.Call) error {
	if err := u.point.check(call); err != nil {
		return err
	}
	if u.opts.Table != "" {
		u.opts.Fields = call.Args
	} else {
		for _, prefix := range call.Args {
			u.opts.Prefixes = append(u.opts.Prefixes, []byte(prefix))
		}
	}
	u.opts.Revision, u.opts.Time = model.Revision(u.point.revision), u.point.time.Time
	narrowed := len(call.Args) > 0 || u.opts.Table != ""
	switch err := u.opts.Validate(); {
	case u.opts.All && narrowed, !u.opts.All && !narrowed && u.opts.Delete == "":
		return cli.Misuse("expected either a PREFIX or --all, or else --table or --delete")
	case !call.AnyGiven("delete", "revision", "time"):
		return cli.Misuse(`expected --delete, --revision or --time; "deletes" prints the line for each large delete`)
	case u.opts.OnlyMissing && u.opts.Overwrite:
		return cli.Misuse("expected either --only-missing or --overwrite")
	case u.formerStore && (!call.AnyGiven("time", "delete") || !call.AnyGiven("archive")):
		return cli.Misuse("--former-store needs --time and --archive, or --delete and --archive")
	case err != nil:
		return cli.Misuse("%v", err)
	}
	return nil
}

// conclude prints what the user has to decide, and chooses the exit status. A dry run only prints it.
func (u *undoCommand) conclude(call *cli.Call, r *undo.Result, refused bool, incomplete error) error {
	if r.Gap && !refused {
		fmt.Fprintf(call.Err, "warning: some changes since revision %d are in no log or archive; "+
			"a key that was written and deleted again in that time comes back too\n", r.Revision)
	}
	var choices []string
	if !u.opts.Overwrite && r.Keys[undo.Update]+r.Keys[undo.Delete] > 0 {
		choices = append(choices, askForChoice(r))
	}
	if len(r.Deletes) > 0 {
		u.listDeletes(call, r.Deletes)
		choices = append(choices, "this undo would revive the keys of more than one delete, or of unknown ones; "+
			"take back one with its line, or pass --revive-all to revive all")
	}
	switch conflicts := r.Keys[undo.SkipConflict]; {
	case refused:
		return cli.Exit(cli.ExitUnequal, errors.New(strings.Join(choices, "\n")))
	case incomplete != nil:
		return cli.Exit(cli.ExitUnequal, incomplete)
	case conflicts > 0 && u.opts.Delete == "": // The undo of a delete is meant to keep what was written since.
		return cli.Exit(cli.ExitUnequal, fmt.Errorf(
			"other clients wrote %d keys during the undo, and those were kept; --overwrite reverts them", conflicts))
	case r.Lost > 0:
		choices = append(choices, fmt.Sprintf("this undo would skip %d keys that would still exist, and fail", r.Lost))
	}
	for _, choice := range choices {
		fmt.Fprintln(call.Err, choice)
	}
	return nil
}

// listDeletes prints deletes, each with a line that takes back its share of the selected keys.
func (u *undoCommand) listDeletes(call *cli.Call, deletes []undo.LargeDelete) {
	for _, d := range deletes {
		keys := fmt.Sprintf("%d missing under %s", d.Keys, text.OnLine(d.Prefix))
		if d.ID == "" {
			fmt.Fprintf(call.Err, "%s, deleted at unknown times\n", keys)
			continue
		}
		fmt.Fprintf(call.Err, "%s, deleted at %s: %s\n", keys, timeOfDelete(&d), undoLine(call, &d, call.Args...))
	}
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
		item := func(i *model.Item) *backup.Item {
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
func briefValue(item *model.Item) string {
	const shown = 60
	switch {
	case item == nil:
		return "(none)"
	case len(item.Value) > shown:
		return fmt.Sprintf("%q... (%d bytes)", item.Value[:shown], len(item.Value))
	}
	return strconv.Quote(string(item.Value))
}

func (u *undoCommand) printResult(call *cli.Call, w io.Writer, r *undo.Result, refused bool) error {
	if u.past.out == output.JSON {
		return output.WriteJSONLine(w, struct {
			*undo.Result
			DryRun  bool         `json:"dry_run"`
			Refused bool         `json:"refused,omitempty"`
			Deletes []deleteJSON `json:"deletes,omitempty"`
		}{r, u.opts.DryRun, refused, describeDeletes(call, r.Deletes, call.Args...)})
	}
	created, updated, deleted := r.Keys[undo.Create], r.Keys[undo.Update], r.Keys[undo.Delete]
	outcome := "restored"
	if u.opts.DryRun {
		outcome = "dry run, nothing was changed; would restore"
	} else if refused {
		outcome = "refused, nothing was changed; would restore"
	}
	skipped := r.Keys[undo.SkipConflict] + r.Keys[undo.SkipLeaseEnded] + r.Keys[undo.SkipLock] +
		r.Keys[undo.SkipConsumer] + r.Keys[undo.SkipDuplicate] + r.Keys[undo.SkipDeadlineUnknown]
	what := fmt.Sprint("revision ", r.Revision)
	if u.opts.Delete != "" {
		what = "the keys of delete " + u.opts.Delete
	}
	_, err := fmt.Fprintf(w, "%s %s from the %s: %d created, %d updated, %d deleted, %d skipped, %d unchanged\n",
		outcome, what, r.Origin, created, updated, deleted, skipped, r.Unchanged)
	if err == nil && !u.opts.DryRun && !refused && created+updated+deleted > 0 {
		_, err = fmt.Fprintf(w,
			"to revert this and later writes to these keys, select them with --overwrite, and undo to --revision %d\n",
			r.Before)
	}
	return err
}
