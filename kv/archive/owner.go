package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// An archive belongs to the cluster that wrote its last series. If that cluster or the caller has no ID,
// their logs decide: an entry's checksum covers its time and all earlier entries.

// takeOverAdvice names the command that makes a cluster the owner.
const takeOverAdvice = `run "ledgerkv backup create --take-over ARCHIVE" once (in Go, set BackupOptions.TakeOver)`

// maxTermGap bounds the search for the term of the entry before an archived one.
const maxTermGap = 16

// owner returns the owner's last series, or nil if the archive is empty.
func (m *manifest) owner() *series {
	if len(m.Series) == 0 {
		return nil
	}
	return last(m.ordered())
}

// lineage returns the lineage of a timeline's cluster, or nil.
func (m *manifest) lineage(timeline uint64) []string {
	for _, s := range m.Series {
		if s.Timeline == timeline && len(s.Lineage) > 0 {
			return s.Lineage
		}
	}
	return nil
}

func related(a, b []string) bool {
	return slices.ContainsFunc(a, func(id string) bool { return slices.Contains(b, id) })
}

func otherOwner(owner, found string) error {
	return fmt.Errorf("%w: it belongs to cluster %q, not %q; choose another archive", ErrOtherCluster, owner, found)
}

// checkOwner returns nil if a cluster owns the archive, or may take it over.
func (r *run) checkOwner(ctx context.Context, m *manifest, c Cluster) error {
	owner := m.owner()
	switch {
	case owner == nil && c.Rehearsal && !r.TakeOver:
		return fmt.Errorf("archive: this cluster is a rehearsal; if the empty archive is meant for it, %s",
			takeOverAdvice)
	case owner == nil:
		return r.checkEmpty(ctx)
	case m.Cluster != c.Name:
		return fmt.Errorf("%w: its name is %q, not %q; choose another destination", ErrOtherCluster, m.Cluster, c.Name)
	case owner.Timeline != c.Timeline:
		if err := r.checkTakeover(m, c); err != nil {
			return err
		}
	}
	if ids := m.lineage(c.Timeline); len(ids) > 0 && len(c.Lineage) > 0 {
		if ids[0] != c.Lineage[0] {
			return otherOwner(ids[0], c.Lineage[0])
		}
		return nil
	}
	if c.Timeline != 0 { // It is the microsecond of a restore or recovery, which identifies the cluster.
		return nil
	}
	proven, err := m.compareLogs(ctx, r.source, c)
	if err == nil && !proven && !r.takesOver(m) {
		err = fmt.Errorf("%w, or its owner can't be confirmed: there is no cluster ID to compare, and the logs "+
			"no longer overlap; if it is this cluster's archive, %s", ErrOtherCluster, takeOverAdvice)
	}
	return err
}

// guardedStorage is the storage of continuous archiving, which knows whether it has had backups before.
type guardedStorage interface {
	CheckEmpty(context.Context) error
	// ExplainUnreadable returns the error of a backup that finds no intact copy of the manifest.
	ExplainUnreadable(damage error) error
}

// checkEmpty returns nil if the run may take an archive's first backup.
func (r *run) checkEmpty(ctx context.Context) error {
	if s, ok := r.storage.(guardedStorage); ok {
		return s.CheckEmpty(ctx)
	}
	return nil
}

// checkTakeover checks a cluster whose timeline is not the owner's.
func (r *run) checkTakeover(m *manifest, c Cluster) error {
	ids := m.lineage(m.owner().Timeline)
	// The successor of a cluster without an ID has no ancestors.
	orphan := func(ids []string, timeline uint64) bool { return len(ids) == 0 || (len(ids) == 1 && timeline != 0) }
	switch {
	case c.Rehearsal:
		return fmt.Errorf("%w, and this one is a rehearsal; choose another destination", ErrOtherCluster)
	case !orphan(ids, m.owner().Timeline) && !orphan(c.Lineage, c.Timeline) && !related(ids, c.Lineage):
		return otherOwner(ids[0], c.Lineage[0])
	case r.takesOver(m):
		return nil
	case m.owner().Timeline > c.Timeline:
		return fmt.Errorf("%w: that cluster was restored or recovered after this one; choose another destination, "+
			"or, if that was a trial, %s", ErrOtherCluster, takeOverAdvice)
	}
	return fmt.Errorf("%w: this one was restored or recovered; if it replaces that cluster and is no trial, %s",
		ErrOtherCluster, takeOverAdvice)
}

// CheckSource returns an error that wraps ErrOtherCluster if the archive holds the past of a cluster that is
// unrelated to the one that a source has described. If either has no ID, CheckSource compares their logs, and
// accepts logs that don't overlap. It does not use the source if cluster.Groups is empty.
func (c *Catalog) CheckSource(ctx context.Context, source Source, cluster Cluster) error {
	if len(c.Lineage) > 0 && len(cluster.Lineage) > 0 {
		if !related(c.Lineage, cluster.Lineage) {
			return otherOwner(c.Lineage[0], cluster.Lineage[0])
		}
		return nil
	}
	var m manifest
	for _, s := range c.Series {
		m.Series = append(m.Series, s.stored)
	}
	_, err := m.compareLogs(ctx, source, cluster)
	return err
}

// compareLogs reports whether a cluster has an entry with which the archive ends. The error wraps
// ErrOtherCluster if its log contradicts the archive.
func (m *manifest) compareLogs(ctx context.Context, source Source, c Cluster) (proven bool, failed error) {
	for _, s := range m.Series {
		for _, state := range c.Groups {
			g := s.group(state.ID)
			if s.Timeline != c.Timeline || g == nil || errors.Is(state.Err, ErrNotHeld) {
				continue
			}
			found, err := hasEntry(ctx, source, state, last(g.Chains).End)
			switch {
			case found:
				return true, nil
			case err == nil || trimmed(err):
			case !errors.Is(err, ErrOtherCluster):
				failed = cmp.Or(failed, fmt.Errorf("group %q: %w", g.Name, err))
			case !s.Unconfirmed && !c.Unconfirmed:
				return false, fmt.Errorf("group %q: %w", g.Name, err)
			}
		}
	}
	return false, failed
}

// hasEntry reports whether a group's log is known to include an entry.
func hasEntry(ctx context.Context, source Source, state GroupState, end tip) (bool, error) {
	switch {
	case state.Err != nil || end.Index == 0 || state.SegmentSize == 0:
		return false, state.Err
	case state.Commit < end.Index:
		return false, shorterLog(end.Index, state.Commit)
	case state.Commit > end.Index:
		_, err := fetch(ctx, source, state.Group, end, 1)
		return err == nil, err
	}
	for gap := range min(end.Term, maxTermGap) {
		before := raft.EntryID{Index: end.Index - 1, Term: end.Term - gap}
		if before.Index == 0 {
			before.Term = 0
		}
		raw, err := source.Records(ctx, state.Name, before, 1)
		if errors.Is(err, ledger.ErrMismatch) {
			continue
		}
		if err != nil {
			return false, err
		}
		record, _, err := ledger.DecodeRecord(raw)
		if err == nil && tipOf(&record) != end {
			err = fmt.Errorf("%w: the log has another entry %d; choose another destination", ErrOtherCluster, end.Index)
		}
		return err == nil, err
	}
	return false, nil
}

func shorterLog(archived, commit raft.Index) error {
	return fmt.Errorf("%w: its log has reached entry %d, and this cluster's only %d; choose another destination",
		ErrOtherCluster, archived, commit)
}
