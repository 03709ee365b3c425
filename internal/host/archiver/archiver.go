package archiver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/internal/serve/monitor"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
)

const (
	defaultInterval      = 5 * time.Second
	defaultSnapshotEvery = 24 * time.Hour
	// standbyInterval is how often the other nodes read the archive's progress.
	standbyInterval = 15 * time.Second
	// overdueAfter is how much later than expected a backup may be before it causes a warning.
	overdueAfter = time.Minute
	// maxFirstBackupPause limits the time between attempts at a first backup.
	maxFirstBackupPause = 10 * time.Minute
	// promptAttempts is how often a takeover may fail before the pauses grow.
	promptAttempts = 3
)

// Archiver is the background job of continuous archiving. It runs on every node, and one node writes
// each group. The others follow its progress, to keep the log that they need if they take over.
type Archiver struct {
	host     Host
	opts     Options
	storage  *timedStorage // It wraps opts.Storage.
	archive  *archive.Archive
	log      *slog.Logger
	state    *monitor.Archive
	standing sharedStanding
	// evidence is what the standing was last decided on, or nil.
	evidence *evidence
	// takeover is the evidence on which the next backup may take the archive over, or nil.
	takeover *evidence
	// inquiry asks for the owner while the standing is waitsForOwner.
	inquiry *Inquiry
	// holds keep unarchived log entries from being trimmed, by group.
	holds map[node.GroupID]*heldLog
	// pending are the snapshots that an earlier run has requested, by group.
	pending map[node.GroupID]*pendingSnapshot
	// progress has the cluster's groups, as of followedAt.
	progress   map[node.GroupID]groupProgress
	followedAt time.Time
	// wanted has the groups whose next backup a restore waits for, and since when.
	wanted map[node.GroupID]time.Time
	// leftOut names the groups that only the archive has, as of followedAt.
	leftOut []string
	// leads is set while this node leads the first group.
	leads  bool
	idle   idleState
	upkeep upkeep
	drops  dropState
	// open ends when the job is to stop its regular backups.
	open context.Context
	// waiting resumes them after Host.Closing, and drained asks for the last backup. done is closed when the job ends.
	waiting chan context.Context
	drained chan *departure
	done    chan struct{}
	// resuming has the call of ResumeStores, and failedFor is how long that has tried a backup in vain.
	resuming  chan *resumption
	failedFor time.Duration
	// tasks are the goroutines of the current role.
	tasks sync.WaitGroup
	// foreign is set if the archive had another owner at the last call of follow.
	foreign bool
	// firstBackupOver is set once the node no longer waits for a restored cluster's first backup.
	firstBackupOver atomic.Bool
	// copiedAll is set if the last step has taken the snapshots of a first backup.
	copiedAll bool
	// tidied is set once removeReplaced has run to its end.
	tidied atomic.Bool
	// vanished is set while the archive has lost all backups. recheck makes the next step look for that.
	vanished, recheck atomic.Bool
	// beginsAnew is set from when the node has seen anewFile until it has removed that.
	beginsAnew atomic.Bool
	// marked is set once the node's directory shows that the archive has had a backup.
	marked bool

	presence  presence
	activity  activity
	createdAt time.Time
	// started is closed by Start. salvage asks for a backup of what a node without a leader knows to be committed.
	started, salvage chan struct{}
}

type heldLog struct {
	*replica.LogHold
	group *replica.Group
	// archived is the last entry that is known to be in the archive.
	archived node.Index
	// handedOn is that entry as of when another cluster took the archive over, or 0.
	handedOn node.Index
	// resumedAt is the revision at which a store was last seen not to wait for a takeover.
	resumedAt model.Revision
}

