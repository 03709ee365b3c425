package restorer

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file decides whether the archive has all that RestoreGroup is asked for (docs/internals/adr/0023). It does if
// no later group can have had the name, and the chosen group's log is confirmed up to the time or complete up to the
// drop. The decision reads no clock.

// groupFacts is what the cluster and the archive have recorded about a request.
type groupFacts struct {
	model.GroupRestore
	// archived is the chosen group. Its ID is 0 if the archive has none.
	archived archive.GroupRanges
	// holder is the running group that has the name now, or 0.
	holder raft.GroupID
	// dropped is set if the cluster or the archive knows that the chosen group was dropped.
	dropped bool
	// foreign is set if the chosen backups are those of another timeline, and unconfirmed if they had no quorum.
	foreign, unconfirmed bool
	// others are the groups that the cluster has created at run time, including the dropped ones.
	others catalog.Namesakes
	// namedLater are the groups that are recorded to have got their name after the time. IDs tell only their order.
	namedLater []raft.GroupID
	// declared are the dropped, declared groups of the name whose order the chosen series does not show.
	declared []raft.GroupID
	// members are the last ones in the archived log. They are read only if the proof depends on them.
	members raft.Configuration
}

// missing returns what the archive may lack, or "".
func (f groupFacts) missing() string {
	if f.reachesTime() {
		return "" // The group had the name then, and a quorum has confirmed its log.
	}
	if later := f.laterGroup(); later != "" {
		return later
	}
	if f.unconfirmed && !f.Time.IsZero() {
		return "the only backup that reaches the time was taken without a quorum"
	}
	if f.awaitsTime() {
		return "the group's backups end before the time"
	}
	if !f.dropped {
		return "" // The request is for the last backup of a group that has not ended.
	}
	// A log that would win an election has every acknowledged entry, and a closed replica takes no more.
	for _, voters := range [][]raft.NodeID{f.members.Voters(), f.members.Outgoing()} {
		silent := slices.DeleteFunc(slices.Clone(voters), func(id raft.NodeID) bool {
			return slices.Contains(f.archived.ClosedBy, string(id))
		})
		if len(silent) > 0 && 2*len(silent) >= len(voters) {
			return fmt.Sprintf("the archive may lack the last writes of the dropped group, since %v have not added "+
				"theirs", silent)
		}
	}
	if len(f.members.Voters()) == 0 {
		return "the archive may lack the last writes of the dropped group, since none of its nodes has added them"
	}
	return ""
}

// awaitsTime reports whether the chosen group still runs, and only its next backup can reach the time.
func (f groupFacts) awaitsTime() bool {
	return f.holder != 0 && f.holder == f.archived.ID && !f.Time.IsZero() && !f.reachesTime()
}

func (f groupFacts) reachesTime() bool {
	return !f.Time.IsZero() && !f.Time.After(f.archived.Confirmed)
}

// laterGroup describes a group that the request may mean instead of the chosen one, or returns "".
func (f groupFacts) laterGroup() string {
	switch {
	case f.holder != 0 && f.holder == f.archived.ID:
		return ""
	case f.holder != 0 && !slices.Contains(f.namedLater, f.holder):
		return "the group has no backup yet"
	case len(f.declared) > 0:
		return fmt.Sprintf("the archive may lack the dropped group %d, which was declared under this name", f.declared[0])
	}
	for _, g := range f.others {
		switch {
		case !g.Started, slices.Contains(f.namedLater, g.ID), f.supersedes(g):
		case g.ID == f.archived.ID:
			return "the archive lacks the last writes of the dropped group, since it has no backup of it by this cluster"
		case g.Name == f.From:
			return fmt.Sprintf("the archive lacks the dropped group %d, which was created under this name", g.ID)
		case g.Name == "":
			return fmt.Sprintf("the archive lacks the dropped group %d, which may have had this name", g.ID)
		}
	}
	return ""
}

