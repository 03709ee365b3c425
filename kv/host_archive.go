package kv

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/monitor"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/node"
)

// ArchiveOptions configure continuous archiving: periodic incremental backups of a cluster (see
// package [archive]). Set the same options on every node. The node that leads the group with the
// lowest ID backs up all groups. After a failover, that group's new leader takes over.
//
// The cluster keeps accepting writes if archiving fails. The failure is logged, counted in the
// metrics and shown as a warning in the node's status. So that archiving can catch up later, each
// replica delays trimming up to 1 GiB of log entries that are not archived yet.
type ArchiveOptions struct {
	// Storage is the destination, which all nodes must share. Default: no archiving.
	Storage archive.Storage
	// Encrypt encrypts the data before it is archived, and KeyID identifies the encryption key; see
	// [archive.Options]. Default: no encryption.
	Encrypt func(plain []byte) ([]byte, error)
	KeyID   string
	// Interval is the time from the start of one backup to the start of the next. Default 5 s; at
	// least 100 ms.
	Interval time.Duration
	// SnapshotEvery is how old a group's last archived snapshot may get before a backup takes a new
	// one. In between, backups copy the group's new log entries. For details, see
	// [archive.BackupOptions.SnapshotEvery]. Default 24 hours.
	SnapshotEvery time.Duration
	// Keep is how long backups are retained; see archive.Archive.Prune. Keep also applies to manual
	// backups in the same archive. Default: nothing is removed.
	Keep time.Duration
}

const (
	defaultArchiveInterval = 5 * time.Second
	minArchiveInterval     = 100 * time.Millisecond
	defaultSnapshotEvery   = 24 * time.Hour
	// standbyInterval is how often the other nodes read the archive's progress.
	standbyInterval = 15 * time.Second
	// overdueAfter is how much later than expected a backup may be before it causes a warning.
	overdueAfter = time.Minute
	// maxFirstBackupPause limits the time between attempts at a first backup.
	maxFirstBackupPause = 10 * time.Minute
	// pruneInterval is the time between two runs of Prune.
	pruneInterval = time.Hour
)

func (o *ArchiveOptions) validate(p *problems) {
	if o.Storage == nil && (o.Encrypt != nil || o.Interval != 0 || o.SnapshotEvery != 0 || o.Keep != 0) {
		p.addf("Archive has settings but no Storage")
	}
	if o.Interval != 0 && o.Interval < minArchiveInterval {
		p.addf("Archive.Interval is %v, expected at least %v", o.Interval, minArchiveInterval)
	}
	if o.SnapshotEvery < 0 {
		p.addf("Archive.SnapshotEvery is %v, expected 0 or more", o.SnapshotEvery)
	}
	if o.Keep < 0 {
		p.addf("Archive.Keep is %v, expected 0 or more", o.Keep)
	}
}

// archiver is the background job of continuous archiving. It runs on every node, and writes to the
// archive on one. The others follow its progress, to keep the log that they need if they take over.
type archiver struct {
	host    *Host
	opts    ArchiveOptions
	archive *archive.Archive
	log     *slog.Logger
	state   *monitor.Archive
	// holds keep unarchived log entries from being trimmed, by group name.
	holds map[string]*heldLog
	// pending are the snapshots that an earlier run has requested, by group name.
	pending map[string]*pendingSnapshot
	// prunedAt is when pruning last began, and pruning is set while it runs.
	prunedAt time.Time
	pruning  atomic.Bool
	// tasks are the goroutines of the current role.
	tasks sync.WaitGroup
}

type heldLog struct {
	*node.LogHold
	group *node.Group
	// archived is the last entry that is known to be in the archive.
	archived node.Index
}

func (h *Host) newArchiver() *archiver {
	opts := h.opts.Archive
	opts.Interval = cmp.Or(opts.Interval, defaultArchiveInterval)
	opts.SnapshotEvery = cmp.Or(opts.SnapshotEvery, defaultSnapshotEvery)
	return &archiver{
		host: h, opts: opts, log: h.log, state: &h.monitor.Archive,
		archive: archive.New(timedStorage{opts.Storage}, archive.Options{Encrypt: opts.Encrypt, KeyID: opts.KeyID}),
		holds:   map[string]*heldLog{}, pending: map[string]*pendingSnapshot{},
	}
}

// hold keeps the log of an open group until the archive is known to have it. A group that had to be
// repaired may be opened while the job runs.
func (a *archiver) hold(g *node.Group) {
	if g != nil && a.opts.Storage != nil && a.holds[g.Name()] == nil {
		base := g.Ledger().BaseID().Index
		a.holds[g.Name()] = &heldLog{LogHold: g.HoldLog(base), group: g, archived: base}
	}
}

// start begins the job, if archiving is on. The archiver then belongs to it.
func (a *archiver) start() {
	if a.opts.Storage == nil {
		return
	}
	a.state.Enable(2*a.opts.Interval + overdueAfter)
	first := slices.MinFunc(a.host.Groups(), func(x, y HostedGroup) int { return cmp.Compare(x.ID, y.ID) })
	a.host.Go("archive", func(ctx context.Context) error {
		defer a.state.Active.Store(false)
		for ctx.Err() == nil {
			a.runInRole(ctx, first.Name)
		}
		return nil
	})
}

