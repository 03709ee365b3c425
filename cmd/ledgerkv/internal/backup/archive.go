package backup

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/kv/archive"
)

const (
	// UnconfirmedNote marks a backup that no majority has confirmed.
	UnconfirmedNote = "taken without a majority: it may lack acknowledged writes, and include uncommitted ones"
	exitNoBackup    = "the archive holds no backup"
)

func backupListVerb() cli.Verb {
	return cli.Verb{
		Name: "backup list", Args: "ARCHIVE", Min: 1, Max: 1,
		Short: "show the times and revisions that a backup archive covers",
		Long: `Prints the time ranges that the archive covers for each group, and the revisions that it covers
for each store. Log entries between two ranges may be missing from the archive. The ranges
are listed by timeline: each "backup restore" or "recover" starts a new timeline. Groups are sorted
by name, and those of one name from oldest to newest. The command needs neither a cluster nor a
decryption key.

A group that was created at run time has an ID, which "group restore --from NAME@ID" takes. For each
one that was replaced, or whose name was used again, the list ends with the line that returns to it.
Add the flags with which you connect to the cluster.`,
		Examples: [][2]string{{"@ backup list s3://backups/orders", "list an archive in S3"}},
		Exits:    map[int]string{cli.ExitNotFound: exitNoBackup},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var from archiveFlags
			var out output.Format
			from.defineSalvage(flags)
			out.Define(flags)
			return func(ctx context.Context, call *cli.Call) error {
				a, err := from.open(call.Args[0], nil)
				if err != nil {
					return err
				}
				catalog, err := a.Open(ctx)
				if err != nil {
					return explainArchive(call.Args[0], err)
				}
				sortGroups(catalog)
				earlier := earlierGroups(call, catalog)
				if out == output.JSON {
					return output.WriteJSON(call.Out, listJSON{catalog, earlier})
				}
				if err := printCatalog(call.Out, catalog); err != nil {
					return err
				}
				return printEarlierGroups(call.Out, earlier)
			}
		},
	}
}

// sortGroups orders each timeline's groups by name, and then by the end of their backups.
func sortGroups(catalog *archive.Catalog) {
	for _, s := range catalog.Series {
		slices.Sort(s.Missing)
		slices.SortStableFunc(s.Groups, func(a, b archive.GroupRanges) int {
			untilA, untilB := a.Ranges[len(a.Ranges)-1].Until, b.Ranges[len(b.Ranges)-1].Until
			return cmp.Or(cmp.Compare(a.Name, b.Name), untilA.Compare(untilB))
		})
	}
}

// describeStart returns the first time of a range to which a group can be restored.
func describeStart(g archive.GroupRanges, r archive.Range) string {
	from := r.From
	// The log of a restored group begins before the group had its name.
	if g.Named.After(from) && !g.Named.After(r.Until) {
		from = g.Named
	}
	if from.IsZero() {
		return "the start"
	}
	return describeInstant(from, true)
}

func printCatalog(w io.Writer, catalog *archive.Catalog) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	encryption := "not encrypted"
	if catalog.Encrypted {
		encryption = "encrypted"
	}
	fmt.Fprintf(t, "cluster %s, %s, %s\n", catalog.Cluster, output.DescribeBytes(catalog.Bytes), encryption)
	if len(catalog.Lineage) > 0 {
		fmt.Fprintf(t, "owned by cluster ID %q\n", catalog.Lineage[0])
	}
	for _, s := range catalog.Series {
		fmt.Fprintf(t, "\ntimeline %d", s.Timeline)
		if s.Timeline != 0 { // It is the time of the restore or recovery, in microseconds.
			fmt.Fprintf(t, ", begun at %s", describeInstant(time.UnixMicro(int64(s.Timeline)), false))
		}
		if !s.Until.IsZero() {
			fmt.Fprintf(t, ", last backup at %s", describeInstant(s.Until, false))
		}
		if len(s.Missing) > 0 {
			fmt.Fprintf(t, ", no backup of the groups %q", s.Missing)
		}
		if s.Unconfirmed {
			fmt.Fprint(t, ", "+UnconfirmedNote)
		}
		fmt.Fprint(t, "\nGROUP\tKIND\tFROM\tUNTIL\tREVISIONS\tENTRIES\tSIZE\tID\n")
		for _, g := range s.Groups {
			id := "-"
			if g.Placement != nil {
				id = nameWithID(g)
			}
			if !g.Dropped.IsZero() {
				g.Name += " (dropped)"
			}
			if g.LeftOut {
				g.Name += " (left out)"
			}
			for _, r := range g.Ranges {
				from, revisions, entries := describeStart(g, r), "-", "-"
				if g.Kind == archive.Store {
					revisions = fmt.Sprintf("%d-%d", r.FirstRevision, r.LastRevision)
				}
				if r.FirstIndex <= r.LastIndex {
					entries = fmt.Sprintf("%d-%d", r.FirstIndex, r.LastIndex)
				}
				fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n",
					g.Name, g.Kind, from, describeInstant(r.Until, false), revisions, entries, output.DescribeBytes(r.Bytes), id)
			}
		}
	}
	return t.Flush()
}

