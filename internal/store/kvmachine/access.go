package kvmachine

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// The attributes of the access state: its records by kind and name, and its version.
const (
	accessAttribute  = 'a' // kind (1), name → record
	versionAttribute = 'v' // → version (8)
)

// AccessVersion, as Result.Data, is the version of the access state after a change to it.
type AccessVersion uint64

// Access returns the access state that the machine has applied. It is shared and must not be
// modified. Safe from any goroutine.
func (m *Machine) Access() *access.State { return m.access.Load() }

// Auth implements catalog.AuthMachine.
func (m *Machine) Auth() (version uint64, enabled bool) {
	state := m.Access()
	return state.Version, state.AuthEnabled()
}

// changeAccess applies a change of the access state.
func (s *applier) changeAccess(c *command) (data any, err error) {
	before := s.access.Load()
	if c.number != 0 && c.number != before.Version {
		return accessChanged(c.number, before.Version), nil
	}
	for _, change := range c.access {
		if change.Format() > s.format { // without a reason, as older programs refuse it
			return &model.InvalidError{Field: change.Kind.String(),
				Problem: fmt.Sprintf("expected entry format %d, found %d", change.Format(), s.format)}, nil
		}
	}
	next, all, refusal := before.Apply(c.access)
	if refusal != nil {
		return refusal, nil
	}
	for _, change := range all {
		if err := setAttribute(s.batch, accessKey(change), change.Record); err != nil {
			return nil, err
		}
	}
	if err := setAttribute(s.batch, []byte{versionAttribute}, binary.LittleEndian.AppendUint64(nil, next.Version)); err != nil {
		return nil, err
	}
	if err := s.quotas.updateQuotas(s.batch, s.streams, next.Quotas()); err != nil {
		return nil, err
	}
	s.access.Store(next)
	s.machine.accessMemory = accessMemory(next)
	return AccessVersion(next.Version), nil
}

func accessKey(c access.Change) []byte {
	return append([]byte{accessAttribute, uint8(c.Kind)}, c.Name...)
}

func accessChanged(seen, found uint64) error {
	return &model.InvalidError{
		Field:   "access",
		Err:     model.ErrAccessChanged,
		Problem: fmt.Sprintf("expected version %d, found %d: users, roles, tokens or quotas were changed", seen, found),
	}
}

// loadAccess builds the access state from the attributes of an engine.
func (m *Machine) loadAccess(version uint64, records []access.Change, uses []statemachine.Attribute) error {
	state, err := kvop.LoadAccess(version, records)
	if err != nil {
		return fmt.Errorf("kv: the access records of the engine are inconsistent: %w", err)
	}
	m.access.Store(state)
	m.accessMemory = accessMemory(state)
	return m.quotas.load(state.Quotas(), uses, m.streams)
}

// AppendAccess appends the log entry that changes the access state to dst. seen is the version that
// the state must have, or 0 for any.
// REQUIRES: at most kvlimit.MaxAccessChanges changes, made by the functions of package access.
func AppendAccess(dst []byte, seen uint64, changes ...access.Change) []byte {
	size := accessHeaderSize
	for _, c := range changes {
		size += accessChangeSize + len(c.Name) + len(c.Record)
	}
	dst = appendEnvelope(dst, size)
	dst = append(dst, commandAccess, 0, 0, 0)
	dst = binary.LittleEndian.AppendUint32(dst, uint32(len(changes)))
	dst = binary.LittleEndian.AppendUint64(dst, seen)
	for _, c := range changes {
		dst = append(dst, uint8(c.Kind), flag(c.Record == nil))
		dst = binary.LittleEndian.AppendUint16(dst, uint16(len(c.Name)))
		dst = binary.LittleEndian.AppendUint32(dst, uint32(len(c.Record)))
		dst = append(append(dst, c.Name...), c.Record...)
	}
	return dst
}

// accessCommand reads a change of the access state.
func (r *cursor) accessCommand(c *command) {
	c.access = c.access[:0]
	h := r.take("access", accessHeaderSize)
	if h == nil {
		return
	}
	r.zero("access", h[1:4])
	c.number = binary.LittleEndian.Uint64(h[8:])
	n := binary.LittleEndian.Uint32(h[4:])
	if n == 0 || n > kvlimit.MaxAccessChanges {
		r.fail("access", "expected 1 to %d changes, found %d", kvlimit.MaxAccessChanges, n)
		return
	}
	for range n {
		h := r.take("access", accessChangeSize)
		if h == nil {
			return
		}
		change := access.Change{Kind: access.Kind(h[0])}
		nameBytes, recordBytes := int(binary.LittleEndian.Uint16(h[2:])), int(binary.LittleEndian.Uint32(h[4:]))
		change.Name = string(r.take("name", nameBytes))
		record := r.take("record", recordBytes)
		if removed := h[1]; removed > 1 || (removed == 1 && recordBytes > 0) || (removed == 0 && recordBytes == 0) {
			r.fail("access", "expected a record, or none and its removal, found %d bytes and %d", recordBytes, removed)
		} else if removed == 0 {
			change.Record = slices.Clone(record)
		}
		c.access = append(c.access, change)
	}
}
