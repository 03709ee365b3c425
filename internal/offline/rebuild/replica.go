package rebuild

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/snapshot"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// flushBytes bounds what a Log holds in memory.
const flushBytes = 8 << 20

// FirstEngineEpoch is the engine epoch of a new ledger.
const FirstEngineEpoch = 1

// Replica is the content of a replica. Its public form, node.ReplicaData, documents the fields.
type Replica struct {
	Group      datadir.Group
	Base       raft.Base
	Records    statemachine.ChunkSource
	Snapshot   statemachine.ChunkSource
	SnapshotAt raft.EntryID
	// Files are further files of the replica's directory, by name.
	Files map[string][]byte
}

// Dir is the locked directory of a stopped node.
type Dir struct {
	FS   fs.FS
	Path string
	ID   *datadir.Identity
}

// chunkBytes is how much space a log takes at a time. A node that has joined a cluster may build many small replicas,
// and so uses the default.
func (d *Dir) chunkBytes() uint64 {
	if d.ID.Joined {
		return 0
	}
	return flushBytes
}

func (d *Dir) ledgerOptions(dir string, g datadir.Group) ledger.Options {
	// A node that has rejoined is a member under a new ID, but opens its ledgers under its name.
	name := d.ID.Node
	if name == name.Name().WithDirectory(d.ID.Directory) {
		name = name.Name()
	}
	return ledger.Options{
		FS: d.FS, Dir: dir, SegmentSize: g.SegmentSize, Format: datadir.HighestFormat, ChunkBytes: d.chunkBytes(),
		Identity: ledger.Identity{
			Cluster: d.ID.Cluster, Group: g.ID, Incarnation: datadir.Incarnation,
			Node: name, Directory: d.ID.Directory,
		},
	}
}

// SoleConfiguration returns the first configuration of a timeline. As in a new cluster, the address and the
// directory are filled in by the first membership change.
func (d *Dir) SoleConfiguration() raft.Configuration {
	if d.ID.Joined { // It would forget members without a directory.
		return raft.Configuration{Members: []raft.Member{{ID: d.ID.Node, Directory: d.ID.Directory, Voter: true}}}
	}
	return raft.Configuration{Members: []raft.Member{{ID: d.ID.Node, Voter: true}}}
}

// Build durably creates a replica in dir, which does not exist, and returns the end of its log.
func (d *Dir) Build(ctx context.Context, dir string, data *Replica, engine uint64) (ledger.Tip, error) {
	lo := d.ledgerOptions(dir, data.Group)
	if err := ledger.Create(lo, d.SoleConfiguration()); err != nil {
		return ledger.Tip{}, err
	}
	l, err := ledger.Open(lo)
	if err != nil {
		return ledger.Tip{}, err
	}
	b := Log{Ledger: l}
	err = b.StartAt(data.Base, engine)
	if err == nil {
		err = b.CopyRecords(ctx, data)
	}
	if err == nil && data.Snapshot != nil {
		err = d.writeSnapshot(ctx, dir, l, data)
	}
	for name, content := range data.Files {
		if err == nil {
			err = fs.WriteFileAtomic(d.FS, dir, path.Join(dir, name), content)
		}
	}
	return l.Tip(), errors.Join(err, l.Close())
}

// RemoveGroups durably removes the replicas of all groups but the catalog.
func (d *Dir) RemoveGroups() error {
	if err := d.FS.RemoveAll(path.Join(d.Path, datadir.GroupsDir)); err != nil {
		return err
	}
	return d.FS.SyncDir(d.Path)
}

// writeSnapshot stores a replica's snapshot under this directory's identity.
func (d *Dir) writeSnapshot(ctx context.Context, dir string, l *ledger.Ledger, data *Replica) error {
	id := snapshot.Identity{Cluster: d.ID.Cluster, Group: data.Group.ID, Incarnation: datadir.Incarnation}
	store, err := snapshot.Open(d.FS, datadir.Snapshots(dir), id)
	if err != nil {
		return err
	}
	return StoreSnapshot(ctx, store, l, data)
}

// StoreSnapshot writes a replica's snapshot, which must end at an entry of l.
func StoreSnapshot(ctx context.Context, store *snapshot.Store, l *ledger.Ledger, data *Replica) error {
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
	if err := EachChunk(ctx, data.Snapshot, w.Chunk); err != nil {
		return err
	}
	_, err = w.Commit()
	return err
}

// EachChunk passes all chunks of a source, which may be nil, to use.
func EachChunk(ctx context.Context, source statemachine.ChunkSource, use func([]byte) error) error {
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

// Log does the work of a ledger's owner, syncer and provisioner on one goroutine.
type Log struct {
	*ledger.Ledger
	// HasProvisioner: the ledger belongs to an open replica.
	HasProvisioner bool
}

// StartAt moves the start of a new ledger. A log that begins at its first entry keeps the ledger's
// own base, whose checksum is the one with which every other replica of this cluster begins.
func (b Log) StartAt(base raft.Base, engineEpoch uint64) error {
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

// CopyRecords verifies the records against their own checksum chain, and appends them. They keep
// their indexes, terms, flags, times and positions. They also keep their checksums, unless the log begins
// at its first entry and the cluster has a new name, from which the chain starts.
func (b Log) CopyRecords(ctx context.Context, data *Replica) error {
	tip := TipOf(data.Base)
	err := EachChunk(ctx, data.Records, func(raw []byte) error {
		records, next, err := ledger.VerifyCopy(tip, raw, data.Group.SegmentSize)
		for i := 0; i < len(records) && err == nil; i++ {
			r := &records[i]
			entry := raft.Entry{ID: r.ID, Kind: r.Kind, Size: uint32(len(r.Raw)), Body: r.Body}
			write := b.Append
			if r.Flags != 0 { // The flag of a pack is the only one, and the checksum covers it.
				write = b.AppendPack
			}
			_, err = write(entry, r.BodyCRC, r.Time)
		}
		tip = next
		if err != nil || b.UnsyncedBytes() < flushBytes {
			return err
		}
		return b.flush(nil)
	})
	if err != nil {
		return err
	}
	if format := b.Format(); format > datadir.HighestFormat {
		return fmt.Errorf("the log has entry format %d, and this program knows formats up to %d",
			format, datadir.HighestFormat)
	}
	return b.finish(nil)
}

func (b Log) flush(hard *raft.HardState) error {
	if w, ok := b.Cut(hard); ok {
		if err := b.Write(w); err != nil {
			return err
		}
	}
	_, err := b.Flush()
	return err
}

// finish makes everything durable, marks it as durable, and writes the sidecars.
func (b Log) finish(hard *raft.HardState) error {
	err := b.flush(hard)
	if err == nil {
		err = b.Idle()
	}
	for more := !b.HasProvisioner; more && err == nil; {
		more, err = b.Provision()
	}
	return err
}

// TipOf returns the end of a log that has no entries after its base.
func TipOf(b raft.Base) ledger.Tip {
	return ledger.Tip{ID: b.ID, End: b.Position, Checksum: b.Checksum, Time: b.LogTime}
}

// Move durably renames a directory, and creates the new parent if necessary.
func Move(fsys fs.FS, from, to string) error {
	if err := fsys.MkdirAll(path.Dir(to)); err != nil {
		return err
	}
	if err := fsys.Rename(from, to); err != nil {
		return err
	}
	return errors.Join(fsys.SyncDir(path.Dir(to)), fsys.SyncDir(path.Dir(from)))
}
