package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/raft"
)

// BackupOptions are the settings of one call of [Archive.Backup].
type BackupOptions struct {
	// Full copies everything again, so that the new backup needs no earlier file. Use this option
	// after Verify has found damage.
	Full bool
	// SnapshotEvery, if positive, is the age of a group's last snapshot at which Backup takes a new
	// one. A group that has not changed gets no new snapshot. More frequent snapshots let Prune
	// remove old data sooner. Regardless of this option, Backup takes a snapshot when enough log
	// data has been written since the last snapshot. That data must be at least as large as the
	// last snapshot, and must also reach a threshold. The threshold is 1 GiB in the first hour
	// after the last snapshot, and 64 MiB afterwards.
	SnapshotEvery time.Duration
	// Interval is roughly how often Backup archives new log entries while it copies a snapshot or a whole
	// group. Set it to keep the archived logs up to date during a long copy. By default, Backup archives log
	// entries only before and after the copy.
	Interval time.Duration
	// AllowUnconfirmed lets Backup copy a replica's data even if a majority of the voters cannot
	// confirm that the data is up to date; see Cluster.Unconfirmed. A backup of such data is always
	// a full backup. By default, Backup rejects such data with ErrNoMajority.
	AllowUnconfirmed bool
	// TakeOver makes a restored or recovered cluster the archive's owner. The earlier backups are kept, and
	// the former owner's backups fail from then on, unless it takes the archive back in the same way. TakeOver
	// also confirms the owner of an archive without a cluster ID whose logs no longer overlap the cluster's.
	// A cluster that is known to be unrelated is still refused, and a rehearsal can take only an empty archive.
	// If no copy of the manifest is intact, TakeOver gives up the earlier backups.
	TakeOver bool
	// RenewAfter, if positive, copies a group again in full once its latest state needs a file of that age.
	// After Prune, the archive then needs no file much older than RenewAfter plus the retention period.
	RenewAfter time.Duration
	// SkipCheck omits the search for lost files, for a caller that runs [Archive.Check] on its own schedule.
	SkipCheck bool
}

// Result describes the backup that a call of [Archive.Backup] made.
type Result struct {
	// Time is when the backup was taken. For each group in Groups, the backup includes every write
	// that was acknowledged before that time. This guarantee does not hold if Unconfirmed is true;
	// see BackupOptions.AllowUnconfirmed.
	Time        time.Time `json:"time"`
	Unconfirmed bool      `json:"unconfirmed"`
	// Bytes is the amount of backup data that the call wrote to the archive.
	Bytes  int64         `json:"bytes"`
	Groups []GroupResult `json:"groups"`
	// Repaired is empty unless Backup replaced a damaged copy of the manifest, the file that lists
	// the archive's contents. In that case, Repaired describes the damage.
	Repaired string `json:"repaired,omitempty"`
	// Damage names a missing or damaged file for each group that had one. Those of these groups that are in
	// Groups can be restored to their latest state again, but perhaps not to earlier times.
	Damage []string `json:"damage,omitempty"`
	// Undeleted is empty unless the storage failed to delete a replaced manifest. The backup is still complete.
	Undeleted string `json:"undeleted,omitempty"`
}

// GroupResult describes the backup of one group.
type GroupResult struct {
	Name string `json:"name"`
	// Index is the index of the group's last entry in the archive. Revision is a store's revision
	// at that entry. If Result.Unconfirmed is true, Revision is only a lower bound.
	Index    raft.Index `json:"index"`
	Revision int64      `json:"revision,omitempty"`
	// Full means that the backup is a full one: it needs no file of an earlier backup.
	Full bool `json:"full"`
	// Gap means that entries were trimmed from the group's log before Backup could copy them.
	Gap bool `json:"gap"`
}

// maxRun is how long a run may take. Prune keeps unreferenced files for twice as long.
const maxRun = 24 * time.Hour

