package rebuild

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// maxClockLag is how far the clock may be behind the last entry. The time of an entry comes from the
// clock of another machine.
const maxClockLag = time.Minute

// FirstCommand is a command with which a state machine enters a timeline. It converts to node.FirstCommand.
type FirstCommand struct {
	Format uint32
	Body   []byte
	Before [][]byte
}

// BeginFunc returns a group's first command, as model.BeginFunc does.
type BeginFunc func(g datadir.Group, now, written time.Time) (FirstCommand, error)

// Timeline is what all groups of a new timeline have in common.
type Timeline struct {
	Now time.Time
	// Term is the clock in microseconds. A cluster holds far fewer than one election per microsecond,
	// so it is above all terms of the lost one, even if that was itself restored from the same data.
	Term       raft.Term
	trustClock bool
	begin      BeginFunc
}

// MinTerm is below the Term of any Timeline, and far above the terms that elections alone lead to.
const MinTerm raft.Term = 1 << 40

// NewTimeline returns a timeline that begins now. If trust is set, Follow accepts a clock that is behind.
// begin may be nil.
func NewTimeline(now time.Time, trust bool, begin BeginFunc) Timeline {
	return Timeline{Now: now, Term: raft.Term(max(now.UnixMicro(), 1)), trustClock: trust, begin: begin}
}

// Follow makes the timeline begin after a group's highest term, and returns the group's first command.
// It refuses a clock that is earlier than the last entry, because terms and revisions are derived
// from it.
func (s *Timeline) Follow(g datadir.Group, term raft.Term, lastTime int64) (first FirstCommand, err error) {
	var written time.Time
	if lastTime != 0 {
		written = time.Unix(0, lastTime)
	}
	if written.Sub(s.Now) > maxClockLag && !s.trustClock {
		return first, fmt.Errorf("node: the clock reads %s, but group %q has an entry of %s; set the clock, as the new "+
			"terms and revisions are derived from it, or give a minimum revision if the clock is right",
			s.Now.UTC().Format(time.RFC3339), g.Name, written.UTC().Format(time.RFC3339))
	}
	s.Term = max(s.Term, term+1)
	if s.begin != nil && g.Machine {
		first, err = s.begin(g, s.Now, written)
	}
	if err == nil && first.Format > datadir.HighestFormat {
		err = fmt.Errorf("its first command needs entry format %d, expected at most %d",
			first.Format, datadir.HighestFormat)
	}
	if err != nil {
		return first, fmt.Errorf("node: group %q: %w", g.Name, err)
	}
	return first, nil
}

// Cut describes where one group's log enters a timeline.
type Cut struct {
	// After is the entry that the timeline continues. Any later ones are removed.
	After raft.Index
	First FirstCommand
	// EngineEpoch, if not 0, is a new place for the state machine, which is then rebuilt.
	EngineEpoch uint64
	// Members are the first voters. Default: this node.
	Members raft.Configuration
	// Loaded is set if a majority of Members has the log, and appends the same entries.
	Loaded bool
}

// Begin durably appends the first entries of a timeline to a group's log. If this node is their only
// voter, it commits them, and all entries before them, as soon as it starts.
func (d *Dir) Begin(g datadir.Group, s Timeline, at Cut) error {
	_, err := d.BeginAt(datadir.Replica(d.Path, g.ID), g, s, at)
	return err
}

// BeginAt is Begin for the replica in dir. It returns the last entry.
func (d *Dir) BeginAt(dir string, g datadir.Group, s Timeline, at Cut) (last raft.EntryID, err error) {
	l, err := ledger.Open(d.ledgerOptions(dir, g))
	if err != nil {
		return last, err
	}
	defer func() { err = errors.Join(err, l.Close()) }()
	if at.EngineEpoch != 0 { // first, or the old state would seem to have applied the new entries
		if err := l.CommitEngineEpoch(at.EngineEpoch); err != nil {
			return last, err
		}
	}
	if err := l.Truncate(at.After + 1); err != nil {
		return last, err
	}
	err = d.AppendFirst(Log{Ledger: l}, s, at)
	return l.Last(), err
}

// AppendFirst is Begin for a log that is open, and ends where the timeline begins.
func (d *Dir) AppendFirst(l Log, s Timeline, at Cut) error {
	entries := []raft.Entry{{Kind: raft.KindConfig, Body: raft.AppendConfiguration(nil, d.SoleConfiguration())}}
	if at.First.Format > l.Format() {
		entries = append(entries,
			raft.Entry{Kind: raft.KindFormat, Body: binary.LittleEndian.AppendUint32(nil, at.First.Format)})
	}
	for _, body := range at.First.Before {
		entries = append(entries, raft.Entry{Kind: raft.KindData, Body: body})
	}
	if at.First.Body != nil {
		entries = append(entries, raft.Entry{Kind: raft.KindData, Body: at.First.Body})
	}
	members := raft.Entry{Kind: raft.KindConfig, Body: raft.AppendConfiguration(nil, at.Members)}
	switch {
	case at.Loaded:
		entries[0] = members // Each quorum has a member with all entries, which votes for no shorter log.
	case len(at.Members.Members) > 0: // They come last, so that only a node with all entries can be elected.
		entries = append(entries[1:], members)
	}
	for _, e := range entries {
		e.ID = raft.EntryID{Index: l.Last().Index + 1, Term: s.Term}
		if _, err := l.Append(e, ledger.BodyChecksum(e.Body), s.Now.UnixNano()); err != nil {
			return err
		}
	}
	return l.finish(&raft.HardState{Term: s.Term, Vote: d.ID.Node})
}

// Publish writes the node file of the timeline's first member. That is the commit point: until then
// the directory does not open.
func (d *Dir) Publish(timeline raft.Term, groups []datadir.Group, parent *identity.File, rehearsal bool) error {
	id := datadir.Identity{
		Cluster: d.ID.Cluster, Node: d.ID.Node, Directory: d.ID.Directory, Journaled: d.ID.Journaled,
		Admitted: true, Groups: groups, Timeline: timeline,
	}
	f, err := (&Dir{d.FS, d.Path, &id}).BeginCluster(parent, timeline, rehearsal)
	if err != nil {
		return err
	}
	id.NeedsCatalog = len(f.Groups) > 0
	return id.Save(d.FS, d.Path)
}

// BeginCluster gives a restored or recovered directory a new identity, without a catalog.
func (d *Dir) BeginCluster(parent *identity.File, timeline raft.Term, rehearsal bool) (*identity.File, error) {
	founder := raft.Configuration{Members: []raft.Member{{ID: d.ID.Node, Directory: d.ID.Directory}}}
	f := &identity.File{
		Directory: d.ID.Directory, Timeline: timeline,
		Lineage: parent.Successor(identity.Of(founder, timeline), rehearsal),
	}
	for _, g := range parent.Groups {
		held := slices.Contains(d.ID.Groups, datadir.Group(g.Definition))
		f.Edit(g.Definition, func(x *identity.Group) {
			x.Dropped = g.Dropped && !held && g.Placement == nil
			if held {
				x.Placement = g.Placement
			}
		})
	}
	if err := errors.Join(d.FS.RemoveAll(datadir.Replica(d.Path, catalog.GroupID)), d.FS.SyncDir(d.Path)); err != nil {
		return nil, err
	}
	return f, f.Save(d.FS, d.Path)
}
