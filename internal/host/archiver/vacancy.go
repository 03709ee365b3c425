package archiver

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
)

// This file keeps empty nodes without RestoreIfEmpty from forming a cluster beside an archive that holds one
// (docs/internals/adr/0019, point 11).

// vacancyTimeout is how long a node without peers waits for an archive that can't be read.
const vacancyTimeout = time.Minute

var errOccupied = errors.New("the archive holds a cluster, so empty nodes form no new one; check that the right " +
	"disks are mounted, and that the seeds are right; to restore the cluster, set RestoreIfEmpty " +
	`(archive.restore_if_empty in config.json) on all nodes, or run "ledgerkv backup restore ARCHIVE --dir DIR" ` +
	"with an empty directory; to begin anew, give the nodes an empty archive (--archive, or archive.to), or move " +
	"this one's files away")

// CheckVacant returns nil if the archive holds no cluster, and otherwise why empty nodes wait. Calls must not overlap.
func (q *Inquiry) CheckVacant(ctx context.Context) error {
	e, err := readEvidence(ctx, q.Archive)
	if err != nil {
		return unreadableArchive(err)
	}
	if e.hasOnlyBegun() {
		// Nothing can be restored, so the cluster counts only while it may be alive.
		if err := q.look(ctx, nil); err != nil {
			return fmt.Errorf("a cluster without a backup has used the archive, so no new one is formed yet: %w", err)
		}
		e = q.seen.evidence
	}
	switch {
	case e.latest != nil:
		return errOccupied
	case e.hasOnlyBegun():
		return nil
	}
	err = e.checkNeverUsed(ctx, &timedStorage{storage: q.Archive.Storage})
	if err != nil && !errors.Is(err, errNoManifest) {
		return unreadableArchive(err)
	}
	return err
}

func unreadableArchive(cause error) error {
	return fmt.Errorf("no new cluster is formed while the archive can't be read, as it may hold one: %w", cause)
}

// hasOnlyBegun reports whether the archive has the records of a cluster, and those say that it never had a backup.
func (e *evidence) hasOnlyBegun() bool {
	for _, rs := range e.clusters {
		if rs.showBackup() {
			return false
		}
	}
	return e.latest == nil && len(e.clusters) > 0 && len(e.claims) == 0
}

// AwaitVacant is CheckVacant for a node without peers, which has no cluster to join. It fails at once if only an
// operator can help, and otherwise after vacancyTimeout.
func (q *Inquiry) AwaitVacant(ctx context.Context, log *slog.Logger) error {
	ctx, cancel := context.WithTimeout(ctx, vacancyTimeout)
	defer cancel()
	const waits = "this node is empty, and waits"
	silent := unreadableArchive(errors.New("it does not answer"))
	warning := time.AfterFunc(defaultInterval, func() { log.Warn(waits, "reason", silent) })
	defer warning.Stop()
	for reason := silent; ; {
		err := q.CheckVacant(ctx)
		switch {
		case err == nil, errors.Is(err, errOccupied), errors.Is(err, errNoManifest), errors.Is(err, errOtherSecret):
			return err
		case ctx.Err() != nil:
			return reason
		case reason == silent:
			warning.Stop()
			log.Warn(waits, "reason", err)
		}
		reason = err
		if clock.Sleep(ctx, lookInterval) != nil {
			return reason
		}
	}
}