// runInRole works as the writer or as a standby, until this node gains or loses the leadership of a
// group, or opens it.
func (a *archiver) runInRole(ctx context.Context, group string) {
	ctx, cancel := context.WithCancel(ctx)
	defer a.state.PruneProblem.Store(nil)
	defer a.tasks.Wait()
	defer a.discardPending()
	defer cancel()
	g, leads := a.host.Group(group), false
	if g != nil && g.Role().Err == nil {
		role := g.Role()
		leads = role.Ready
		a.tasks.Go(func() {
			for err := error(nil); err == nil && role.Ready == leads; {
				role, err = g.AwaitRole(ctx, role.Seq)
			}
			if leads || role.Ready { // otherwise the replica has stopped, and this node stays a standby
				cancel()
			}
		})
	}
	a.state.Active.Store(leads)
	step, interval := a.follow, max(a.opts.Interval, standbyInterval)
	if leads {
		step, interval = a.backup, a.opts.Interval
	}
	for ctx.Err() == nil && a.host.Group(group) == g {
		began, pause := time.Now(), interval
		err := step(ctx)
		if ctx.Err() == nil {
			a.report(&a.state.Problem, "archiving", err)
		}
		if err != nil && a.state.Last.Load() == 0 {
			// Each attempt at a first backup writes new snapshots, which must not keep the disk busy.
			pause = max(pause, min(10*time.Since(began), maxFirstBackupPause))
		}
		a.moveHolds()
		select {
		case <-time.After(pause - time.Since(began)):
		case <-ctx.Done():
		}
	}
}

// backup is one step of the writer.
func (a *archiver) backup(ctx context.Context) error {
	source := &archiverSource{Source: a.host.source(), archiver: a}
	defer source.Close()
	if a.state.Problem.Load() != nil || len(a.pending) > 0 {
		_ = a.follow(ctx) // the archive may have been emptied, and then this is a first backup
	}
	opts := archive.BackupOptions{SnapshotEvery: a.opts.SnapshotEvery, Interval: a.opts.Interval}
	result, err := a.archive.Backup(ctx, source, opts)
	a.state.Bytes.Add(uint64(result.Bytes))
	for _, g := range result.Groups {
		a.hold(a.host.Group(g.Name))
		a.holds[g.Name].archived = g.Index
		if g.Gap {
			a.state.Gaps.Add(1)
			a.log.Warn("entries were trimmed before they were archived, so the archive has a gap", "group", g.Name)
		}
	}
	if result.Repaired != "" {
		a.log.Warn("a damaged manifest of the archive was replaced", "err", result.Repaired)
	}
	if len(result.Groups) == len(source.Groups) {
		a.state.Last.Store(result.Time.UnixNano())
	}
	if err == nil {
		a.discardPending() // another writer has taken them meanwhile
		a.pruneIfDue(ctx)
	} else if !onlyPending(err) {
		return err
	}
	return nil
}

func (a *archiver) discardPending() {
	for _, p := range a.pending {
		a.tasks.Go(p.discard)
	}
	clear(a.pending)
}

// pruneIfDue starts Prune in the background, because it would delay the backups for too long.
func (a *archiver) pruneIfDue(ctx context.Context) {
	keep := a.host.Options().Archive.Keep // Reload may change it.
	if keep == 0 || time.Since(a.prunedAt) < pruneInterval || a.pruning.Swap(true) {
		return
	}
	a.prunedAt = time.Now()
	a.tasks.Go(func() {
		defer a.pruning.Store(false)
		if _, err := a.archive.Prune(ctx, keep); ctx.Err() == nil {
			a.report(&a.state.PruneProblem, "pruning the archive", err)
		}
	})
}

// follow is one step of a standby. It also shows whether this node could reach the archive as the
// writer.
func (a *archiver) follow(ctx context.Context) error {
	catalog, err := a.archive.Open(ctx)
	if errors.Is(err, archive.ErrEmpty) {
		catalog, err = &archive.Catalog{}, nil
	}
	if err != nil {
		return err
	}
	var last int64
	for _, h := range a.holds {
		h.archived = h.group.Committed() // a first backup needs no earlier entry
	}
	for _, s := range catalog.Series {
		if s.Unconfirmed || s.Timeline != uint64(a.host.Node().Timeline()) {
			continue
		}
		last = s.Until.UnixNano()
		for _, g := range s.Groups {
			if h := a.holds[g.Name]; h != nil {
				h.archived = g.Ranges[len(g.Ranges)-1].LastIndex
			}
		}
	}
	a.state.Last.Store(last)
	return nil
}

// moveHolds releases what was archived, and adjusts the holds to the free disk space.
func (a *archiver) moveHolds() {
	for _, g := range a.host.Groups() {
		a.hold(g.Group)
	}
	for _, h := range a.holds {
		h.Move(h.archived)
	}
}

// report publishes the outcome of an attempt, and logs when attempts start and stop failing.
func (a *archiver) report(problem *atomic.Pointer[string], what string, err error) {
	switch {
	case a.host.closing.ctx.Err() != nil:
	case err != nil:
		a.state.Failures.Add(1)
		if problem.Swap(new(strings.ReplaceAll(err.Error(), "\n", "; "))) == nil {
			a.log.Error("an archive task has failed and will be retried", "task", what, "err", err)
		}
	case problem.Swap(nil) != nil:
		a.log.Info("an archive task has recovered", "task", what)
	}
}
