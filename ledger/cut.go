package ledger

import "github.com/ledgerkv/ledgerkv/raft"

// Write is a unit of work for the syncer, the goroutine that writes the log to disk. It holds the
// changes made to the log between two calls of [Ledger.Cut], and optionally a [raft.HardState] to
// store. A Write refers to the log's bytes in memory without copying them.
type Write struct {
	epoch uint32
	// truncatedTo, when not nil: first truncate to this tip.
	truncatedTo *Tip
	runs        []run
	// tip, appended and truncations are those of the index and its tail at the Cut.
	tip         Tip
	appended    uint64
	truncations uint64
	hard        *raft.HardState
}

// Cut collects all appends and truncations since the last Cut into one [Write] for the goroutine
// that writes the log to disk. If hs is not nil, the Write also carries that Raft hard state. ok is
// false if there is nothing to write. Pass the Writes to Ledger.Write in the order in which Cut
// returned them. Only the owner goroutine (see [Ledger]) may call Cut. It does not block.
func (l *Ledger) Cut(hs *raft.HardState) (w Write, ok bool) {
	o := &l.owner
	l.mu.Lock()
	tip, appended, truncations := l.ownerTip(), l.idx.tail.appended, l.idx.truncations
	l.mu.Unlock()
	if o.truncatedTo == nil && len(o.runs) == 0 && hs == nil {
		return w, false
	}
	w = Write{
		epoch: o.epoch, truncatedTo: o.truncatedTo, runs: o.runs,
		tip: tip, appended: appended, truncations: truncations,
	}
	if hs != nil {
		state := *hs
		w.hard = &state
	}
	o.lastCut, o.truncatedTo, o.runs, o.growing = tip, nil, nil, nil
	return w, true
}

// PrepareTruncate does in advance the disk read that [Ledger.Truncate] may need. You must call it
// with the records received from a peer, before you pass them to [raft.Core]. If the records
// conflict with the log, the core requests a truncation, which cannot be postponed. A disk read,
// however, can fail temporarily.
//
// If the error wraps ErrNoSpace, do not pass the records to the core yet. After any other error,
// Truncate will repeat the failed read. Only the owner goroutine (see [Ledger]) may call
// PrepareTruncate.
func (l *Ledger) PrepareTruncate(records []Record) error {
	if len(records) == 0 || records[0].ID.Index > l.Last().Index {
		return nil
	}
	for i := range records {
		id := records[i].ID
		if term, err := l.TermAt(id.Index); err != nil || term == id.Term {
			continue
		}
		before, err := l.tipAt(id.Index - 1)
		if err == nil {
			l.owner.preparedTruncateTo = before
		}
		return err
	}
	return nil
}

// Truncate removes the entry at index "from" and all later entries. They are removed from memory
// immediately. They are removed from disk when the result of the next [Ledger.Cut] is written. If
// "from" is below the log's first index, Truncate fails with ErrMismatch. If "from" is above the
// last index, Truncate does nothing. Only the owner goroutine (see [Ledger]) may call Truncate.
//
// Truncate needs the position at which the last remaining entry ends. It reads that position from
// disk, unless the entry is in memory or [Ledger.PrepareTruncate] has already found the position.
// That read can fail with a *CorruptionError.
func (l *Ledger) Truncate(from raft.Index) error {
	l.mu.Lock()
	tip, first := l.ownerTip(), l.idx.first()
	l.mu.Unlock()
	switch {
	case from > tip.ID.Index:
		return nil
	case from < first:
		return mismatch("truncation from entry %d, the log begins at %d", from, first)
	}
	to, err := l.endOf(from - 1)
	if err != nil {
		return err
	}
	l.mu.Lock()
	l.idx.truncate(to)
	l.mu.Unlock()
	l.owner.truncate(to)
	return nil
}

// endOf returns the end of entry i as found by PrepareTruncate, or else from memory or disk.
func (l *Ledger) endOf(i raft.Index) (Tip, error) {
	if t := l.owner.preparedTruncateTo; t.ID.Index == i && i != 0 {
		return t, nil
	}
	return l.tipAt(i)
}

// truncate removes the records after to from the next Cut. If earlier Cuts included some of them,
// the next one tells the syncer to truncate.
func (o *ownerState) truncate(to Tip) {
	o.preparedTruncateTo = Tip{}
	written := o.lastCut
	if o.truncatedTo != nil {
		written = *o.truncatedTo
	}
	if to.ID.Index < written.ID.Index {
		o.truncatedTo, o.runs, o.growing = &to, nil, nil
		return
	}
	for n := len(o.runs); n > 0 && o.runs[n-1].pos >= to.End; n-- {
		o.runs = o.runs[:n-1]
	}
	if n := len(o.runs); n > 0 && o.runs[n-1].end > to.End {
		o.runs[n-1].shortenTo(to.End)
	}
	o.growing = nil
}

// shortenTo drops the bytes of the run from position end on.
func (r *run) shortenTo(end raft.Position) {
	excess := int(r.end - end)
	for excess > 0 {
		n := len(r.bufs) - 1
		if last := r.bufs[n]; len(last) > excess {
			keep := len(last) - excess
			r.bufs[n] = last[:keep:keep]
			break
		}
		excess -= len(r.bufs[n])
		r.bufs = r.bufs[:n]
	}
	r.end = end
}
