package backup

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/units"
	"github.com/ledgerkv/ledgerkv/internal/base/text"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/undo"
)

func deletesVerb() cli.Verb {
	return cli.Verb{
		Name:  "deletes",
		Short: "list recent large deletes, and the lines that undo them",
		Long: `Lists recent deletes of at least --min-keys keys, oldest first. Each line shows the revision and
time of the delete, the number of keys, the revision before it, and the keys' common prefix. A delete
in several tables shows the prefix of each, with its number of rows. Below, on standard error, is the
"undo" line that takes back exactly each delete.

The steps of a large delete, or of a table's bulk delete, are one delete. So is a series of smaller
deletes, if each follows the previous one within a second. Deletes are grouped into series by the first
path segment of their keys, such as topics/.

Only what users deleted is listed, which includes the keys of a revoked lease. Expired keys are not, nor
those that locks, elections, workers and a table's indexes remove as they run.

To find the deletes, the command replays the part of the store's Raft log that the cluster retains.
With authentication, reading the log requires a role with the rule "admin *". With --archive, the
command replays backups instead, but only those in the last table that "backup list" prints for the
archive. $TMPDIR needs space for the whole store.

With --archive and --since, the list includes stores that had the name and were since dropped or
recovered. Their revisions don't apply to the present store, so they are left out, and UNDO TO shows
a time, or "-" if that is unknown.

The replay may start from a snapshot of the store. The command then finds deletes from before the
snapshot only if the snapshot's revision history still holds them. Those deletes have no timestamp,
can be older than --since, and are not combined into a series.`,
		Examples: [][2]string{
			{"@ deletes", "list recent large deletes"},
			{`@ deletes --since "72h ago" --min-keys 1000 --archive /backups/prod`, "search an archive"},
		},
		Exits: map[int]string{cli.ExitNotFound: exitNoBackup},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var past pastFlags
			var since units.TimeValue
			var opts undo.DeletesOptions
			past.define(flags)
			since.Define(flags, "since", "search from", "24h ago")
			flags.Uint64Var(&opts.MinKeys, "min-keys", 10, "list deletes of at least this `number` of keys")
			flags.IntVar(&opts.Limit, "limit", 100, "list only the newest deletes, up to this `number`")
			return func(ctx context.Context, call *cli.Call) error {
				if opts.MinKeys < 1 || opts.Limit < 1 {
					return cli.Misuse("expected --min-keys and --limit of at least 1, found %d and %d",
						opts.MinKeys, opts.Limit)
				}
				return past.with(ctx, call, func(c *client.Client, from *archive.Archive, progress *output.ProgressLine) error {
					opts.Since, opts.Archive = since.Time, from
					opts.ArchiveClusterID = past.owner
					found, err := undo.Deletes(ctx, c, opts)
					progress.Clear()
					if err != nil {
						return err
					}
					if slices.ContainsFunc(found.Deletes, inFormerStore) {
						fmt.Fprintln(call.Err, "a delete without a revision was in an earlier store of this name; "+
							"its line copies the keys into the present store")
					}
					if past.out == output.JSON {
						return output.WriteJSON(call.Out, deletesJSON{
							describeDeletes(call, found.Deletes), found.More, found.From, found.To,
						})
					}
					return printDeletes(call, &found)
				})
			}
		},
	}
}

func inFormerStore(d undo.LargeDelete) bool { return d.Revision == 0 }

func timeOfDelete(d *undo.LargeDelete) string {
	if d.Time.IsZero() {
		return "unknown"
	}
	return d.Time.Format("2006-01-02T15:04:05.000Z07:00")
}

// undoLine returns the command line that takes back a delete, as far as the arguments select it.
func undoLine(call *cli.Call, d *undo.LargeDelete, args ...string) string {
	words := []string{"--delete", d.ID}
	if inFormerStore(*d) {
		words = append(words, "--former-store")
	}
	given := call.Given("table", "group", "archive", "archive-cluster-id", "identity", "salvage")
	return connect.Line(call, "undo", slices.Concat(words, given, []string{"--"}, args)...)
}

