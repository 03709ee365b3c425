package apply

import (
	"encoding/binary"

	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// Entries appends the data records as a machine receives them. format is the one that is active
// before the first record. Entries below firstWaiter, or all if that is 0, are Unheard. It also returns
// the format that is active after the last record.
func Entries(
	entries []statemachine.Entry, records []ledger.Record, format uint32, firstWaiter raft.Index,
) ([]statemachine.Entry, uint32) {
	for i := range records {
		switch rec := &records[i]; rec.Kind {
		case raft.KindData:
			entries = append(entries, statemachine.Entry{
				Index: rec.ID.Index, Term: uint64(rec.ID.Term), Time: rec.Time, Format: format,
				Body: rec.Body, Position: rec.Position + raft.RecordHeaderSize,
				Unheard: firstWaiter == 0 || rec.ID.Index < firstWaiter,
			})
		case raft.KindFormat:
			format = binary.LittleEndian.Uint32(rec.Body)
		}
	}
	return entries, format
}

// Replay applies consecutive records, at least one, and discards their results. format is the one that is
// active before them, and the result is the one after them.
func Replay(m statemachine.Machine, format uint32, records ...ledger.Record) (uint32, error) {
	entries, format := Entries(make([]statemachine.Entry, 0, len(records)), records, format, 0)
	last := records[len(records)-1].ID.Index
	return format, m.Apply(entries, last, make([]statemachine.Result, len(entries)))
}
