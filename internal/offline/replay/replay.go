package replay

import (
	"context"
	"fmt"
	"iter"

	"github.com/ledgerkv/ledgerkv/internal/cluster/apply"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// Store is a store that is being replayed. It is not safe for concurrent use.
type Store struct {
	*kvmachine.Machine
	// Base is the last entry of the snapshot from which the replay began.
	Base raft.Base

	records iter.Seq2[ledger.Record, error]
	format  uint32
	scratch *scratch
}

// open loads a snapshot, unless chunks is nil. records may begin before base.
func open(
	ctx context.Context, base raft.Base, chunks statemachine.ChunkSource, records iter.Seq2[ledger.Record, error],
) (_ *Store, err error) {
	s := &Store{Base: base, records: records, format: base.Format}
	if s.scratch, err = newScratch(ctx); err != nil {
		return nil, err
	}
	s.Machine, err = s.scratch.newMachine()
	if err == nil && chunks != nil {
		err = s.scratch.explain(s.Restore(chunks))
	}
	if err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

// FromArchive loads the snapshot of an archived store, or an older one if that is damaged. Close the result.
func FromArchive(ctx context.Context, r *archive.Reader) (*Store, error) {
	for {
		s, err := fromSnapshot(ctx, r)
		if err == nil {
			return s, nil
		}
		if err := r.FallBack(ctx, err); err != nil {
			return nil, err
		}
	}
}

func fromSnapshot(ctx context.Context, r *archive.Reader) (*Store, error) {
	if !r.HasSnapshot {
		return open(ctx, r.Base, nil, r.Records(ctx))
	}
	chunks := r.Chunks(ctx)
	defer chunks.Close()
	return open(ctx, r.Base, chunks, r.Records(ctx))
}

// FromSource loads and closes a snapshot of a running store. Its records are those up to the group's
// Commit. Close the result.
func FromSource(
	ctx context.Context, source archive.Source, group archive.GroupState, snapshot *archive.Snapshot,
) (*Store, error) {
	if snapshot.Close != nil {
		defer snapshot.Close()
	}
	return open(ctx, snapshot.Base, snapshot.Chunks, sourceRecords(ctx, source, group, snapshot.Base))
}

// sourceRecords yields the records of a running store from base up to the group's Commit.
func sourceRecords(
	ctx context.Context, source archive.Source, group archive.GroupState, base raft.Base,
) iter.Seq2[ledger.Record, error] {
	const batchBytes = 1 << 20
	return func(yield func(ledger.Record, error) bool) {
		tip := ledger.Tip{ID: base.ID, End: base.Position, Checksum: base.Checksum, Time: base.LogTime}
		for tip.ID.Index < group.Commit {
			var records []ledger.Record
			raw, err := source.Records(ctx, group.Name, tip.ID, batchBytes)
			if err == nil {
				records, tip, err = ledger.VerifyCopy(tip, raw, group.SegmentSize)
			}
			if err == nil && len(records) == 0 {
				err = fmt.Errorf("expected the log up to entry %d, found its end at %d", group.Commit, tip.ID.Index)
			}
			if err != nil {
				yield(ledger.Record{}, err)
				return
			}
			for _, record := range records {
				if !yield(record, nil) {
					return
				}
			}
		}
	}
}

// Records yields the records after Base, and stops after an error. The caller passes them to Step in
// order, as far as it wants to replay them.
func (s *Store) Records(ctx context.Context) iter.Seq2[*ledger.Record, error] {
	return func(yield func(*ledger.Record, error) bool) {
		for record, err := range s.records {
			if err == nil {
				err = ctx.Err()
			}
			if err != nil {
				yield(nil, err)
				return
			}
			if record.ID.Index > s.Base.ID.Index && !yield(&record, nil) {
				return
			}
		}
	}
}

// Step applies a record.
func (s *Store) Step(record *ledger.Record) (err error) {
	if s.format > datadir.HighestFormat { // The machine would refuse newer commands, and so reach another state.
		return fmt.Errorf("entry %d has entry format %d, and this program supports only up to format %d: upgrade it",
			record.ID.Index, s.format, datadir.HighestFormat)
	}
	s.format, err = apply.Replay(s.Machine, s.format, *record)
	return s.scratch.explain(err)
}

// StepTo is Step. If the record is a pack that passes a revision, it also returns its puts up to there.
func (s *Store) StepTo(record *ledger.Record, revision model.Revision) (puts [][]byte, err error) {
	isKnownPack := record.Kind == raft.KindData && s.format <= datadir.HighestFormat && kvmachine.IsPack(record.Body)
	if !isKnownPack || s.Revision() >= revision {
		return nil, s.Step(record)
	}
	entries, _ := apply.Entries(nil, []ledger.Record{*record}, s.format, record.ID.Index)
	results := make([]statemachine.Result, 1)
	if err := s.Apply(entries, record.ID.Index, results); err != nil || s.Revision() <= revision {
		return nil, s.scratch.explain(err)
	}
	return kvmachine.PutsUpTo(record.Body, results[0], revision), nil
}

// Run applies the records until stop returns true for the next one, or there are no more.
func (s *Store) Run(ctx context.Context, stop func(next *ledger.Record) bool) error {
	for record, err := range s.Records(ctx) {
		if err != nil || stop(record) {
			return err
		}
		if err := s.Step(record); err != nil {
			return err
		}
	}
	return nil
}

// Close deletes the state. Errors are ignored, because nothing in it is needed any more.
func (s *Store) Close() { s.scratch.close(s.Machine) }
