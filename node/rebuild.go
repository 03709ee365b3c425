package node

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"path"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/internal/fs"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/snapshot"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// This file writes the files of a stopped node, for Restore and Recover.

// ReplicaData is the content of a replica that [Restore] builds: a log and, optionally, a snapshot
// of the group's state machine.
type ReplicaData struct {
	Group HeldGroup
	// Placement is set for a group that was created with [Node.CreateGroup].
	Placement *Placement
	// Base is where the log begins. Base.Configuration is not used.
	Base raft.Base
	// Records yields the records (encoded log entries) after Base. Each chunk holds whole records,
	// without the fillers that pad the end of a segment. Records is nil if the log has no records.
	Records statemachine.ChunkSource
	// Snapshot yields the chunks of a snapshot of the state as of the entry SnapshotAt. SnapshotAt
	// must be Base.ID or the ID of one of the records. Restore reads all of Records before it reads
	// Snapshot. Stores and your own state machines need a snapshot, unless the log begins at entry 1.
	Snapshot   statemachine.ChunkSource
	SnapshotAt EntryID
}

// FirstCommand is a command for a group's state machine. [Restore] or [Recover] appends it to the
// group's log, after the existing entries and ahead of all new writes.
type FirstCommand struct {
	// Format is the entry format (see Options.Format) that Body needs. A group that uses a lower
	// format is upgraded to Format.
	Format uint32
	// Body is the command, which becomes the body of a log entry. If Body is nil, no first command
	// is appended.
	Body []byte
}

// BeginFunc is a callback of [Restore] and [Recover]. It returns a command to append to the log of
// group g, ahead of all new writes. The argument "now" is the time of the restore or recovery. The
// argument "written" is the timestamp of the group's last entry, or zero if the group has no
// entries.
type BeginFunc func(g HeldGroup, now, written time.Time) (FirstCommand, error)

const (
	// offlineFlushBytes bounds what a logBuilder holds in memory.
	offlineFlushBytes = 8 << 20
	// maxClockLag is how far the clock may be behind the last entry. The time of an entry comes from the
	// clock of another machine.
	maxClockLag = time.Minute
)

// offlineDir is the locked directory of a stopped node.
type offlineDir struct {
	fs  fs.FS
	dir string
	id  *Identity
}

func groupDirName(id GroupID) string { return fmt.Sprintf("%016x", uint64(id)) }

func groupDirIn(dir string, id GroupID) string {
	if id == catalog.GroupID {
		return path.Join(dir, "catalog")
	}
	return path.Join(dir, "groups", groupDirName(id))
}

func (d *offlineDir) ledgerOptions(dir string, g HeldGroup) ledger.Options {
	return ledger.Options{
		FS: d.fs, Dir: dir, SegmentSize: g.SegmentSize, Format: HighestFormat, ChunkBytes: offlineFlushBytes,
		Identity: ledger.Identity{
			Cluster: d.id.Cluster, Group: g.ID, Incarnation: incarnation, Node: d.id.Node, Directory: d.id.Directory,
		},
	}
}

// soleConfiguration returns the first configuration of a timeline. As in a new cluster, the address and the
// directory are filled in by the first membership change.
func (d *offlineDir) soleConfiguration() raft.Configuration {
	if d.id.Joined { // It would forget members without a directory.
		return raft.Configuration{Members: []raft.Member{{ID: d.id.Node, Directory: d.id.Directory, Voter: true}}}
	}
	return raft.Configuration{Members: []raft.Member{{ID: d.id.Node, Voter: true}}}
}

// build durably creates a replica in dir, which does not exist, and returns the end of its log.
func (d *offlineDir) build(ctx context.Context, dir string, data *ReplicaData, engine uint64) (ledger.Tip, error) {
	lo := d.ledgerOptions(dir, data.Group)
	if err := ledger.Create(lo, d.soleConfiguration()); err != nil {
		return ledger.Tip{}, err
	}
	l, err := ledger.Open(lo)
	if err != nil {
		return ledger.Tip{}, err
	}
	b := logBuilder{Ledger: l}
	err = b.startAt(data.Base, engine)
	if err == nil {
		err = b.copyRecords(ctx, data)
	}
	if err == nil && data.Snapshot != nil {
		err = d.writeSnapshot(ctx, dir, l, data)
	}
	return l.Tip(), errors.Join(err, l.Close())
}