// Backup backs up all groups of a cluster. By default, it copies only the data that the archive
// does not have yet, or has lost (see [Archive.Check]). A backup that takes more than 24 hours is discarded.
//
// If copying a group fails, Backup still backs up the other groups, and returns those groups'
// results together with the error. However, the first backup of a new, restored or recovered
// cluster includes all groups or none. A backup taken without a quorum (see
// BackupOptions.AllowUnconfirmed) also includes all groups or none. No group is backed up if ctx
// ends before the logs are copied, or if the archive holds the backups of another cluster
// ([ErrOtherCluster]). A group that fails with [ErrNotHeld] never keeps the others from being recorded.
// Without a quorum, or if Cluster.Writer is set, neither does an unreadable group that was created at run time.
//
// Backup stores the files of several groups at a time. If the source sets Cluster.AsOf, Backup stops copying
// logs shortly before ctx's deadline, and records the groups that it has finished.
func (a *Archive) Backup(ctx context.Context, source Source, opts BackupOptions) (Result, error) {
	b := &backup{Archive: a, BackupOptions: opts, source: source, meter: a.newMeter(0)}
	b.copies = map[Group]*copiedSnapshot{}
	var checkErr error
	if !opts.SkipCheck {
		b.checked, checkErr = a.check(ctx)
	}
	result, due, err := b.update(ctx)
	// The update has dealt with a lost manifest.
	if len(result.Groups) > 0 && checkErr != nil && !errors.Is(checkErr, ErrEmpty) && !isDamage(checkErr) {
		err = errors.Join(err, fmt.Errorf("looking for lost files: %w", checkErr))
	}
	for _, finding := range b.checked.findings() {
		result.Damage = append(result.Damage, finding.Error())
	}
	if copyErr := b.copyDue(ctx, due, &result); copyErr != nil {
		err = errors.Join(err, copyErr)
	}
	result.Bytes = b.meter.Done
	return result, err
}

// backup is a call of Backup.
type backup struct {
	*Archive
	BackupOptions
	source Source
	meter  *meter
	// timeline is the source's. It is valid once described is set.
	timeline  uint64
	described bool
	checked   checker
	// continuous is set if the source has a Cluster.Writer.
	continuous bool
	// copies are those that no update has added to the manifest yet.
	copies map[Group]*copiedSnapshot
	// began is when the current update began, and goals are the groups as it has first seen them.
	began time.Time
	goals map[Group]GroupState
	// loadTime is how long that update has taken to read the manifest.
	loadTime time.Duration
}

// withoutNotHeld removes the errors that each update of a call would repeat.
func withoutNotHeld(err error) (rest error) {
	if joined, ok := err.(interface{ Unwrap() []error }); ok && errors.Is(err, ErrNotHeld) {
		for _, err := range joined.Unwrap() {
			rest = errors.Join(rest, withoutNotHeld(err))
		}
	} else if !errors.Is(err, ErrNotHeld) {
		rest = err
	}
	return rest
}

// update brings the logs up to date, and adds the finished copies. It returns the copies that are due.
func (b *backup) update(ctx context.Context) (Result, []dueCopy, error) {
	loadBegan := time.Now()
	l, err := b.loadOrReplace(ctx, false) // before Describe, so that the source is at least as far as the archive
	b.began = time.Now()
	b.loadTime = b.began.Sub(loadBegan)
	b.goals = map[Group]GroupState{}
	var lost []string
	for err == nil {
		r := b.newRun(b.newUploader())
		var result Result
		if result, err = r.attempt(ctx, &l); result.Time.IsZero() {
			break
		}
		if len(r.concurrent) == 0 {
			r.releaseClosed()
			maps.DeleteFunc(b.copies, func(g Group, _ *copiedSnapshot) bool {
				return slices.ContainsFunc(result.Groups, resultOf(g.Name))
			})
			return result, r.due, err
		}
		lost = append(lost, r.writer.run)
		// Without a majority, each attempt copies everything.
		if len(lost) == maxMerges || (result.Unconfirmed && len(lost) >= maxAttempts) {
			err = ErrConflict
			break
		}
		l, err = b.loadConcurrent(ctx, l.stored, r.concurrent)
	}
	b.withdraw(ctx, lost)
	return Result{}, nil, err
}

// run is one attempt of an update.
type run struct {
	*backup
	writer *writer
	due    []dueCopy
	// first is set if the run begins a series. made are the copies that it has made for that.
	first bool
	made  []*copiedSnapshot
	// extended has the chains of the copies that the run has brought up to date.
	extended map[Group]*chain
	// closed has the members of the dropped groups whose replicas the run has compared.
	closed map[raft.GroupID]raft.Configuration
	// asOf is Cluster.AsOf.
	asOf time.Time
	// concurrent are the manifests that other writers stored during the attempt.
	concurrent []string
}

// until returns the time up to which the run copies all acknowledged writes.
func (r *run) until() time.Time {
	if r.asOf.IsZero() {
		return r.began
	}
	return r.asOf
}

