package kv

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/backup/takeover"
	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/store/export"
	"github.com/ledgerkv/ledgerkv/kv/archive"
)

// Backup waits for inheritWait until a restored cluster owns its archive, with inheritPause between attempts.
const (
	inheritWait  = 5 * time.Second
	inheritPause = 500 * time.Millisecond
)

// Backup backs up the groups on this node to an archive. The first backup is a full copy. Later
// backups normally copy only the new Raft log entries. Backup reads this node's replicas, whether
// they are leaders or followers. The backup includes every write that was acknowledged before the
// call, and does not block writers. To back up a store that [Open] returned, call
// store.Host().Backup. For continuous backups, set HostOptions.Archive.
//
// A group that is placed only on other nodes fails with archive.ErrNotHeld, and the others are backed
// up. Call Backup on one of that group's nodes as well, or use client.Client.Backup, which reads all nodes.
//
// With HostOptions.Archive, a restored cluster takes its archive over in the background. Backup waits up
// to 5 s for that before it fails with archive.ErrOtherCluster. With opts.TakeOver, it also resumes this
// node's stores, if they were restored from the archive and wait for that.
//
// If a group has no leader for 5 s, Backup fails with archive.ErrNoMajority. With
// opts.AllowUnconfirmed, Backup instead copies this node's replica of that group, including
// uncommitted entries. Backup fails with ErrClosed if the host closes. For other errors, see
// [archive.Archive.Backup].
func (h *Host) Backup(ctx context.Context, a *archive.Archive, opts archive.BackupOptions) (archive.Result, error) {
	if h.life.Closing().Err() != nil {
		return archive.Result{}, ErrClosed
	}
	open, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(h.life.Closing(), cancel)()
	source := &export.Source{Node: h.runningNode(), Cluster: h.clusterName(), Groups: h.groups.Exported()}
	defer source.Close()
	source.AllowUnconfirmed = opts.AllowUnconfirmed
	result, err := a.Backup(open, source, opts)
	for began := time.Now(); errors.Is(err, archive.ErrOtherCluster) && h.mayInheritArchive(); {
		if time.Since(began) >= inheritWait {
			break
		}
		if err = clock.Sleep(open, inheritPause); err == nil {
			result, err = a.Backup(open, source, opts)
		}
	}
	if opts.TakeOver {
		if resumeErr := takeover.Resume(open, a, source, result, h.DB); resumeErr != nil {
			err = errors.Join(err, resumeErr)
		}
	}
	if err != nil && h.life.Closing().Err() != nil {
		err = ErrClosed
	}
	return result, err
}

// mayInheritArchive reports whether the continuous backups may take the archive over from an ancestor.
func (h *Host) mayInheritArchive() bool {
	return h.Options().Archive.Storage != nil && h.Node().Timeline() != 0 && !h.Node().Rehearsal()
}

func (h *Host) clusterName() string { return cmp.Or(h.opts.Node.Cluster, "ledgerkv") }
