package stream

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/streams/consumerkeys"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// The keys of a consumer are keyPrefix, the escaped name of the stream, "@", the consumer's name, "/",
// and then recordName, markerName or the keys of the election electionName.
const (
	keyPrefix    = consumerkeys.Prefix
	recordName   = "offset"
	markerName   = "~running"
	electionName = "instances"

	maxNameBytes  = 128
	maxErrorBytes = 1 << 10
)

// consumerID identifies a consumer.
type consumerID struct{ stream, name string }

func (id consumerID) validate() error {
	const allowed = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-."
	err := model.ValidateStream(id.stream)
	if id.name == "" || len(id.name) > maxNameBytes || strings.Trim(id.name, allowed) != "" {
		return errors.Join(err, invalid("consumer",
			"expected a name of 1 to %d letters, digits, '_', '-' or '.', found %.200q", maxNameBytes, id.name))
	}
	return err
}

func (id consumerID) prefix() string    { return consumerkeys.OfStream(id.stream) + id.name + "/" }
func (id consumerID) recordKey() []byte { return []byte(id.prefix() + recordName) }
func (id consumerID) markerKey() []byte { return []byte(id.prefix() + markerName) }
func (id consumerID) election() string  { return id.prefix() + electionName }

// parseKey returns the consumer that a key with keyPrefix belongs to, if any.
func parseKey(key []byte) (id consumerID, ok bool) {
	stream, rest, _ := strings.Cut(string(key[len(keyPrefix):]), "@")
	name, _, ok := strings.Cut(rest, "/")
	id = consumerID{consumerkeys.StreamName(stream), name}
	return id, ok && id.validate() == nil
}

// position is the next message of a consumer. Generation is 0 until the stream exists.
type position struct {
	Generation uint64 `json:"generation"`
	Offset     uint64 `json:"offset"`
}

// record is the stored state of a consumer; see ConsumerInfo.
type record struct {
	position
	Skipped      uint64    `json:"skipped,omitzero"`
	Error        string    `json:"error,omitzero"`
	Failures     int       `json:"failures,omitzero"`
	FailingSince time.Time `json:"failing_since,omitzero"`

	// Interrupted is set if an instance has crashed at this position, and Trial during a trial of the
	// message. Crashes counts the trials that ended in a crash.
	Interrupted bool `json:"interrupted,omitzero"`
	Trial       bool `json:"trial,omitzero"`
	Crashes     uint `json:"crashes,omitzero"`
	// Stalls counts the instances whose handler took too long.
	Stalls uint `json:"stalls,omitzero"`
	// Split is set once the first half of the message is a dead letter.
	Split bool `json:"split,omitzero"`

	KeysFrom consumerkeys.KeysFrom `json:"keys_from,omitzero"`
}

// newRecord returns the record of a new consumer.
func newRecord(p position) record { return record{position: p, KeysFrom: consumerkeys.AllMessages} }

// moveTo sets the position, and forgets the failures at the previous one.
func (r *record) moveTo(p position) {
	*r = record{position: p, Skipped: r.Skipped, KeysFrom: r.KeysFrom}
}

// fail notes the error with which an attempt has ended.
func (r *record) fail(cause error) {
	r.Error = errorText(cause)
	r.Trial = false
	if r.FailingSince.IsZero() {
		r.FailingSince = time.Now().UTC()
	}
}

// errorText returns the text of err as a record keeps it.
func errorText(err error) string {
	text := fault.Text(err)
	if text == "" {
		return fmt.Sprintf("%T", err)
	}
	return strings.ToValidUTF8(text[:min(len(text), maxErrorBytes)], "?")
}

// errBadRecord is permanent, because any guess at the offset would skip or repeat messages.
var errBadRecord = fault.Permanent("stream: invalid consumer record; reset or delete the consumer")

func decodeRecord(item model.Item) (record, error) {
	var r record
	var required struct{ Offset *uint64 }
	value := consumerkeys.Unguarded(item.Value)
	if json.Unmarshal(value, &r) != nil || json.Unmarshal(value, &required) != nil || required.Offset == nil {
		return record{}, fmt.Errorf("%w: expected JSON with an offset in key %q, found %.40q",
			errBadRecord, item.Key, item.Value)
	}
	r.KeysFrom = r.KeysFrom.In(item)
	return r, nil
}

// get reads the consumer's record. It fails with model.ErrNotFound.
func (id consumerID) get(tx *txn.Tx) (record, error) {
	item, err := tx.Get(id.recordKey())
	if err != nil {
		return record{}, err
	}
	if consumerkeys.OfWorkers(item.Value) {
		return record{}, errOfWorkers
	}
	return decodeRecord(item)
}

func (id consumerID) put(tx *txn.Tx, r record) {
	value, err := json.Marshal(r)
	if err != nil {
		tx.Fail(err)
		return
	}
	attempted := r.Failures > 0 || r.Stalls > 0 || r.Interrupted || r.Trial
	if attempted && r.KeysFrom != consumerkeys.NoMessages {
		value = consumerkeys.Guarded(value)
	}
	tx.Put(id.recordKey(), value)
}
