package archiver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/store/export"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/node"
)

// This file decides whether a cluster may take the archive from another (docs/internals/adr/0012 and 0019).

const (
	// ownerSilence, plus two intervals, is how long an archive's owner must not have written to count as lost.
	ownerSilence = idleBackupInterval + time.Minute
	// takeBackFor is for how long after an automatic restore the former owner may take the archive back.
	takeBackFor = 4 * time.Minute

	takeOverCommand = `run "ledgerkv backup create --take-over ARCHIVE" once (in Go, set BackupOptions.TakeOver)`
	wayOut          = "give this cluster its own archive or, if it replaces that one, " + takeOverCommand
)

var errOwnerMayRun = fmt.Errorf("%w, which may still run: this one was restored or recovered, and takes the archive "+
	"over once that one has stopped or is silent; otherwise %s", archive.ErrOtherCluster, wayOut)

// standing is a cluster's relation to the archive.
type standing int

const (
	// noClaim leaves it to the backup to check the owner.
	noClaim standing = iota
	// waitsForOwner: the cluster was restored by hand or recovered, and the owner may be alive.
	waitsForOwner
	// inherits: the owner is an ancestor, and is gone.
	inherits
	// onlyCopy: the ancestor was alive after the restore, or another restore has come first.
	onlyCopy
	// takesBack: the owner is a young successor, which took this cluster for lost.
	takesBack
	// owns: the archive has a complete backup of this cluster.
	owns
)

// sharedStanding is a standing that any goroutine may read.
type sharedStanding struct{ value atomic.Int32 }

func (s *sharedStanding) load() standing      { return standing(s.value.Load()) }
func (s *sharedStanding) store(next standing) { s.value.Store(int32(next)) }

// standingOf returns what the archive alone shows of a cluster's standing.
func (e *evidence) standingOf(own clusterKey, lineage []string, now time.Time) standing {
	c, automatic := e.claims[own.timeline]
	switch {
	case e.main == nil:
		return noClaim
	case isComplete(e.main, own):
		return owns
	case e.mayTakeBack(own, now):
		return takesBack
	case own.timeline == 0, slices.Contains(e.main.Lineage, own.id):
		return noClaim
	case len(e.main.Lineage) > 0 && !related(lineage, e.main.Lineage):
		return noClaim
	case c.Yielded, isOvertaken(e.main, own, lineage), e.owner != own && wroteSince(e.wrote, own.timeline):
		return onlyCopy
	case automatic:
		return inherits // Its inquiry came before the restore.
	}
	return waitsForOwner
}

func isComplete(c *archive.Catalog, own clusterKey) bool {
	return ownerOf(c) == own && !lastSeries(c).Until.IsZero()
}

// isOvertaken reports whether the history of another cluster's archive has gone on without a restored cluster.
func isOvertaken(c *archive.Catalog, own clusterKey, lineage []string) bool {
	if len(c.Lineage) > 0 && !slices.Contains(lineage, c.Lineage[0]) {
		return true
	}
	return hasTimelineFrom(c, own.timeline) || wroteSince(lastSeries(c).Active, own.timeline)
}

// hasTimelineFrom reports whether a timeline or a later one has owned the archive.
func hasTimelineFrom(c *archive.Catalog, timeline uint64) bool {
	return slices.ContainsFunc(c.Series, func(s *archive.Series) bool { return s.Timeline >= timeline })
}

// mayTakeBack reports whether a cluster has lost the archive to young automatic restores.
func (e *evidence) mayTakeBack(own clusterKey, now time.Time) bool {
	owner := ownerOf(e.main)
	c, automatic := e.claims[owner.timeline]
	switch {
	case !automatic || !slices.Contains(c.Ancestors, own.id):
		return false
	case c.Yielded && hasSeries(e.main, own):
		return false // The successor had given way, so an operator has chosen it.
	}
	return now.Sub(beginOf(e.successorOf(own))) < takeBackFor
}

// updateStanding decides whether the next backup may take the archive over. After an error, the decision stays.
func (a *Archiver) updateStanding(ctx context.Context, closing bool) error {
	n := a.host.Node
	own, before := keyOf(n), a.standing.load()
	settled := before == owns || (before == noClaim && own.timeline == 0)
	switch {
	case own.id == "", n.Rehearsal(): // A trial must leave the real cluster's archive alone.
		return nil
	case settled && !a.foreign && !a.state.Refused.Load():
		return nil
	case closing && before == takesBack:
		a.takeover = nil
	}
	if a.opts.RestoreIfEmpty {
		a.host.Inquiry.repeatClaim(ctx, own.timeline) // Without its claim, the cluster would need a full copy.
	}
	e, err := a.readOwnEvidence(ctx)
	if err != nil {
		return err
	}
	a.evidence = e
	for id, end := range e.archivedEnds(own) {
		if h := a.holds[id]; h != nil && ownerOf(e.main) != own {
			h.archived = end
			h.handedOn = end
		}
	}
	next := e.standingOf(own, n.Lineage(), time.Now())
	switch {
	case next == owns:
	case next == takesBack:
		// Otherwise the successor has all the data, or is the only cluster that keeps running.
		if closing || !a.hasNewWrites() {
			next = noClaim
		}
	case next == waitsForOwner && a.hasOtherSecret():
		next = noClaim // This may be another service's copy, and the owner may only be stopped for the night.
	case next == waitsForOwner && a.ownerIsGone(ctx, e):
		next = inherits
	}
	a.standing.store(next)
	a.takeover = nil
	if next == inherits || next == takesBack {
		a.takeover = e
	}
	if next == owns {
		a.foreign = false
	}
	if next == owns && before != owns {
		a.recheck.Store(true) // Only now does the archive show which groups the cluster has left out.
		a.host.Go("tidy the archive", func(context.Context) error {
			a.removeReplaced(a.host.Closing)
			return nil
		})
	}
	return nil
}

