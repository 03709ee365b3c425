package client

import (
	"context"
	"errors"

	"github.com/ledgerkv/ledgerkv/internal/api/backup/takeover"
	"github.com/ledgerkv/ledgerkv/kv/archive"
)

// maxBackupRuns bounds how often Backup starts over because a node failed while it sent a snapshot.
const maxBackupRuns = 3

// Backup backs up all groups of the cluster to an [archive.Archive]. The first backup to an archive
// is a full one. Later backups copy the new log records, and occasionally a new snapshot; see
// [archive.BackupOptions]. The backup includes every write that was acknowledged before the call.
// Writers are not blocked. If a node fails during the backup, Backup continues with another node.
// The client's user needs the admin right. With opts.TakeOver, Backup also resumes the stores that
// were restored from the archive and wait for that.
//
// If a group has no leader for 5 s, Backup fails with archive.ErrNoMajority. If
// opts.AllowUnconfirmed is set, Backup instead copies the most up-to-date replica that it can
// reach. That replica may lack acknowledged writes. If authentication is enabled, the nodes check
// the caller's rights in the store that holds the users. That store needs a quorum even with
// AllowUnconfirmed. See also [archive.Archive.Backup].
func (c *Client) Backup(ctx context.Context, a *archive.Archive, opts archive.BackupOptions) (archive.Result, error) {
	source := c.Source()
	defer source.Close()
	source.allowUnconfirmed = opts.AllowUnconfirmed
	for run := 1; ; run++ {
		result, err := a.Backup(ctx, source, opts)
		if errors.Is(err, errSnapshotInterrupted) && run < maxBackupRuns && ctx.Err() == nil {
			continue
		}
		if opts.TakeOver {
			if resumeErr := takeover.Resume(ctx, a, source, result, c.DB); resumeErr != nil {
				err = errors.Join(err, resumeErr)
			}
		}
		return result, err
	}
}