// describeInstant prints a time in the form that --time accepts. The start of a range is rounded up
// and its end down, so that both are within it.
func describeInstant(t time.Time, roundUp bool) string {
	if roundUp {
		t = t.Add(time.Microsecond - 1)
	}
	return t.UTC().Format("2006-01-02T15:04:05.000000Z")
}

func backupVerifyVerb() cli.Verb {
	return cli.Verb{
		Name: "backup verify", Args: "ARCHIVE", Min: 1, Max: 1,
		Short: "check a backup archive for damage",
		Long: `Verifies the checksums of the archive's backups, and checks that no log entries are missing within
the ranges that "backup list" shows. The command lists damaged or missing files, up to the limit in
docs/reference/limits.md. Any other error stops the command. If an .index file is damaged or missing, the
files that it lists are not checked. No cluster is needed.

With --identity, the command also checks that your private key decrypts the archive's files. If an
archived log or snapshot is damaged, "backup create --full" writes a backup that does not depend on
the damaged file. An archive keeps two copies of its manifest, the file that lists the backups. If
both copies are damaged, start a new archive.`,
		Examples: [][2]string{
			{"@ backup verify /mnt/backups/orders", "check an archive"},
			{"@ backup verify s3://backups/orders --identity key.txt", "check an encrypted archive and its key"},
		},
		Exits: map[int]string{
			cli.ExitFailed:   "a file is damaged, or another error occurred",
			cli.ExitNotFound: exitNoBackup,
		},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var from archiveFlags
			var out output.Format
			from.defineIdentity(flags)
			out.Define(flags)
			return func(ctx context.Context, call *cli.Call) error {
				progress := output.NewProgressLine(call.Err, "verifying")
				a, err := from.open(call.Args[0], progress)
				if err != nil {
					return err
				}
				result, err := a.Verify(ctx)
				progress.Clear()
				return reportVerification(call, out, result, err)
			}
		},
	}
}

// VerificationJSON is the output of backup verify.
type VerificationJSON struct {
	OK bool `json:"ok"`
	archive.Verification
	Damaged []damageJSON `json:"damaged"`
}

type damageJSON struct {
	File    string `json:"file"`
	Problem string `json:"problem"`
}

func reportVerification(call *cli.Call, out output.Format, result archive.Verification, failed error) error {
	damaged := damagedFiles(failed)
	if len(damaged) > 0 {
		failed = fmt.Errorf("%w\nthe archive %s is damaged", failed, call.Args[0])
	} else if failed != nil {
		return explainArchive(call.Args[0], failed)
	}
	if out == output.JSON {
		return errors.Join(failed, output.WriteJSON(call.Out, VerificationJSON{failed == nil, result, damaged}))
	}
	if failed != nil {
		return failed
	}
	var text strings.Builder
	_ = printCatalog(&text, result.Catalog) // a Builder doesn't fail
	fmt.Fprintf(&text, "\nverified %d files, %s: no damage\n", result.Files, output.DescribeBytes(result.Bytes))
	if result.Undecrypted > 0 {
		fmt.Fprintf(&text, "%d encrypted files were checked only by checksum; --identity also tests the key\n",
			result.Undecrypted)
	}
	_, err := io.WriteString(call.Out, text.String())
	return err
}

// damagedFiles extracts the damaged files from joined errors.
func damagedFiles(err error) []damageJSON {
	files := []damageJSON{}
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		for _, err := range joined.Unwrap() {
			files = append(files, damagedFiles(err)...)
		}
	} else if damage, ok := errors.AsType[*archive.DamageError](err); ok {
		files = append(files, damageJSON{damage.File, damage.Err.Error()})
	}
	return files
}

func backupPruneVerb() cli.Verb {
	return cli.Verb{
		Name: "backup prune", Args: "ARCHIVE", Min: 1, Max: 1,
		Short: "remove old backups from an archive",
		Long: `Removes old backups. The command keeps the latest backup that includes all groups. It also keeps the
files needed to restore the cluster to earlier times, going back the --keep duration from that
backup. An interrupted backup's data files are removed once they are 48 hours old.

The command needs neither a cluster nor a decryption key, and may run during a backup. A concurrent
restore or verification fails if it needs a file that this command has removed.`,
		Examples: [][2]string{{"@ backup prune s3://backups/orders --keep 168h", "keep one week"}},
		Exits:    map[int]string{cli.ExitNotFound: exitNoBackup},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var out output.Format
			keep := flags.Duration("keep", 0,
				"how much history to keep, counted back from the latest complete backup (required)")
			owner := flags.String("cluster-id", "", "refuse an archive that the cluster with this `ID` does not own")
			out.Define(flags)
			return func(ctx context.Context, call *cli.Call) error {
				if !call.AnyGiven("keep") || *keep < 0 {
					return cli.Misuse("expected --keep with a time of 0 or more, such as 168h for one week")
				}
				a, err := openArchive(call.Args[0], archive.Options{}, nil)
				if err != nil {
					return err
				}
				pruned, err := a.PruneAs(ctx, *owner, *keep)
				if errors.Is(err, archive.ErrEmpty) {
					return explainArchive(call.Args[0], err)
				} else if err != nil {
					return err
				}
				if out == output.JSON {
					return output.WriteJSON(call.Out, pruned)
				}
				_, err = fmt.Fprintf(call.Out, "removed %d files, %s\n", pruned.Files, output.DescribeBytes(pruned.Bytes))
				return err
			}
		},
	}
}