func (a *Archiver) hasOtherSecret() bool {
	return a.evidence != nil && !a.evidence.acceptsSecrets(secretsOf(a.host.Settings.TLS))
}

// explainRefusal names the cause and the way out, if the archive refuses the backup of a restored cluster.
func (a *Archiver) explainRefusal(err error) error {
	if !errors.Is(err, archive.ErrOtherCluster) || !a.lacksRestore() {
		return err
	}
	switch standing := a.standing.load(); {
	case a.hasOtherSecret():
		return fmt.Errorf("%w: it has another secret; %s", archive.ErrOtherCluster, wayOut)
	case standing == onlyCopy:
		return fmt.Errorf("%w: it has taken a backup since this one was restored or recovered; %s",
			archive.ErrOtherCluster, wayOut)
	case standing == waitsForOwner:
		return errOwnerMayRun
	}
	return err
}

// awaitedOwner returns the problem of a cluster that takes no backups because it waits for the archive's owner.
func (a *Archiver) awaitedOwner() error {
	if a.standing.load() == waitsForOwner {
		return errOwnerMayRun
	}
	return nil
}

// lacksRestore reports whether the cluster may come from a restore by hand or a recovery that has no backup yet. That
// counts like an unarchived write, because an automatic restore would undo it.
func (a *Archiver) lacksRestore() bool {
	e, timeline := a.evidence, uint64(a.host.Node.Timeline())
	switch {
	case timeline == 0, a.host.Node.Rehearsal(), a.presence.archived.Load():
		return false
	case a.opts.RestoreIfEmpty && a.host.Inquiry.sawBackup.Load() && (e == nil || a.host.Inquiry.readOnly.Load()):
		return false // The node has started empty, and the claim of its restore can't be read or written.
	case e == nil:
		return true
	}
	return e.claims[timeline].Version == 0 // After an automatic restore, the next one has the same result.
}

// leavesRestore reports whether a backup has left out a group of such a restore, which then still counts as a write.
func (a *Archiver) leavesRestore(result archive.Result) bool {
	return a.lacksRestore() && slices.ContainsFunc(a.clusterGroups(), func(g node.ClusterGroup) bool {
		return !slices.ContainsFunc(result.Groups, func(r archive.GroupResult) bool { return r.Name == g.Name })
	})
}

// restoredWithoutReplica names a group of such a restore that has neither a backup nor an open replica on this node.
// It returns "" if there is none.
func (a *Archiver) restoredWithoutReplica() string {
	for _, g := range a.clusterGroups() {
		if a.lacksRestore() && a.holds[g.ID] == nil && !a.progress[g.ID].isRestorable() {
			return fmt.Sprintf("group %q", g.Name)
		}
	}
	return ""
}

func (a *Archiver) ownerIsSilent(e *evidence) bool {
	return time.Since(e.wrote) > ownerSilence+2*a.opts.Interval
}

func (a *Archiver) hasNewWrites() bool {
	for _, h := range a.holds {
		if lastChange(h.group) > h.archived {
			return true
		}
	}
	return false
}

// ownerIsGone makes the inquiry for a cluster that was restored by hand or recovered.
func (a *Archiver) ownerIsGone(ctx context.Context, e *evidence) bool {
	if a.ownerIsSilent(e) {
		return true
	}
	if e.answerWait(false) > 0 && !e.clusters[e.owner].listen() {
		return false // While it is idle, only its next backup would show it.
	}
	return a.inquiry.look(ctx, nil) == nil
}

// heirSource is a source that takes the archive over if the standing allows that; see archive's heirSource.
type heirSource struct{ dropSource }

func (a *Archiver) inheriting(source *export.Source) heirSource {
	return heirSource{dropSource{source, a}}
}

// MayTakeOver repeats the decision for the catalog that a backup is about to replace.
func (s heirSource) MayTakeOver(c *archive.Catalog) bool {
	e, own := s.archiver.takeover, keyOf(s.Node)
	switch {
	case e == nil || ownerOf(c) != ownerOf(e.main):
		return false
	case s.archiver.standing.load() == takesBack:
		return hasSeries(c, own) == hasSeries(e.main, own) && e.mayTakeBack(own, time.Now())
	}
	return !isOvertaken(c, own, s.Node.Lineage())
}

// Restored returns what the cluster's claim says of the owner's series.
func (s heirSource) Restored() (ends map[node.GroupID]node.Index, damaged []node.GroupID) {
	e := s.archiver.takeover
	if e == nil {
		return nil, nil
	}
	c := e.claims[s.Timeline()]
	if e.latest != e.main || cmp.Or(c.Ancestors...) != e.owner.id {
		return nil, nil // It was restored from an interim archive.
	}
	return c.Ends, c.Damaged
}