// writeSnapshot stores a replica's snapshot under this directory's identity.
func (d *offlineDir) writeSnapshot(ctx context.Context, dir string, l *ledger.Ledger, data *ReplicaData) error {
	id := snapshot.Identity{Cluster: d.id.Cluster, Group: data.Group.ID, Incarnation: incarnation}
	store, err := snapshot.Open(d.fs, path.Join(dir, "images"), id)
	if err != nil {
		return err
	}
	return storeSnapshot(ctx, store, l, data)
}

func storeSnapshot(ctx context.Context, store *snapshot.Store, l *ledger.Ledger, data *ReplicaData) error {
	base, err := l.BaseAt(data.SnapshotAt.Index)
	if err != nil || base.ID != data.SnapshotAt {
		return errors.Join(fmt.Errorf("the snapshot ends with entry %v, which is not in the log from %v to %v",
			data.SnapshotAt, l.BaseID(), l.Last()), err)
	}
	w, err := store.Create(base)
	if err != nil {
		return err
	}
	defer w.Abort()
	if err := eachChunk(ctx, data.Snapshot, w.Chunk); err != nil {
		return err
	}
	_, err = w.Commit()
	return err
}

// eachChunk passes all chunks of a source, which may be nil, to use.
func eachChunk(ctx context.Context, source statemachine.ChunkSource, use func([]byte) error) error {
	for source != nil && ctx.Err() == nil {
		chunk, err := source.Next()
		if err == io.EOF {
			return nil
		}
		if err == nil {
			err = use(chunk)
		}
		if err != nil {
			return err
		}
	}
	return ctx.Err()
}

// logBuilder does the work of a ledger's owner, syncer and provisioner on one goroutine.
type logBuilder struct {
	*ledger.Ledger
	// hasProvisioner: the ledger belongs to an open replica.
	hasProvisioner bool
}

// startAt moves the start of a new ledger. A log that begins at its first entry keeps the ledger's
// own base, whose checksum is the one with which every other replica of this cluster begins.
func (b logBuilder) startAt(base raft.Base, engineEpoch uint64) error {
	if base.ID.Index == 0 {
		return b.CommitEngineEpoch(engineEpoch)
	}
	base.Configuration = b.Base().Configuration
	reset, err := b.PrepareReset(base)
	if err != nil {
		return err
	}
	return b.CommitReset(reset, engineEpoch)
}

// copyRecords verifies the records against their own checksum chain, and appends them. They keep
// their indexes, terms, times and positions. They also keep their checksums, unless the log begins
// at its first entry and the cluster has a new name, from which the chain starts.
func (b logBuilder) copyRecords(ctx context.Context, data *ReplicaData) error {
	tip := tipOfBase(data.Base)
	err := eachChunk(ctx, data.Records, func(raw []byte) error {
		records, next, err := ledger.VerifyCopy(tip, raw, data.Group.SegmentSize)
		for i := 0; i < len(records) && err == nil; i++ {
			_, err = b.Append(records[i].Entry(), records[i].BodyCRC, records[i].Time)
		}
		if tip = next; err != nil || b.UnsyncedBytes() < offlineFlushBytes {
			return err
		}
		return b.flush(nil)
	})
	if err != nil {
		return err
	}
	if format := b.Format(); format > HighestFormat {
		return fmt.Errorf("the log has entry format %d, and this program knows formats up to %d", format, HighestFormat)
	}
	return b.finish(nil)
}

func (b logBuilder) flush(hard *raft.HardState) error {
	if w, ok := b.Cut(hard); ok {
		if err := b.Write(w); err != nil {
			return err
		}
	}
	_, err := b.Flush()
	return err
}

// finish makes everything durable, marks it as durable, and writes the sidecars.
func (b logBuilder) finish(hard *raft.HardState) error {
	err := b.flush(hard)
	if err == nil {
		err = b.Idle()
	}
	for more := !b.hasProvisioner; more && err == nil; {
		more, err = b.Provision()
	}
	return err
}

// timelineStart is what all groups of a new timeline have in common.
type timelineStart struct {
	now time.Time
	// term is the clock in microseconds. A cluster holds far fewer than one election per microsecond,
	// so it is above all terms of the lost one, even if that was itself restored from the same data.
	term       Term
	trustClock bool
	begin      BeginFunc
}

