package archive

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// The types in this file are stored as JSON (docs/internals/format/backups.md, "Archive"). Times are nanoseconds since
// the Unix epoch.

// manifest lists everything in an archive, directly or through index files.
type manifest struct {
	// Generation, Sequence and Run form the manifest's file name. The highest name is current.
	Generation int64  `json:"generation"`
	Sequence   uint64 `json:"sequence"`
	Run        string `json:"run"`

	Cluster   string    `json:"cluster"`
	Encrypted bool      `json:"encrypted,omitempty"`
	Series    []*series `json:"series"`
}

// series is the backups of one timeline, or one backup that no majority has confirmed.
type series struct {
	Timeline    uint64 `json:"timeline"`
	Unconfirmed bool   `json:"unconfirmed,omitempty"`
	// Lineage is nil until a cluster with an ID has written to the series.
	Lineage []string `json:"lineage,omitempty"`
	// Former are the timelines that have written to the series before, oldest first.
	Former []uint64 `json:"former,omitempty"`
	// Abandoned means that an earlier timeline has taken the archive back.
	Abandoned bool `json:"abandoned,omitempty"`
	// From is the earliest time for a restore of all groups, if Prune has removed a dropped group.
	From int64 `json:"from,omitempty"`
	// Missing are the cluster's groups that have no backup yet.
	Missing []Group `json:"missing,omitempty"`
	// Until is the time of the last backup that included all groups.
	Until  int64           `json:"until"`
	Groups []*groupHistory `json:"groups"`
}

type groupHistory struct {
	Group
	Placement *Placement `json:"placement,omitempty"`
	// Listed means that Cluster.Existing has had this group.
	Listed bool `json:"listed,omitempty"`
	// DroppedAt is the earliest time at which the group is known to have been dropped, or 0.
	DroppedAt int64 `json:"dropped_at,omitempty"`
	// Writer is the last Cluster.Writer that has copied the group.
	Writer string `json:"writer,omitempty"`
	// ClosedBy is as in GroupRanges. Writer is empty once they seem to be a majority.
	ClosedBy []string `json:"closed_by,omitempty"`
	// Confirmed is the last chain's Until before the first closed replica was compared, or 0.
	Confirmed int64 `json:"confirmed,omitempty"`
	// LatestThrough and Predecessors are as in GroupRanges.
	LatestThrough raft.GroupID   `json:"latest_through,omitempty"`
	Predecessors  []raft.GroupID `json:"predecessors,omitempty"`
	// AbsentAt is the latest time at which the group is known not to have existed yet, or 0.
	AbsentAt int64 `json:"absent_at,omitempty"`
	// NamedBy is a time at which the group is known to have existed. It is 0 if it has from just after AbsentAt.
	NamedBy int64 `json:"named_by,omitempty"`
	// Omitted means that the source no longer listed this group in the last run.
	Omitted bool `json:"omitted,omitempty"`
	// Key names the encryption key with which the last chain was started; see Options.key.
	Key string `json:"key,omitempty"`
	// Ages is the GroupState.Ages of the last backup.
	Ages []byte `json:"ages,omitempty"`
	// Chains has at least one element, oldest first.
	Chains []*chain `json:"chains"`
}

// chain is an unbroken range of a group's log, with snapshots from which it can be replayed.
type chain struct {
	// Checkpoints has at least one element, oldest first.
	Checkpoints []checkpoint `json:"checkpoints"`
	// Log covers at least the entries after the first checkpoint's LogIndex, up to End.
	Log []part `json:"log"`
	End tip    `json:"end"`
	// Revision is a lower bound for the store's revision at End.
	Revision int64 `json:"revision,omitempty"`
	// Until is the latest target time for a restore from this chain.
	Until int64 `json:"until"`
	// Damaged means that a backup has found one of the chain's files missing or damaged.
	Damaged bool `json:"damaged,omitempty"`
}

func (c *chain) clone() *chain {
	copied := *c
	copied.Checkpoints = slices.Clone(c.Checkpoints)
	copied.Log = slices.Clone(c.Log)
	return &copied
}