// supersedes reports whether the chosen backups are known to rule out that the request means a group.
func (f groupFacts) supersedes(g catalog.Namesake) bool {
	switch {
	case f.foreign:
		return false // Each group of this cluster has lived on after the restore, even the chosen one.
	case g.Name == f.From && f.archived.Placement != nil:
		return g.ID <= f.archived.ID // A recovery chooses its ID early, so that may be below LatestThrough.
	}
	return g.ID <= max(f.archived.ID, f.archived.LatestThrough)
}

// gatherFacts requires that the node has read the catalog since the request arrived.
func (l *Loader) gatherFacts(
	ctx context.Context, c *archive.Catalog, chosen choice, r request, last *lastMembers,
) (f groupFacts, err error) {
	f.GroupRestore = r.GroupRestore
	s := l.Node.Loader.State()
	names := map[raft.GroupID]string{}
	for _, series := range c.Series {
		for _, g := range series.Groups {
			names[g.ID] = g.Name
			if !r.Time.IsZero() && g.Named.After(r.Time) {
				f.namedLater = append(f.namedLater, g.ID)
			}
			if series == chosen.series && g.ID == chosen.reader.ID {
				f.archived = g
			}
		}
	}
	f.others = s.Namesakes(names)
	for _, g := range f.others {
		// A replacement that never opened has no backup.
		if g.Name == r.From && !r.Time.IsZero() && time.Unix(0, s.SwappedAt(g.ID)).After(r.Time) {
			f.namedLater = append(f.namedLater, g.ID)
		}
	}
	if g := s.Named(r.From); g != nil && g.Active && !g.Dropped {
		f.holder = g.ID
	}
	if r.fromID != 0 { // No other group can be meant.
		f.others = slices.DeleteFunc(f.others, func(g catalog.Namesake) bool { return g.ID != r.fromID })
		if f.holder != r.fromID {
			f.holder = 0
		}
	}
	if chosen.reader == nil { // Only a group that the archive lacks is worth waiting for.
		f.others = slices.DeleteFunc(f.others, func(g catalog.Namesake) bool { return names[g.ID] != "" })
		if names[f.holder] != "" {
			f.holder = 0
		}
		return f, nil
	}
	g := chosen.reader.Group
	f.archived.Group = g // A survivor's series does not list the groups that it takes from other series.
	definition := catalog.Definition{ID: g.ID, Name: g.Name, Machine: g.Kind != archive.Log, SegmentSize: g.SegmentSize}
	f.dropped = f.holder != g.ID && (s.IsDropped(definition) || !f.archived.Dropped.IsZero())
	f.foreign = chosen.series.Timeline != uint64(l.Node.Timeline())
	f.unconfirmed = chosen.series.Unconfirmed
	f.declared = slices.DeleteFunc(s.DroppedDeclared()[r.From], func(id raft.GroupID) bool {
		listed := slices.ContainsFunc(chosen.series.Groups, func(x archive.GroupRanges) bool { return x.ID == id })
		return r.fromID != 0 || (!f.foreign && (listed || slices.Contains(f.archived.Predecessors, id)))
	})
	if len(f.archived.ClosedBy) > 0 && !f.reachesTime() {
		f.members, err = last.read(ctx, chosen)
	}
	return f, err
}

// lastMembers remembers the configuration with which an archived log ends. That of a single replica would not do,
// because a move may have left the replica behind.
type lastMembers struct {
	group   raft.GroupID
	end     raft.EntryID
	members raft.Configuration
}

func (l *lastMembers) read(ctx context.Context, chosen choice) (raft.Configuration, error) {
	g := chosen.reader
	if l.group == g.ID && l.end == g.Last.ID {
		return l.members, nil
	}
	readers, err := chosen.series.Read(ctx, archive.Target{Group: g.Name, GroupID: g.ID})
	if err != nil {
		return raft.Configuration{}, err
	}
	members := readers[0].LogBase.Configuration
	for record, err := range readers[0].Records(ctx) {
		if err == nil && record.Kind == raft.KindConfig {
			members, err = raft.DecodeConfiguration(record.Body)
		}
		if err != nil {
			return raft.Configuration{}, err
		}
	}
	*l = lastMembers{group: g.ID, end: g.Last.ID, members: members}
	return members, nil
}
