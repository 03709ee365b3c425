package kvmachine

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"sync"

	"github.com/ledgerkv/ledgerkv/internal/api/streams/consumerkeys"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// quotaTable has the usage of the prefixes that have a quota. It is a part of the replicated state;
// the engine keeps it as attributes.
type quotaTable struct {
	// mu is held for writing by the applier while it changes uses, and for reading by other
	// goroutines. The applier reads without it.
	mu   sync.RWMutex
	uses []quotaUse // by prefix
}

type quotaUse struct {
	access.Use
	changed bool // since the attribute was written
	// streams is the number of streams among the keys. It is counted when the machine is loaded.
	streams uint64
}

// streamCost is what a quota charges for the memory of a stream, besides its name and messages. The stored
// usage leaves it out, and so is the same in every entry format.
const streamCost = 1 << 10

// useAttribute is the usage of a prefix.
const useAttribute = 'u' // prefix → bytes (8), keys (8)

// QuotaUse returns the usage of the prefixes that have a quota, in the applied state. Safe from any
// goroutine.
func (m *Machine) QuotaUse() []access.Use { return m.quotaUse(streamCost) }

// quotaUse is QuotaUse with a cost for each stream.
func (m *Machine) quotaUse(perStream uint64) []access.Use {
	m.quotas.mu.RLock()
	defer m.quotas.mu.RUnlock()
	list := make([]access.Use, len(m.quotas.uses))
	for i := range list {
		list[i] = m.quotas.uses[i].Use
		list[i].Bytes += perStream * m.quotas.uses[i].streams
		list[i].Prefix = bytes.Clone(list[i].Prefix)
	}
	return list
}

// limits reports whether a quota of bytes or keys applies to a key.
func (t *quotaTable) limits(key []byte) bool {
	for i := range t.uses {
		if bytes.HasPrefix(key, t.uses[i].Prefix) {
			return true
		}
	}
	return false
}

// updateQuotas updates the table after the quotas have changed. It counts the usage of a new prefix once.
func (t *quotaTable) updateQuotas(batch statemachine.Batch, streams *streamTable, quotas []access.Quota) error {
	var next []quotaUse
	for _, q := range quotas {
		if q.MaxBytes == 0 && q.MaxKeys == 0 {
			continue
		}
		use, known := t.find(q.Prefix)
		use.Quota = q
		if !known {
			use.changed = true
			err := batch.Range(q.Prefix, model.PrefixEnd(q.Prefix), func(item statemachine.Item) bool {
				use.Keys++
				use.Bytes += uint64(len(item.Key) + len(item.Value))
				return true
			})
			if err != nil {
				return err
			}
			for name, v := range streams.byName { // The order does not affect the sums.
				if covers(q.Prefix, name) {
					use.Keys++
					use.streams++
					use.Bytes += uint64(len(name)) + v.info().Bytes
				}
			}
		}
		next = append(next, use)
	}
	before := t.uses
	t.mu.Lock()
	t.uses = next
	t.mu.Unlock()
	for i := range before {
		if _, kept := t.find(before[i].Prefix); !kept {
			if err := setAttribute(batch, attributeKey(useAttribute, before[i].Prefix), nil); err != nil {
				return err
			}
		}
	}
	return nil
}

func (t *quotaTable) find(prefix []byte) (quotaUse, bool) {
	for i := range t.uses {
		if bytes.Equal(t.uses[i].Prefix, prefix) {
			return t.uses[i], true
		}
	}
	return quotaUse{}, false
}

// account records a change in the length of a key's value. -1 means no value.
func (t *quotaTable) account(key []byte, before, now int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i := range t.uses {
		u := &t.uses[i]
		if !bytes.HasPrefix(key, u.Prefix) {
			continue
		}
		u.changed = true
		if before >= 0 {
			u.Keys--
			u.Bytes -= uint64(len(key) + before)
		}
		if now >= 0 {
			u.Keys++
			u.Bytes += uint64(len(key) + now)
		}
	}
}

// covers reports whether a quota's prefix applies to a stream. A stream counts as a key of its name,
// whose value has the size of the retained messages.
func covers(prefix []byte, stream string) bool {
	return len(stream) >= len(prefix) && stream[:len(prefix)] == string(prefix)
}

// accountStream adds to the use of the quotas that cover a stream.
func (t *quotaTable) accountStream(name string, keys, bytes int64) {
	for i := range t.uses {
		if u := &t.uses[i]; covers(u.Prefix, name) {
			t.mu.Lock()
			u.Keys, u.Bytes, u.changed = u.Keys+uint64(keys), u.Bytes+uint64(bytes), true
			u.streams += uint64(keys)
			t.mu.Unlock()
		}
	}
}