// checkpoint is a point from which a restore can start: a snapshot, or the base of a Log.
type checkpoint struct {
	// From is the earliest target time for a restore from this checkpoint.
	From int64 `json:"from"`
	// Taken is the time from which Backup measures the checkpoint's age. End is the position from
	// which it measures the log's growth.
	Taken    int64         `json:"taken"`
	End      raft.Position `json:"end"`
	Index    raft.Index    `json:"index"`
	LogIndex raft.Index    `json:"log_index"`
	Revision int64         `json:"revision,omitempty"`
	// Oldest is a time before which no file that the checkpoint needs was written, or 0.
	Oldest int64 `json:"oldest,omitempty"`
	// Bytes is the size of the snapshot's chunk files.
	Bytes int64 `json:"bytes"`
	// File holds a snapshotIndex.
	File file `json:"file"`
}

type snapshotIndex struct {
	Base    base   `json:"base"`
	LogBase base   `json:"log_base"`
	Chunks  []file `json:"chunks"`
}

// part is a range of a log. At level 0 its file holds the records. Otherwise it holds a list of parts,
// so that the manifest grows only with the logarithm of their number.
type part struct {
	After tip `json:"after"`
	End   tip `json:"end"`
	Level int `json:"level,omitempty"`
	// Bytes is the size of the files that hold this range's records.
	Bytes int64 `json:"bytes"`
	File  file  `json:"file"`
	// Merged, if set, has all records of a part above level 0 once more. No restore depends on it.
	Merged file `json:"merged,omitzero"`
}

type file struct {
	Name      string `json:"name"`
	Size      int64  `json:"size"`
	SHA256    string `json:"sha256"`
	Encrypted bool   `json:"encrypted,omitempty"`
}

type tip struct {
	Index    raft.Index    `json:"index"`
	Term     raft.Term     `json:"term"`
	Position raft.Position `json:"position"`
	Checksum uint32        `json:"checksum"`
	Time     int64         `json:"time"`
}

func (t tip) id() raft.EntryID { return raft.EntryID{Index: t.Index, Term: t.Term} }

func (t tip) ledger() ledger.Tip {
	return ledger.Tip{ID: t.id(), End: t.Position, Checksum: t.Checksum, Time: t.Time}
}

func tipOf(r *ledger.Record) tip { return tip{r.ID.Index, r.ID.Term, r.End(), r.Checksum, r.Time} }

type base struct {
	tip
	Format        uint32 `json:"format"`
	Configuration []byte `json:"configuration"`
}

func baseOf(b raft.Base) base {
	return base{
		tip{b.ID.Index, b.ID.Term, b.Position, b.Checksum, b.LogTime},
		b.Format, raft.AppendConfiguration(nil, b.Configuration),
	}
}

func (b base) raft() (raft.Base, error) {
	configuration, err := raft.DecodeConfiguration(b.Configuration)
	return raft.Base{
		ID: b.id(), Position: b.Position, Checksum: b.Checksum, LogTime: b.Time,
		Format: b.Format, Configuration: configuration,
	}, err
}

// check verifies the structure on which the rest of the package relies.
func (m *manifest) check() error {
	for _, s := range m.Series {
		if s == nil || len(s.Groups) == 0 {
			return errors.New("a series has no groups")
		}
		for _, g := range s.Groups {
			if g == nil || len(g.Chains) == 0 || g.SegmentSize == 0 {
				return errors.New("a group has no backup or no segment size")
			}
			for _, c := range g.Chains {
				if c == nil || len(c.Checkpoints) == 0 {
					return fmt.Errorf("a backup of group %q has no snapshot", g.Name)
				}
			}
		}
	}
	return nil
}

func (s *series) group(id raft.GroupID) *groupHistory {
	for _, g := range s.Groups {
		if g.ID == id {
			return g
		}
	}
	return nil
}

func last[T any](list []T) T { return list[len(list)-1] }

// ordered returns the series by timeline, and then by their last run. Abandoned ones come first, so the
// last one is the owner's.
func (m *manifest) ordered() []*series {
	return slices.SortedStableFunc(slices.Values(m.Series), func(a, b *series) int {
		switch {
		case a.Abandoned && !b.Abandoned:
			return -1
		case b.Abandoned && !a.Abandoned:
			return 1
		}
		return cmp.Or(cmp.Compare(a.Timeline, b.Timeline), cmp.Compare(a.Until, b.Until))
	})
}