// New returns an archiver that has yet to be started. Without opts.Storage it does nothing.
func New(host Host, opts Options) *Archiver {
	opts.Interval = cmp.Or(opts.Interval, defaultInterval)
	opts.SnapshotEvery = cmp.Or(opts.SnapshotEvery, defaultSnapshotEvery)
	storage := &timedStorage{storage: opts.Storage, givesUp: func() bool { return giveUpForSpace(host.Node) }}
	a := &Archiver{
		host: host, opts: opts, storage: storage, log: host.Log, state: host.State,
		inquiry: &Inquiry{Archive: opts, Owner: Owner{Cluster: host.Cluster, TLS: host.Settings.TLS}},
		holds:   map[node.GroupID]*heldLog{}, pending: map[node.GroupID]*pendingSnapshot{},
		wanted:  map[node.GroupID]time.Time{},
		waiting: make(chan context.Context, 1), drained: make(chan *departure, 1), done: make(chan struct{}),
		createdAt: time.Now(), started: make(chan struct{}), salvage: make(chan struct{}, 1),
		resuming: make(chan *resumption, 1),
	}
	a.archive = archive.New(polled{withoutInterim{storage}, a}, archive.Options{Encrypt: opts.Encrypt, KeyID: opts.KeyID})
	return a
}

// Hold keeps the log of an open group until the archive is known to have it. A group that had to be
// repaired may be opened while the job runs. After Start, only the job may call Hold.
func (a *Archiver) Hold(g *replica.Group) {
	if g == nil || a.opts.Storage == nil {
		return
	}
	if old := a.holds[g.ID()]; old == nil || old.group != g {
		base := g.Ledger().BaseID().Index
		a.holds[g.ID()] = &heldLog{LogHold: g.HoldLog(base), group: g, archived: base}
	}
}

// Start begins the job, if archiving is on. The archiver then belongs to it. Start reports whether the job is
// certain to run, which Finish requires.
func (a *Archiver) Start() bool {
	if a.opts.Storage == nil {
		return false
	}
	a.state.Enable(2*a.opts.Interval + overdueAfter)
	a.moveHolds()
	a.presence.inherited = logEnds(a.host.Node)
	close(a.started)
	a.host.Go("archive", func(ctx context.Context) error {
		defer close(a.done)
		defer a.state.Active.Store(false)
		a.startSettingsCheck()
		a.readDropEnds(a.host.Closing) // Peers that close ask for them, and the first step may hang.
		a.run(a.host.Closing)
		a.checkOut(ctx)
		return nil
	})
	return a.host.Closing.Err() == nil // Otherwise the job may not have started.
}

// run takes the regular backups until ctx ends.
func (a *Archiver) run(ctx context.Context) {
	a.open = ctx
	for ctx.Err() == nil {
		a.runInRole(ctx)
	}
	a.drops.task.Wait()
}

// runInRole works as the writer or as a standby, until this node gains or loses the leadership of the
// first group, or opens it.
func (a *Archiver) runInRole(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer a.state.PruneProblem.Store(nil)
	defer a.state.DeleteProblem.Store(nil)
	defer a.tasks.Wait()
	defer a.discardPending()
	defer cancel()
	g, leads := a.firstGroup(), false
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
	a.leads = leads
	a.followedAt = time.Time{}
	a.idle = idleState{began: time.Now()}
	a.upkeep.failed.Store(nil)
	var failures int
	for ctx.Err() == nil && a.firstGroup() == g {
		began, pause := time.Now(), a.opts.Interval
		var err error
		a.forgetServed()
		a.noteQuiet()
		// A backup of a replaced cluster would make its successor give way.
		if a.isDue() && !a.presence.replaced.Load() {
			cluster := keyOf(a.host.Node)
			standingErr := a.updateStanding(ctx, false)
			err = a.step(ctx)
			// The standing is out of date if the node has found its cluster meanwhile.
			if ctx.Err() == nil && cluster == keyOf(a.host.Node) {
				refused := errors.Is(err, archive.ErrOtherCluster)
				if standingErr == nil && (refused || err == nil) { // An outage does not resolve a refusal.
					a.state.Refused.Store(refused)
				}
				problem := cmp.Or(standingErr, a.explainRefusal(err), a.awaitedOwner(), a.overdue(), a.upkeep.failure())
				a.report(&a.state.Problem, "archiving", problem)
			}
		}
		if err != nil {
			failures++
		}
		standing := a.standing.load()
		// An archive that fails must not keep the cluster out of service.
		if standing == owns || standing == onlyCopy || failures >= promptAttempts {
			a.firstBackupOver.Store(true)
		}
		switch {
		case standing == waitsForOwner:
			pause = min(pause, defaultInterval)
		case a.awaitsFirstBackup(), standing == inherits && leads && failures < promptAttempts:
			pause = min(pause, lookInterval)
		case err != nil && a.copiedAll:
			// Each attempt at a first backup writes new snapshots, which must not keep the disk busy.
			pause = max(pause, min(10*time.Since(began), maxFirstBackupPause))
		}
		a.reportLeftOut()
		a.markArchived()
		a.moveHolds()
		a.resumeStores(ctx)
		a.backUpDropped(ctx)
		a.pause(ctx, pause-time.Since(began))
	}
}

