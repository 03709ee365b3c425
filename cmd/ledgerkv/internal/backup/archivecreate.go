package backup

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"strings"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/archive/remote"
)

const backupCreateHelp = "" +
	`Backs up every store, stream and log of a running cluster, with revisions, leases, sessions, users
and quotas. The backups are kept in ARCHIVE. You need a role with the rule "admin *".

A group's first backup in an archive is a full backup. Later backups are incremental: they add the
new log entries, and a snapshot if one is due (see --snapshot-every). A later backup is not
incremental in these cases:

  - You pass --full.
  - The backup is the first since "backup restore" or "recover".
  - The encryption keys (--recipient) have changed.
  - A group has lost the majority of its voters, and you pass --allow-unconfirmed.
  - The only backups to build on were taken without a majority.
  - Log entries were trimmed before they were archived.
  - Files of the archive are missing or truncated.

An archive belongs to one cluster. After "backup restore" or "recover", run the command once with
--take-over, unless continuous archiving has taken the archive over. The old cluster's backups are
then refused.

Interrupting the command does not damage earlier backups. --timeout limits how long a failed request
to the cluster is retried.

If a group has lost the majority of its voters, the command fails. With --allow-unconfirmed, the
command instead copies the most up-to-date reachable replica, and marks the backup as taken without
a majority. If authentication is enabled, the store that holds the users must still have a majority.

ARCHIVE is a directory or an S3 URL. In the URL, everything after BUCKET is optional:

  s3://BUCKET/PREFIX?endpoint=https://HOST:PORT&region=NAME&addressing=virtual&credentials=role

The endpoint defaults to $AWS_ENDPOINT_URL_S3, then $AWS_ENDPOINT_URL. The region defaults to
$AWS_REGION, then $AWS_DEFAULT_REGION. Credentials come from $AWS_ACCESS_KEY_ID and
$AWS_SECRET_ACCESS_KEY. What is not set comes from your AWS profile ($AWS_PROFILE or "default"), as
for AWS's tools, and the last default is Amazon S3. With credentials=role, the command uses the IAM
role of the instance or pod instead, or the profile's role if that is its credential_source.`

func backupCreateVerb() cli.Verb {
	return cli.Verb{
		Name: "backup create", Args: "ARCHIVE", Min: 1, Max: 1,
		Short: "back up the whole cluster to a directory or S3",
		Long:  backupCreateHelp,
		Examples: [][2]string{
			{"@ backup create /mnt/backups/orders", "back up to a directory; repeat it for an incremental backup"},
			{"@ backup create s3://backups/orders --recipient $(age-keygen -y key.txt)", "back up to S3, encrypted"},
		},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var (
				conn       connect.Flags
				out        output.Format
				recipients listValue
				opts       archive.BackupOptions
			)
			cli.DefineSome(flags, func(all *flag.FlagSet) { conn.Define(all, "") }, false, "group")
			out.Define(flags)
			flags.Var(&recipients, "recipient",
				"public `key` with which to encrypt the backup, as created by age-keygen; may be repeated")
			flags.BoolVar(&opts.Full, "full", false,
				"copy everything again, for example if an archived log or snapshot is damaged")
			flags.BoolVar(&opts.TakeOver, "take-over", false,
				"make this cluster the archive's owner, after a restore or recovery")
			flags.BoolVar(&opts.AllowUnconfirmed, "allow-unconfirmed", false,
				"if a group has lost the majority of its voters, copy a surviving node's data")
			flags.DurationVar(&opts.SnapshotEvery, "snapshot-every", 0,
				"archive a new snapshot of a store if the store has changed and its last archived snapshot\n"+
					"is this old; 0 turns this off. Newer snapshots let \"backup prune\" remove more old data.\n"+
					"Log growth also triggers snapshots (see \"Archived snapshots\" in docs/reference/configuration.md)")
			return func(ctx context.Context, call *cli.Call) error {
				if opts.SnapshotEvery < 0 {
					return cli.Misuse("--snapshot-every can't be %v: expected 0 or more", opts.SnapshotEvery)
				}
				result, err := createBackup(ctx, call, &conn, recipients, opts)
				if len(result.Groups) == 0 {
					return err
				}
				return errors.Join(err, reportBackup(call, out, result))
			}
		},
	}
}

func createBackup(
	ctx context.Context, call *cli.Call, conn *connect.Flags, recipients []string, opts archive.BackupOptions,
) (archive.Result, error) {
	encrypt, keyID, err := remote.Encrypt(recipients...)
	if err != nil {
		return archive.Result{}, cli.Misuse("--recipient: %v", err)
	}
	progress := output.NewProgressLine(call.Err, "copying")
	defer progress.Clear()
	a, err := openArchive(call.Args[0], archive.Options{Encrypt: encrypt, KeyID: keyID}, progress)
	if err != nil {
		return archive.Result{}, err
	}
	c, _, cancel, err := conn.Open(ctx)
	if err != nil {
		return archive.Result{}, err
	}
	defer cancel()
	defer c.Close()
	ctx = fault.WithProgress(ctx, func(p *fault.Progress) { progress.Show(p.Error()) })
	result, err := c.Backup(ctx, a, opts)
	switch {
	case errors.Is(err, archive.ErrEncrypted):
		return result, fmt.Errorf("%w; pass its public key as --recipient", err)
	case errors.Is(err, archive.ErrNoMajority) && !opts.AllowUnconfirmed:
		return result, fmt.Errorf("%w\n--allow-unconfirmed copies what a surviving node has", err)
	}
	return result, conn.Explain(err)
}

func reportBackup(call *cli.Call, out output.Format, result archive.Result) error {
	if result.Unconfirmed {
		fmt.Fprintln(call.Err, "warning: this backup was "+UnconfirmedNote)
	}
	if result.Repaired != "" {
		fmt.Fprintln(call.Err, "warning: replaced a damaged copy of the manifest: "+result.Repaired)
	}
	if result.Undeleted != "" {
		fmt.Fprintln(call.Err, "warning: "+result.Undeleted)
	}
	if err := fs.MissingDirSync(fs.OS, call.Args[0]); err != nil {
		fmt.Fprintln(call.Err, "warning:", err)
	}
	for _, damage := range result.Damage {
		fmt.Fprintln(call.Err, "warning: earlier backups have lost files: "+damage)
	}
	if out == output.JSON {
		return output.WriteJSON(call.Out, result)
	}
	var text strings.Builder
	for _, g := range result.Groups {
		kind := "incremental"
		if g.Full {
			kind = "full"
		}
		fmt.Fprintf(&text, "%s: %s, up to entry %d", g.Name, kind, g.Index)
		if g.Revision != 0 {
			fmt.Fprintf(&text, ", revision %d", g.Revision)
		}
		if g.Gap {
			text.WriteString("; the log was trimmed since the last backup, so the archive has a gap")
		}
		text.WriteString("\n")
	}
	fmt.Fprintf(&text, "wrote %s; backup as of %s\n",
		output.DescribeBytes(result.Bytes), describeInstant(result.Time, false))
	_, err := io.WriteString(call.Out, text.String())
	return err
}
