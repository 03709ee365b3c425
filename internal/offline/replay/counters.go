package replay

import (
	"context"
	"errors"
	"io"
	"iter"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/store/image"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// This file finds the IDs that a store's tables have handed out. It builds no state, so it needs no temporary space.

// CountersInSource adds the history of a running store to into, from a snapshot up to the group's Commit. It closes
// the snapshot.
func CountersInSource(
	ctx context.Context, into *tablecatalog.Counters,
	source archive.Source, group archive.GroupState, snapshot *archive.Snapshot,
) error {
	if snapshot.Close != nil {
		defer snapshot.Close()
	}
	found := tablecatalog.NewCounters()
	defer into.Merge(found)
	if snapshot.Chunks != nil {
		if err := scanSnapshot(found, snapshot.Chunks); err != nil {
			return err
		}
	}
	return scanLog(found, snapshot.Base.ID.Index, sourceRecords(ctx, source, group, snapshot.Base))
}

// CountersInArchive adds the history of an archived store to into, from the last snapshot before a time. It continues
// after a damaged file, because damage may be the reason for going back.
func CountersInArchive(
	ctx context.Context, into *tablecatalog.Counters, series *archive.Series, g archive.GroupRanges, since time.Time,
) error {
	for i, r := range g.Ranges {
		// No revision selects a range that ends before the first. The next range begins with the counters.
		unwritten := r.LastRevision == 0 && i < len(g.Ranges)-1
		if unwritten || r.Until.Before(since) {
			continue
		}
		err := scanRange(ctx, into, series, g, r, since)
		if errors.As(err, new(*archive.DamageError)) {
			// The range's last snapshot may be past the damage.
			err = scanFrom(ctx, into, series, g, r.LastRevision)
		}
		if err != nil && !errors.As(err, new(*archive.DamageError)) {
			return err
		}
	}
	return nil
}

func scanRange(
	ctx context.Context, into *tablecatalog.Counters,
	series *archive.Series, g archive.GroupRanges, r archive.Range, since time.Time,
) error {
	if !since.After(r.From) {
		return scanFrom(ctx, into, series, g, r.FirstRevision)
	}
	readers, err := series.Read(ctx, archive.Target{Group: g.Name, GroupID: g.ID, Time: since})
	if errors.Is(err, archive.ErrOutOfRange) { // A wrong clock has dated the snapshots.
		return scanFrom(ctx, into, series, g, r.FirstRevision)
	}
	if err != nil {
		return err
	}
	return scanFrom(ctx, into, series, g, readers[0].Revision)
}

// scanFrom reads from the last snapshot before a revision. Unlike one with a time, such a reader goes on to the end of
// its range.
func scanFrom(
	ctx context.Context, into *tablecatalog.Counters, series *archive.Series, g archive.GroupRanges, revision int64,
) error {
	// A range's last revision is only a lower bound, and 0 selects the latest state.
	revision = min(max(revision, 1), g.Ranges[len(g.Ranges)-1].LastRevision)
	readers, err := series.Read(ctx, archive.Target{Group: g.Name, GroupID: g.ID, Revision: revision})
	if err != nil {
		return err
	}
	return CountersInReader(ctx, into, readers[0], readers[0].Records(ctx))
}

// CountersInReader adds a reader's snapshot to into, and then records, which are the reader's or their beginning. After
// an error, into has the part that was read.
func CountersInReader(
	ctx context.Context, into *tablecatalog.Counters, r *archive.Reader, records iter.Seq2[ledger.Record, error],
) error {
	found := tablecatalog.NewCounters()
	defer into.Merge(found)
	for r.HasSnapshot {
		chunks := r.Chunks(ctx)
		err := scanSnapshot(found, chunks)
		chunks.Close()
		if err == nil {
			break
		}
		if err := r.FallBack(ctx, err); err != nil {
			return err
		}
	}
	return scanLog(found, r.Base.ID.Index, records)
}

func scanSnapshot(into *tablecatalog.Counters, chunks statemachine.ChunkSource) error {
	versions, err := image.NewReader(chunks)
	if err != nil {
		return err
	}
	versions.OnAttribute(func(statemachine.Attribute) error { return nil })
	for {
		version, err := versions.Next()
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
		if !version.Deleted {
			into.Put(version.Item.Key, version.Item.Value)
		}
	}
}

func scanLog(into *tablecatalog.Counters, after raft.Index, records iter.Seq2[ledger.Record, error]) error {
	for record, err := range records {
		if err != nil {
			return err
		}
		if record.ID.Index <= after || record.Kind != raft.KindData {
			continue
		}
		if txn := kvmachine.AsTxn(record.Body); txn != nil {
			into.Txn(txn)
		}
	}
	return nil
}
