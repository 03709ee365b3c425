package client

import (
	"context"
	"errors"

	"github.com/ledgerkv/ledgerkv/kv/archive"
)

// maxBackupRuns bounds how often Backup starts over because a node failed while it sent a snapshot.
const maxBackupRuns = 3

// Backup backs up all groups of the cluster to an [archive.Archive]. The first backup to an archive
// copies a snapshot. Later backups copy the new log records, and occasionally a new snapshot; see
// [archive.BackupOptions]. Backup includes every write that was acknowledged before the call, does
// not block writers, and continues at another node if the node that it reads from fails. The
// client's user needs the admin right.
//
// If a group has no leader for 5 s, Backup fails with archive.ErrNoMajority. With
// opts.AllowUnconfirmed, Backup copies the most up-to-date reachable replica instead, which may
// lack acknowledged writes. If authentication is enabled, the store that holds the users must have
// a quorum even with AllowUnconfirmed, because the nodes check the caller's rights there. See also
// [archive.Archive.Backup].
func (c *Client) Backup(ctx context.Context, a *archive.Archive, opts archive.BackupOptions) (archive.Result, error) {
	source := c.Source()
	defer source.Close()
	source.allowUnconfirmed = opts.AllowUnconfirmed
	for run := 1; ; run++ {
		result, err := a.Backup(ctx, source, opts)
		if !errors.Is(err, errSnapshotInterrupted) || run == maxBackupRuns || ctx.Err() != nil {
			return result, err
		}
	}
}