func (r *run) attempt(ctx context.Context, l *loaded) (Result, error) {
	if l.Encrypted && r.opts.Encrypt == nil {
		return Result{}, ErrEncrypted
	}
	cluster, err := r.source.Describe(ctx)
	if err != nil {
		return Result{}, fmt.Errorf("archive: reading the cluster's groups: %w", err)
	}
	if cluster.Unconfirmed && !r.AllowUnconfirmed {
		return Result{}, ErrNoMajority
	}
	if r.described && r.timeline != cluster.Timeline {
		return Result{}, errors.New("archive: the cluster was restored or recovered during the backup")
	}
	r.timeline = cluster.Timeline
	r.described = true
	r.continuous = cluster.Writer != ""
	if len(cluster.Groups) == 0 {
		return Result{}, errors.New("archive: the cluster has no groups")
	}
	if l.unreadable && l.owner() == nil && cluster.Rehearsal {
		return Result{}, l.damage
	}
	r.asOf = cluster.AsOf
	if err := r.checkOwner(ctx, l.manifest, cluster); err != nil {
		return Result{}, err
	}
	if err := r.inherit(ctx, l.manifest, cluster); err != nil {
		return Result{}, err
	}
	base, err := l.clone()
	if err != nil {
		return Result{}, err
	}
	groups, failed := r.copyGroups(ctx, l.seriesFor(cluster), cluster)
	if len(groups) == 0 && len(r.closed) == 0 {
		r.discard(ctx)
		return Result{}, failed
	}
	began := r.writer.started.UnixNano()
	for _, copied := range r.copies {
		began = min(began, copied.point.Taken)
	}
	l.copiedAt = time.Unix(0, began) // by the wall clock, as Prune judges it
	l.Cluster, l.Encrypted = cluster.Name, r.opts.Encrypt != nil
	if failed != nil || cluster.Unconfirmed { // Other nodes may copy the other groups.
		r.concurrent, err = r.commitShared(ctx, base, l)
	} else {
		r.concurrent, err = r.commit(ctx, l, r.writer.run)
	}
	if err != nil {
		return Result{}, errors.Join(failed, err)
	}
	if time.Since(l.copiedAt) > 2*maxRun { // The commit has stalled, and a sweep changes no manifest.
		return Result{}, fmt.Errorf("archive: the backup took more than %v, so a prune may have removed its files; "+
			"take another", 2*maxRun)
	}
	result := Result{Time: r.until(), Unconfirmed: cluster.Unconfirmed, Groups: groups}
	if l.damage != nil {
		result.Repaired = l.damage.Error()
	}
	if l.undeleted != nil {
		result.Undeleted = l.undeleted.Error()
	}
	return result, failed
}

// discard removes the files of a run that stores no manifest.
func (r *run) discard(ctx context.Context) {
	r.writer.uploader.awaitAll(ctx)
	r.writer.discard(ctx)
	for _, copied := range r.made {
		copied.writer.discard(ctx)
		delete(r.copies, copied.group)
	}
}

// seriesFor makes a cluster the owner, and returns the series that it continues.
func (m *manifest) seriesFor(c Cluster) *series {
	for _, s := range m.Series {
		s.Abandoned = s.Timeline > c.Timeline || (s.Abandoned && s.Timeline != c.Timeline)
	}
	s := m.confirmed(c.Timeline)
	// The entries of an unconfirmed backup may be replaced later, so no other run builds on it.
	if s == nil || c.Unconfirmed {
		s = &series{Timeline: c.Timeline, Unconfirmed: c.Unconfirmed, Lineage: m.lineage(c.Timeline)}
		m.Series = append(m.Series, s)
	}
	if len(c.Lineage) > 0 {
		s.Lineage = c.Lineage
	}
	return s
}

