package replica

import (
	"bytes"
	"cmp"
	"context"
	"errors"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/snapshot"
)

// replicaExport implements snapshot.Export.
type replicaExport struct {
	g    *Group
	hold *LogHold
	ages string
}

// Export returns a reader of this replica's snapshots and log records, for a backup. The caller must close it.
// If the log is being trimmed, Export blocks until the trim has ended or ctx is done. It also works on a replica
// that has stopped with a [model.FailedError].
func (g *Group) Export(ctx context.Context) (snapshot.Export, error) {
	g = g.current()
	e := &replicaExport{g: g, hold: g.HoldLog(g.r.Ledger.BaseID().Index)}
	if g.RetainedFrom() != 0 { // A move can release all of the log at once.
		base := g.r.Ledger.Base()
		e.hold.move(base.ID.Index, maxHeldBytes+uint64(g.r.Ledger.End()-base.Position))
	}
	for {
		start, err := g.query(ctx, beginExport{e.hold})
		if err == nil {
			e.ages = start.ages
		}
		if _, stopped := errors.AsType[*model.FailedError](err); stopped || (err == nil && !start.trimming) {
			return e, nil
		}
		if err = cmp.Or(err, e.g.r.Node.Pause(ctx)); err != nil {
			e.Close()
			return nil, err
		}
	}
}

// Ages returns the encoded ages of the log's entries, as of the export's beginning.
func (e *replicaExport) Ages() string { return e.ages }

// Records implements snapshot.Export.
func (e *replicaExport) Records(after, last raft.EntryID, maxBytes int) ([]byte, error) {
	e.hold.after.Store(uint64(after.Index))
	return e.g.r.copyRecords(after, last, maxBytes)
}

// copyRecords returns a copy of the first records in (after, last].
func (r *Replica) copyRecords(after, last raft.EntryID, maxBytes int) ([]byte, error) {
	var loan ledger.Loan
	defer loan.Return()
	runs, _, _, err := r.Ledger.BorrowRecords(&loan, after, last, maxBytes, nil)
	return bytes.Join(runs, nil), err
}

// OldestSnapshot implements snapshot.Export.
func (e *replicaExport) OldestSnapshot(from raft.Index) (*snapshot.Reader, error) {
	return e.oldestSnapshot(from, true)
}

func (e *replicaExport) oldestSnapshot(from raft.Index, orCheckpoint bool) (*snapshot.Reader, error) {
	r := e.g.r
	if err := r.ClosedError(); err != nil {
		return nil, err
	}
	if r.snapshots.store == nil {
		return nil, nil
	}
	for _, meta := range r.snapshots.store.List() {
		if meta.Base.ID.Index < from || (meta.Checkpoint && !orCheckpoint) {
			continue
		}
		if term, err := r.Ledger.TermAt(meta.Base.ID.Index); err != nil || term != meta.Base.ID.Term {
			continue
		}
		if reader, err := r.snapshots.store.Open(meta); !errors.Is(err, snapshot.ErrNotFound) {
			return reader, err
		}
	}
	return nil, nil
}

// NewSnapshot implements snapshot.Export.
func (e *replicaExport) NewSnapshot(ctx context.Context) (*snapshot.Reader, error) {
	r, s, applied := e.g.r, &e.g.r.snapshots, e.g.Applied()
	if s.store == nil || applied == 0 {
		return nil, nil
	}
	if base, err := r.Ledger.BaseAt(applied); err == nil && len(base.Configuration.Members) == 0 {
		return nil, nil // see maybeSnapshot
	}
	s.exports.Add(1)
	defer s.exports.Add(-1)
	reportAt := s.clock.Monotonic().Add(progressInterval)
	for lastFailure := s.notBefore.Load(); ; {
		writing := s.inProgress.Load() // first: a snapshot is stored before this is cleared
		if reader, err := e.oldestSnapshot(applied, false); reader != nil || err != nil {
			return reader, err
		}
		if s.notBefore.Load() != lastFailure || r.Failed() || r.NoSpace() || e.g.Serving() != nil {
			return nil, nil
		}
		if !writing {
			s.wanted.Store(true)
			r.Node.applier.work.add(r)
		}
		if now := s.clock.Monotonic(); now >= reportAt {
			reportAt = now.Add(progressInterval)
			fault.ReportProgress(ctx,
				&fault.Progress{Step: stepPhrases[stepWriting].own, Done: s.progress.written.Load()})
		}
		if err := e.g.r.Node.Pause(ctx); err != nil {
			return nil, err
		}
	}
}

// outdated reports whether an export would have to wait for this snapshot and then for a newer one.
// If so, the newer one replaces it at once. The replacement is never outdated, so exports can't
// starve snapshots.
func (k *snapshotInProgress) outdated() bool {
	r := k.replica
	return r.snapshots.exports.Load() > 0 && !k.forExport && k.made == nil &&
		uint64(k.begun.ID.Index) < r.progress.applied.Load()
}

// appliedBytes returns a number that changes whenever a replica of this node applies an entry.
func (n *Runtime) appliedBytes() (sum uint64) {
	for _, r := range n.DataReplicas() {
		sum += r.progress.appliedEnd.Load()
	}
	return sum
}

// Close lets the log be trimmed again.
func (e *replicaExport) Close() { e.hold.Release() }