// pause waits for the next step, and takes the backups that can't wait for it.
func (a *Archiver) pause(ctx context.Context, length time.Duration) {
	over := time.After(length)
	for {
		changed := a.host.Node.ClusterChanged()
		if a.hasNewDrop() {
			a.backUpDropped(ctx)
		}
		select {
		case <-changed:
			continue
		case id := <-a.presence.node.WantedBackups():
			if !a.noteWanted(id) {
				continue
			}
		case <-over:
		case <-a.salvage:
			// The node asks again until the archive has its data.
			_ = a.lastBackup(ctx, &departure{asOf: time.Unix(0, 0)})
		case <-ctx.Done():
		}
		return
	}
}

// step backs up the groups that fall to this node, if any.
func (a *Archiver) step(ctx context.Context) error {
	source := &runSource{heirSource: a.inheriting(a.host.source()), dropsDue: time.Now().Add(a.opts.Interval)}
	defer source.Close()
	a.copiedAll = false
	recheck := a.recheck.Swap(false) || a.leftOutMayBeStale()
	// After a problem, an operator may have begun the archive anew.
	if recheck || !a.leads || !a.holdsAll() || a.state.Problem.Load() != nil || len(a.pending) > 0 {
		// A backup repairs a damaged manifest.
		err := a.follow(ctx)
		if err != nil && !a.state.Active.Load() {
			return err
		}
	}
	if a.standing.load() == waitsForOwner {
		return nil
	}
	if err := source.assign(ctx); err != nil {
		return err
	}
	a.state.Active.Store(len(source.assigned) > 0)
	if len(source.assigned) == 0 {
		a.state.DeleteProblem.Store(nil)
		a.upkeep.failed.Store(nil)
		a.discardPending()
		if a.foreign && a.takeover == nil {
			return archive.ErrOtherCluster
		}
		return nil
	}
	var err error
	// While its nodes close one by one, each new leader would begin with a backup.
	handingOver := time.Since(a.idle.began) < busyPeriod && a.idle.backedUp.IsZero()
	if handingOver && a.state.Last.Load() != 0 && a.wasOverlooked(ctx) {
		return nil
	}
	if a.vanished.Load() || !a.isIdle(ctx, source) {
		err = a.announceAndBackUp(ctx, source)
	}
	a.startUpkeep(ctx, source.assigned, err)
	return err
}

// announceAndBackUp outlasts the node's role, because leaders may change more often than a copy takes.
func (a *Archiver) announceAndBackUp(role context.Context, source *runSource) error {
	ctx, cancel := context.WithCancel(a.open)
	defer cancel()
	if a.state.Last.Load() != 0 { // Otherwise a salvage would have no backup to extend.
		a.tasks.Go(func() { a.yieldToSalvage(ctx, role, cancel) })
	}
	stop := a.announce(ctx, &source.copying)
	defer stop()
	return a.backup(ctx, source)
}

