package kvmachine

import (
	"encoding/binary"

	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// For tests from outside, which have the generator of commands.
var (
	AppendResult = appendResult
	DecodeResult = decodeResult
)

// IndexEntry returns the entry that indexes the oldest pending rows of m.
func IndexEntry(m *Machine) []byte {
	return appendIndex(nil, m.streams.committed.indexCommand(defaultTuning.IndexBytes))
}

// AppendDeleteRange appends the log entry that deletes the keys in [from, to). An empty to means no
// upper bound. REQUIRES: as for AppendTxn of model.Do(model.DeleteRange(from, to)).
func AppendDeleteRange(dst, from, to []byte) []byte {
	return AppendSingle(dst, model.DeleteRange(from, to))
}

// InSession returns a copy of an entry with a session added. The entry must not have one yet.
// sequence numbers the write. It is at least acknowledged, the lowest sequence for which the client
// has no response.
func InSession(body []byte, id model.LeaseID, sequence, acknowledged uint64) []byte {
	return Stamp(body, session.Write{ID: uint64(id), Sequence: sequence, Acknowledged: acknowledged})
}

// AllowedBy returns a copy of an entry that records the version of the access state that authorized
// it. The entry is refused if another version is active when it is applied. REQUIRES: the entry has
// no such version yet, and its format is at least FormatAccess.
func AllowedBy(body []byte, version uint64) []byte {
	at := envelopeHeaderSize + int(body[1])
	b := append(make([]byte, 0, len(body)+allowedSize), body[:at]...)
	b = binary.LittleEndian.AppendUint64(b, version+1)
	b[1] += allowedSize
	return append(b, body[at:]...)
}
