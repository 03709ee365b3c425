package ledger

import (
	"fmt"

	"github.com/ledgerkv/ledgerkv/raft"
)

// Replicas hold identical bytes at identical positions, so a range of the log can be copied from
// anywhere that has it: Records returns the bytes, and VerifyCopy checks them against the checksum
// chain of the log that needs them.

// VerifyCopy decodes records that were copied from another replica or an archive. raw holds the
// records back to back, without the fillers that mark unused space in segments. The "after"
// argument describes the entry that must directly precede the first record. VerifyCopy verifies
// each record, and fails with ErrMismatch if a record does not follow its predecessor (see
// Record.Follows). It returns the records and a [Tip] that describes the last record. The slices in
// the records point into raw. The source must provide only committed entries, because VerifyCopy
// cannot tell whether an entry is committed.
func VerifyCopy(after Tip, raw []byte, segmentSize uint64) ([]Record, Tip, error) {
	var records []Record
	tip := after
	for len(raw) > 0 {
		r, n, err := DecodeRecord(raw)
		if err == nil {
			err = r.follows(tip, uint32(n), segmentSize)
		}
		if err != nil {
			return nil, after, fmt.Errorf("ledger: the copy of the entry after %v: %w", tip.ID, err)
		}
		records, tip, raw = append(records, r), r.tip(), raw[n:]
	}
	return records, tip, nil
}

// TipBefore finds an entry boundary at or before pos, normally within about 1 MiB of pos. The
// returned [Tip] describes the entry before that boundary. To fetch the data at pos from another
// replica, copy the records after that entry, and check them with [VerifyCopy]. The tip's Time may
// be earlier than the actual time of the tip's entry. TipBefore never reads the disk, so it works
// even where the log is damaged. It returns a *CompactedError if pos has been trimmed. The error
// wraps ErrMismatch if pos is at or past the log's end. TipBefore is safe for concurrent use.
func (l *Ledger) TipBefore(pos raft.Position) (Tip, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	point, err := l.idx.pointAt(pos, l.segmentSize)
	if err != nil {
		return Tip{}, err
	}
	tip := l.idx.readStartFor(point.index).tip
	tip.ID.Term, _ = l.idx.termAt(tip.ID.Index)
	return tip, nil
}