func newTimelineStart(clock Clock, trust bool, begin BeginFunc) timelineStart {
	now := time.Unix(0, clock.Wall())
	return timelineStart{now: now, term: Term(max(now.UnixMicro(), 1)), trustClock: trust, begin: begin}
}

// follow makes the timeline begin after a group's highest term, and returns the group's first command.
// It refuses a clock that is earlier than the last entry, because terms and revisions are derived
// from it.
func (s *timelineStart) follow(g HeldGroup, term Term, lastTime int64) (first FirstCommand, err error) {
	var written time.Time
	if lastTime != 0 {
		written = time.Unix(0, lastTime)
	}
	if written.Sub(s.now) > maxClockLag && !s.trustClock {
		return first, fmt.Errorf("node: the clock reads %s, but group %q has an entry of %s; set the clock, as the new "+
			"terms and revisions are derived from it, or give a minimum revision if the clock is right",
			s.now.UTC().Format(time.RFC3339), g.Name, written.UTC().Format(time.RFC3339))
	}
	s.term = max(s.term, term+1)
	if s.begin != nil && g.Machine {
		first, err = s.begin(g, s.now, written)
	}
	if err == nil && first.Format > HighestFormat {
		err = fmt.Errorf("its first command needs entry format %d, expected at most %d", first.Format, HighestFormat)
	}
	if err != nil {
		return first, fmt.Errorf("node: group %q: %w", g.Name, err)
	}
	return first, nil
}

// timelineCut describes where one group's log enters a timeline.
type timelineCut struct {
	// after is the entry that the timeline continues. Any later ones are removed.
	after Index
	first FirstCommand
	// engineEpoch, if not 0, is a new place for the state machine, which is then rebuilt.
	engineEpoch uint64
	// members are the first voters. Default: this node.
	members raft.Configuration
}

// begin durably appends the first entries of a timeline to a group's log. If this node is their only
// voter, it commits them, and all entries before them, as soon as it starts.
func (d *offlineDir) begin(g HeldGroup, s timelineStart, at timelineCut) (err error) {
	l, err := ledger.Open(d.ledgerOptions(groupDirIn(d.dir, g.ID), g))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.Close()) }()
	if at.engineEpoch != 0 { // first, or the old state would seem to have applied the new entries
		if err := l.CommitEngineEpoch(at.engineEpoch); err != nil {
			return err
		}
	}
	if err := l.Truncate(at.after + 1); err != nil {
		return err
	}
	return d.appendFirst(logBuilder{Ledger: l}, s, at)
}

func (d *offlineDir) appendFirst(l logBuilder, s timelineStart, at timelineCut) error {
	entries := []raft.Entry{{Kind: raft.KindConfig, Body: raft.AppendConfiguration(nil, d.soleConfiguration())}}
	if at.first.Format > l.Format() {
		entries = append(entries,
			raft.Entry{Kind: raft.KindFormat, Body: binary.LittleEndian.AppendUint32(nil, at.first.Format)})
	}
	if at.first.Body != nil {
		entries = append(entries, raft.Entry{Kind: raft.KindData, Body: at.first.Body})
	}
	if len(at.members.Members) > 0 { // They come last, so that only a node with all entries can be elected.
		entries = append(entries[1:], raft.Entry{Kind: raft.KindConfig, Body: raft.AppendConfiguration(nil, at.members)})
	}
	for _, e := range entries {
		e.ID = EntryID{Index: l.Last().Index + 1, Term: s.term}
		if _, err := l.Append(e, ledger.BodyChecksum(e.Body), s.now.UnixNano()); err != nil {
			return err
		}
	}
	return l.finish(&raft.HardState{Term: s.term, Vote: d.id.Node})
}

// publish writes the node file of the timeline's first member. That is the commit point: until then
// the directory does not open.
func (d *offlineDir) publish(timeline Term, groups []HeldGroup, parent *identity.File, rehearsal bool) error {
	id := Identity{
		Cluster: d.id.Cluster, Node: d.id.Node, Directory: d.id.Directory, Journaled: d.id.Journaled,
		Admitted: true, Groups: groups, Timeline: timeline,
	}
	f, err := (&offlineDir{d.fs, d.dir, &id}).beginCluster(parent, timeline, rehearsal)
	if err != nil {
		return err
	}
	id.needsCatalog = len(f.Groups) > 0
	return id.save(d.fs, d.dir)
}
