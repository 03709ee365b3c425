package consumerkeys

import (
	"bytes"
	"slices"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// KeysFrom is the field "keys_from" of a consumer's record: the first revision whose messages have idempotency keys
// that include the consumer. The others have the keys of release 0.12.
//
// That release drops the field whenever it writes the record. So no job that it has started gets another key later.
type KeysFrom int64

const (
	// NoMessages and AllMessages are those of a consumer of release 0.12, and of a new one.
	NoMessages  KeysFrom = 0
	AllMessages KeysFrom = 1
	// LaterMessages stands for the revision after the one that has written it. Its writer can't know that revision, and
	// a handler may already have the messages up to it.
	LaterMessages KeysFrom = -1
)

// In returns the value that k means in a stored record.
func (k KeysFrom) In(record model.Item) KeysFrom {
	if k == LaterMessages {
		return KeysFrom(record.ModRevision + 1)
	}
	return k
}

// Includes reports whether the key of a message includes the consumer.
func (k KeysFrom) Includes(m *model.Message) bool { return k > 0 && m.Revision >= model.Revision(k) }

// Apply gives a message of the stream the key that it has for a consumer.
func (k KeysFrom) Apply(m *model.Message, consumer string) {
	if k.Includes(m) {
		m.Consumer = consumer
	}
}

// guard ends a record that release 0.12 must refuse, because it would repeat the next message with another key. That
// release expects a number in the field, and then tells its user to reset the consumer.
const guard = `,"skipped":"needs a release after 0.12"}`

// Guarded returns a record that release 0.12 can't run.
func Guarded(record []byte) []byte { return withEnd(record, guard) }

// Unguarded undoes Guarded, and returns any other record as it is.
func Unguarded(record []byte) []byte {
	if fields, ok := bytes.CutSuffix(record, []byte(guard)); ok {
		return slices.Concat(fields, []byte("}"))
	}
	return record
}

// Rekeyed returns a record with LaterMessages. REQUIRES: the record is a JSON object with an offset.
func Rekeyed(record []byte) []byte { return withEnd(record, `,"keys_from":-1}`) }

// withEnd keeps the order of the fields, on which retention depends.
func withEnd(record []byte, end string) []byte {
	return slices.Concat(record[:bytes.LastIndexByte(record, '}')], []byte(end))
}