// copyGroups returns no results, and leaves r.closed empty, if the series must not be recorded.
func (r *run) copyGroups(ctx context.Context, s *series, c Cluster) (results []GroupResult, failed error) {
	r.first = len(s.Groups) == 0
	if c.Unconfirmed { // Its entries may be replaced, so it shares nothing with other runs.
		clear(r.copies)
		clear(r.goals)
		defer clear(r.copies)
		defer clear(r.goals)
		r.began = r.writer.started
	}
	copying, cancel := r.leaveTimeToCommit(ctx)
	defer cancel()
	r.extended = map[Group]*chain{}
	var outcomes []outcome
	for _, state := range c.Groups {
		o := r.startGroup(s, state, func() (GroupResult, error) { return r.copyGroup(copying, s, state) })
		outcomes = append(outcomes, o)
		if r.endsRun(ctx, c, o) || (r.first && r.writer.uploader.failed) {
			break
		}
	}
	r.writer.uploader.awaitAll(ctx)
	ended, late := false, false
	for _, o := range outcomes {
		o.settle(s)
		if o.err == nil {
			if g := s.group(o.state.ID); g != nil && (len(g.ClosedBy) == 0 || r.asOf.IsZero()) {
				g.Writer = cmp.Or(c.Writer, g.Writer)
				g.Placement = cmp.Or(o.state.Placement, g.Placement)
				g.Ages = []byte(o.state.Ages)
			}
			results = append(results, o.result)
			continue
		}
		delete(r.extended, o.state.Group)
		r.due = slices.DeleteFunc(r.due, func(due dueCopy) bool { return due.ID == o.state.ID })
		ended = ended || r.endsRun(ctx, c, o)
		timedOut := copying.Err() != nil && errors.Is(o.err, copying.Err())
		if !timedOut || !late { // One error stands for all the groups that were left.
			failed = errors.Join(failed, fmt.Errorf("group %q: %w", o.state.Name, o.err))
		}
		late = late || timedOut
	}
	if ended || len(outcomes) < len(c.Groups) {
		return nil, failed
	}
	for g, extended := range r.extended {
		r.copies[g].chain = extended
	}
	if err := r.copyDropped(copying, s, c); err != nil {
		failed = errors.Join(failed, err)
	}
	s.noteDropped(r.droppedGroups(), c, r.writer.started.UnixNano())
	s.noteGroups(c, r.writer.started.UnixNano())
	r.keepReplaced(s)
	r.noteNames(s)
	if s.Unconfirmed { // No later run completes it.
		s.Until = r.writer.started.UnixNano()
	}
	return results, failed
}

// endsRun reports whether a group's failure keeps the others from being recorded.
func (r *run) endsRun(ctx context.Context, c Cluster, o outcome) bool {
	// The survivors of a cluster may have no replica of a placed group.
	absent := errors.Is(o.err, ErrNotHeld) || (c.Unconfirmed && o.state.Placement != nil && o.state.Err != nil)
	// Otherwise one store that is down, or regular drops, would keep all groups from their first backup.
	absent = absent || (c.Writer != "" && o.state.Placement != nil && !r.writer.uploader.failed)
	return o.err != nil && ((r.first && !absent) || ctx.Err() != nil || errors.Is(o.err, ErrOtherCluster))
}

// A commit is given minCommitTime, or commitLoads times as long as it took to read the manifest.
const (
	minCommitTime = 5 * time.Second
	commitLoads   = 5
)

// leaveTimeToCommit returns the context in which to copy the logs. No later backup follows that of a node that shuts
// down, so some groups are better than none.
func (r *run) leaveTimeToCommit(ctx context.Context) (context.Context, context.CancelFunc) {
	deadline, limited := ctx.Deadline()
	if !limited || r.asOf.IsZero() || r.first {
		return ctx, func() {}
	}
	reserve := min(max(minCommitTime, commitLoads*r.loadTime), deadline.Sub(r.began)/2)
	return context.WithDeadline(ctx, deadline.Add(-reserve))
}

// outcome is the result of copying a group, provided that its pending files get stored.
type outcome struct {
	state   GroupState
	result  GroupResult
	err     error
	pending uploads
	// before is the history without those files, or nil if the series did not have the group.
	before *groupHistory
}

// startGroup calls a function that changes one group's history.
func (r *run) startGroup(s *series, state GroupState, change func() (GroupResult, error)) outcome {
	o := outcome{state: state}
	if g := s.group(state.ID); g != nil {
		o.before = new(*g)
		o.before.Chains = slices.Clone(g.Chains)
		o.before.Chains[len(g.Chains)-1] = last(g.Chains).clone()
	}
	r.meter.Group = state.Name
	o.result, o.err = change()
	o.pending = r.writer.takePending()
	return o
}

// settle undoes the change if a file was not stored. REQUIRES: the uploads have ended.
func (o *outcome) settle(s *series) {
	err := o.pending.failure()
	if err == nil {
		return
	}
	o.err = err
	if o.before == nil {
		s.Groups = slices.DeleteFunc(s.Groups, func(g *groupHistory) bool { return g.ID == o.state.ID })
	} else {
		*s.group(o.state.ID) = *o.before
	}
}