func printDeletes(call *cli.Call, found *undo.Found) error {
	w := tabwriter.NewWriter(call.Out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "REVISION\tTIME\tKEYS\tUNDO TO\tPREFIX")
	for _, d := range found.Deletes {
		revision, undoTo := "-", "-"
		switch {
		case !inFormerStore(d):
			revision, undoTo = fmt.Sprint(d.Revision), fmt.Sprint(d.Revision-1)
		case !d.Time.IsZero():
			undoTo = d.Time.Add(-time.Nanosecond).Format(time.RFC3339Nano)
		}
		fmt.Fprintf(w, "%s\t%s\t%d\t%s\t%s\n", revision, timeOfDelete(&d), d.Keys, undoTo, describeKeys(&d))
	}
	err := w.Flush()
	for _, d := range found.Deletes { // Scripts read the columns on the standard output.
		fmt.Fprintf(call.Err, "to take back the %d keys of %s:\n  %s\n", d.Keys, describeKeys(&d), undoLine(call, &d))
	}
	if slices.ContainsFunc(found.Deletes, func(d undo.LargeDelete) bool { return d.Time.IsZero() }) {
		fmt.Fprintln(call.Err, "a delete without a time is older than the log, and may be only one step of a larger one; "+
			"an --archive that has its log shows the whole")
	}
	switch {
	case found.From == 0:
		fmt.Fprintln(call.Err, "found no revisions in that time")
	case len(found.Deletes) == 0:
		fmt.Fprintf(call.Err, "searched the revisions %d to %d; no delete removed at least --min-keys keys\n",
			found.From, found.To)
	case found.More:
		fmt.Fprintf(call.Err, "searched the revisions %d to %d; --limit hides earlier deletes\n", found.From, found.To)
	default:
		fmt.Fprintf(call.Err, "searched the revisions %d to %d\n", found.From, found.To)
	}
	return err
}

// describeKeys returns the prefixes to pass to undo, with the numbers of rows in tables.
func describeKeys(d *undo.LargeDelete) string {
	var all []string
	for i, prefix := range d.Prefixes() {
		one := text.OnLine(prefix)
		switch {
		case len(prefix) == 0:
			one = "(none in common)"
		case len(d.Parts) == 0 || d.Parts[i].Table == "":
		case d.Parts[i].Rows == 1:
			one += " (1 row)"
		default:
			one += fmt.Sprintf(" (%d rows)", d.Parts[i].Rows)
		}
		all = append(all, one)
	}
	return strings.Join(all, ", ")
}

// deletesJSON is undo.Found as it is printed.
type deletesJSON struct {
	Deletes []deleteJSON   `json:"deletes"`
	More    bool           `json:"more"`
	From    model.Revision `json:"from_revision"`
	To      model.Revision `json:"to_revision"`
}

type deleteJSON struct {
	ID           string         `json:"id,omitempty"`
	Undo         string         `json:"undo,omitempty"`
	Revision     model.Revision `json:"revision,omitzero"`
	LastRevision model.Revision `json:"last_revision,omitzero"`
	Time         time.Time      `json:"time,omitzero"`
	Keys         uint64         `json:"keys"`
	Prefix       *string        `json:"prefix,omitempty"`
	PrefixBase64 *string        `json:"prefix_base64,omitempty"`
	Parts        []partJSON     `json:"parts,omitempty"`
}

type partJSON struct {
	Prefix       *string `json:"prefix,omitempty"`
	PrefixBase64 *string `json:"prefix_base64,omitempty"`
	Keys         uint64  `json:"keys"`
	Table        string  `json:"table,omitempty"`
	Rows         uint64  `json:"rows,omitzero"`
}

// describeDeletes returns deletes as JSON. args are as for undoLine.
func describeDeletes(call *cli.Call, deletes []undo.LargeDelete, args ...string) []deleteJSON {
	out := []deleteJSON{}
	for _, d := range deletes {
		line := deleteJSON{ID: d.ID, Revision: d.Revision, LastRevision: d.LastRevision, Time: d.Time, Keys: d.Keys}
		if d.ID != "" {
			line.Undo = undoLine(call, &d, args...)
		}
		line.Prefix, line.PrefixBase64 = text.OrBase64(d.Prefix)
		for _, p := range d.Parts {
			part := partJSON{Keys: p.Keys, Table: p.Table, Rows: p.Rows}
			part.Prefix, part.PrefixBase64 = text.OrBase64(p.Prefix)
			line.Parts = append(line.Parts, part)
		}
		out = append(out, line)
	}
	return out
}