// save writes the attributes of what has changed.
func (t *quotaTable) save(batch statemachine.Batch) error {
	for i := range t.uses {
		u := &t.uses[i]
		if !u.changed {
			continue
		}
		u.changed = false
		value := binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(nil, u.Bytes), u.Keys)
		if err := setAttribute(batch, attributeKey(useAttribute, u.Prefix), value); err != nil {
			return err
		}
	}
	return nil
}

// load reads the table from the attributes of an engine.
func (t *quotaTable) load(quotas []access.Quota, uses []statemachine.Attribute, streams *streamTable) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.uses = nil
	for _, q := range quotas {
		if q.MaxBytes == 0 && q.MaxKeys == 0 {
			continue
		}
		use, found := quotaUse{Use: access.Use{Quota: q}}, false
		for _, a := range uses {
			if found = bytes.Equal(a.Key[1:], q.Prefix); found {
				use.Bytes, use.Keys = binary.LittleEndian.Uint64(a.Value), binary.LittleEndian.Uint64(a.Value[8:])
				break
			}
		}
		if !found {
			return fmt.Errorf("kv: the engine has no usage record for the prefix %q, which has a quota", q.Prefix)
		}
		for name := range streams.byName {
			if covers(q.Prefix, name) {
				use.streams++
			}
		}
		t.uses = append(t.uses, use)
	}
	return nil
}

// account records that a key is about to get a value of length now, or to be deleted if now is -1.
func (s *applier) account(key []byte, now int) error {
	if !s.quotas.limits(key) {
		return nil
	}
	before, err := s.size(key)
	if err == nil {
		s.quotas.account(key, before, now)
	}
	return err
}

// size returns the length of a key's value, or -1 if there is none.
func (s *applier) size(key []byte) (size int, err error) {
	var found bool
	if batch, ok := s.batch.(headBatch); ok {
		size, found, err = batch.ValueSize(key)
	} else {
		var item statemachine.Item
		item, found, err = s.batch.Get(key)
		size = len(item.Value)
	}
	if !found || err != nil {
		return -1, err
	}
	return size, nil
}

// refuseQuota returns the reason to refuse puts and appends because of a quota. Deletes in the same
// transaction are not credited. Puts that are no larger than the values they replace are never
// refused.
func (s *applier) refuseQuota(ops ...model.Op) (refusal, err error) {
	if len(s.quotas.uses) == 0 || s.pausesStore(ops) {
		return nil, nil
	}
	created := s.streams.created(ops)
	perStream := 0
	if s.format >= FormatMoves {
		perStream = streamCost
	}
	for i := range s.quotas.uses {
		u := &s.quotas.uses[i]
		bytesMore, keysMore := 0, 0
		for _, name := range created {
			if covers(u.Prefix, name) {
				keysMore, bytesMore = keysMore+1, bytesMore+len(name)+perStream
			}
		}
		for j := range ops {
			op := &ops[j]
			if op.Kind == model.OpAppend && covers(u.Prefix, op.Stream) {
				bytesMore += argumentSize(op) + messageOverhead
			}
			if op.Kind != model.OpPut || !bytes.HasPrefix(op.Key, u.Prefix) {
				continue
			}
			before, err := s.size(op.Key)
			if err != nil {
				return nil, err
			}
			if before < 0 {
				keysMore++
				before = -len(op.Key)
			}
			bytesMore += len(op.Value) - before
		}
		if u.MaxKeys > 0 && keysMore > 0 && u.Keys+uint64(keysMore) > u.MaxKeys {
			return overQuota(u, "keys", u.Keys+uint64(keysMore), u.MaxKeys), nil
		}
		total := u.Bytes + uint64(perStream)*u.streams + uint64(bytesMore)
		if u.MaxBytes > 0 && bytesMore > 0 && total > u.MaxBytes {
			return overQuota(u, "bytes", total, u.MaxBytes), nil
		}
	}
	return nil, nil
}

// pausesStore reports whether ops are the put with which a copy begins. A full quota must not let the copy run the
// jobs of its source. Only the first write after a raise counts: a user's put of that key is refused, also in the logs
// of earlier releases, and every replay must decide alike.
func (s *applier) pausesStore(ops []model.Op) bool {
	gaps := Gaps(s.machine)
	switch {
	case len(gaps) == 0, gaps[len(gaps)-1].Floor != model.Revision(s.revision):
		return false
	case len(ops) != 1, ops[0].Kind != model.OpPut:
		return false
	}
	return string(ops[0].Key) == consumerkeys.StorePausedKey && len(ops[0].Value) == 0
}

func overQuota(u *quotaUse, what string, would, most uint64) error {
	return &model.InvalidError{Field: "quota", Err: model.ErrQuota,
		Problem: fmt.Sprintf("expected at most %d %s below %q, found %d with this write: delete some, or raise the quota",
			most, what, u.Prefix, would)}
}
