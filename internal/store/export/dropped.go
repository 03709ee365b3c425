package export

import (
	"context"
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/cluster/witness"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/snapshot"
)

// Dropped is an archive.Source of the whole log that a node has kept of a dropped group, committed or not.
type Dropped struct {
	witness.DroppedReplica
	Node node.NodeID
}

// Describe implements archive.Source. AsOf is when the replica was closed.
func (d Dropped) Describe(context.Context) (archive.Cluster, error) {
	state := archive.GroupState{
		Group:  archive.Group{ID: d.ID, Name: d.Name, Kind: archive.Log, SegmentSize: d.Log.SegmentSize()},
		Commit: d.Log.Last().Index, Revision: d.Revision,
	}
	if d.Machine {
		state.Kind = archive.Store // A host runs no other machine in a group that was created at run time.
	}
	if p := d.Placement; p != nil {
		state.Placement = &archive.Placement{Replicas: int(p.Replicas), Settings: []byte(p.Settings)}
	}
	return archive.Cluster{Writer: string(d.Node), AsOf: d.Closed, Groups: []archive.GroupState{state}}, nil
}

// Snapshot implements archive.Source. It returns the earliest state from which the log can be replayed.
func (d Dropped) Snapshot(context.Context, string) (*archive.Snapshot, error) {
	base := d.Log.Base()
	if base.ID.Index == 0 || !d.Machine {
		return &archive.Snapshot{Base: base, LogBase: base}, nil
	}
	for _, meta := range d.Snapshots.List() {
		if term, err := d.Log.TermAt(meta.Base.ID.Index); err != nil || term != meta.Base.ID.Term {
			continue
		}
		reader, err := d.Snapshots.Open(meta)
		if errors.Is(err, snapshot.ErrNotFound) || (err != nil && meta.Checkpoint) {
			continue // After a restart, no machine is left that could read a checkpoint.
		} else if err != nil {
			return nil, err
		}
		s := &archive.Snapshot{Base: reader.Base(), LogBase: base, Chunks: reader}
		s.Close = func() { _ = reader.Close() } // it was only read
		if s.Revision, err = revisionOf(reader); err != nil {
			return nil, errors.Join(err, reader.Close())
		}
		return s, nil
	}
	return nil, fmt.Errorf("%w: it has no intact snapshot that its log continues", node.ErrStateLost)
}

// Records implements archive.Source.
func (d Dropped) Records(_ context.Context, _ string, after raft.EntryID, maxBytes int) (records []byte, err error) {
	var loan ledger.Loan
	defer loan.Return()
	runs, _, _, err := d.Log.BorrowRecords(&loan, after, d.Log.Last(), maxBytes, nil)
	for _, run := range runs {
		records = append(records, run...)
	}
	return records, err
}