// yieldToSalvage cancels a backup that has outlasted its role if the node is stranded. Without a quorum, that backup
// can't add the last writes. The node repeats its request.
func (a *Archiver) yieldToSalvage(backup, role context.Context, cancel context.CancelFunc) {
	select {
	case <-role.Done():
	case <-backup.Done():
		return
	}
	select {
	case <-a.salvage:
		cancel()
	case <-backup.Done():
	}
}

func (a *Archiver) backup(ctx context.Context, source *runSource) error {
	suspect := a.upkeep.suspect.Swap(false) // A search that ends during this backup sets it again.
	defer func() { a.upkeep.suspect.CompareAndSwap(false, suspect) }()
	ids := map[string]node.GroupID{}
	for _, g := range source.Groups {
		ids[g.Name] = g.ID
	}
	result, err := a.archive.Backup(ctx, source, archive.BackupOptions{
		SnapshotEvery: a.opts.SnapshotEvery, Interval: a.opts.Interval,
		RenewAfter: a.host.Keep() / 2, SkipCheck: !suspect,
	})
	a.idle.backedUp = time.Time{}
	a.state.Bytes.Add(uint64(result.Bytes))
	for _, g := range result.Groups {
		replica := source.replica(g.Name)
		if replica == nil || replica.ID() != ids[g.Name] { // The result may be that of the name's former holder.
			continue
		}
		a.Hold(replica)
		a.holds[replica.ID()].archived = g.Index
		if p, known := a.progress[replica.ID()]; known {
			p.until = result.Time
			p.damaged = false
			a.progress[replica.ID()] = p
		}
		if g.Gap {
			a.state.Gaps.Add(1)
			a.log.Warn("entries were trimmed before they were archived, so the archive has a gap", "group", g.Name)
		}
	}
	a.reportDamage(result)
	a.removeAnewFile(ctx, result)
	if len(result.Groups) > 0 {
		a.vanished.Store(false) // Only the manifest was lost, and the backup has put it back.
	}
	if len(result.Groups) > 0 && ctx.Err() == nil {
		a.warn(&a.state.DeleteProblem, "replaced files can't be removed from the archive", result.Undeleted)
	}
	if len(result.Groups) > 0 && len(result.Groups) == len(source.cluster.Groups) {
		a.state.Last.Store(result.Time.UnixNano())
		a.presence.archived.Store(true)
	}
	if failure := withoutPostponed(err); failure != nil || errors.Is(err, errSnapshotPending) {
		return failure
	}
	a.discardPending() // another writer has taken them meanwhile
	if len(result.Groups) > 0 {
		a.idle.backedUp = result.Time
		a.idle.cluster = source.cluster
		suspect = false
	}
	return nil
}

func (a *Archiver) discardPending() {
	for _, p := range a.pending {
		a.tasks.Go(p.discard)
	}
	clear(a.pending)
}

// polled makes Archive.Open download only a manifest that is new to the node. Backups and checks find damaged ones.
type polled struct {
	withoutInterim
	archiver *Archiver
}

// Polled returns false once the node closes, because it then relies on the stored manifest to be intact.
func (s polled) Polled() bool { return s.archiver.host.Closing.Err() == nil }

// CheckEmpty keeps a backup from beginning a new archive in the place of one that has vanished.
func (s polled) CheckEmpty(ctx context.Context) error { return s.archiver.checkEmpty(ctx) }

// ExplainUnreadable marks a failure that no further attempt would end.
func (polled) ExplainUnreadable(damage error) error {
	return fmt.Errorf("%w; %w", damage, errManifestLost)
}

// uncached returns the archive as a restore would find it. A node reads that before it removes files or gives way,
// because the manifest in its memory does not prove that the stored one is intact.
func (a *Archiver) uncached() *archive.Archive {
	return archive.New(withoutInterim{a.storage}, archive.Options{})
}

// follow reads the archive's progress. It also shows whether this node could reach the archive as a writer.
func (a *Archiver) follow(ctx context.Context) error {
	a.followedAt = time.Now()
	catalog, err := a.archive.Open(ctx)
	if errors.Is(err, archive.ErrEmpty) {
		catalog, err = &archive.Catalog{}, a.checkEmpty(ctx)
	}
	if err != nil {
		return err
	}
	a.vanished.Store(false)
	var last int64
	a.resetProgress()
	a.noteLeftOut(catalog)
	lineage := a.host.Node.Lineage()
	a.foreign = len(lineage) > 0 && len(catalog.Lineage) > 0 && catalog.Lineage[0] != lineage[0]
	if len(catalog.Series) > 0 && ownerOf(catalog) == keyOf(a.host.Node) {
		a.takeover = nil // A long backup must not undo an operator's later choice.
	}
	// A takeover continues a relative's backups, so it needs the log after those.
	mayTakeOver := a.takeover != nil || (a.foreign && related(lineage, catalog.Lineage))
	if !mayTakeOver {
		for _, h := range a.holds {
			h.archived = h.group.Committed() // a first backup needs no earlier entry
		}
	}
	for _, s := range catalog.Series {
		foreign := len(s.Lineage) > 0 && len(lineage) > 0 && s.Lineage[0] != lineage[0]
		if foreign || s.Unconfirmed || s.Timeline != uint64(a.host.Node.Timeline()) {
			continue
		}
		a.idle.noteChanges(s)
		a.drops.note(s)
		if !s.Until.IsZero() {
			last = s.Until.UnixNano()
			// A node without a cluster sees the backups that it may be about to restore.
			if len(lineage) > 0 && !a.presence.archived.Load() && (s.Timeline == 0 || a.isCommitted(ctx, s.Timeline)) {
				a.presence.archived.Store(true)
			}
		}
		for _, g := range s.Groups {
			end := g.Ranges[len(g.Ranges)-1]
			if h := a.holds[g.ID]; h != nil {
				h.archived = end.LastIndex
			}
			// An inherited group has no writer until its first backup in this timeline.
			inherited := g.Writer == "" && end.Until.Before(beginOf(s.Timeline))
			if p, known := a.progress[g.ID]; known && !inherited {
				p.until = end.Until
				p.writer = g.Writer
				p.damaged = g.Damaged
				a.progress[g.ID] = p
			}
		}
	}
	a.state.Last.Store(last)
	a.noteQuiet()
	return nil
}

// moveHolds releases what was archived, and adjusts the holds to the free disk space.
func (a *Archiver) moveHolds() {
	a.presence.node.NoteArchive(a.host.Keep() / 4) // A reload may have changed it.
	open := map[*replica.Group]bool{}
	for _, g := range a.host.Groups() {
		a.Hold(g.Replica)
		open[g.Replica] = true
	}
	for id, h := range a.holds {
		if open[h.group] {
			h.Move(h.archived)
		} else {
			h.Release()
			delete(a.holds, id)
		}
	}
}

// report publishes the outcome of an attempt, and logs when attempts start and stop failing.
func (a *Archiver) report(problem *atomic.Pointer[string], what string, err error) {
	switch {
	case a.host.Closing.Err() != nil:
	case err != nil:
		a.state.Failures.Add(1)
		if problem.Swap(new(strings.ReplaceAll(err.Error(), "\n", "; "))) == nil {
			a.log.Error("an archive task has failed and will be retried", "task", what, "err", err)
		}
	case problem.Swap(nil) != nil:
		a.log.Info("an archive task has recovered", "task", what)
	}
}

// warn publishes a problem that fails no backup, and logs when it begins. An empty reason ends it.
func (a *Archiver) warn(problem *atomic.Pointer[string], message, reason string) {
	if reason == "" {
		problem.Store(nil)
	} else if problem.Swap(new(strings.ReplaceAll(reason, "\n", "; "))) == nil {
		a.log.Warn(message, "err", reason)
	}
}
