package kvmachine

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/store/keyset"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// The state says which lease a key has: in the key's item, and in a keyAttribute. Which keys a lease has is derived
// from that on each replica. An engine on disk has an index for it. For any other, the keys are in leaseTable.bindings.

// leaseIndex is a view or a batch of an engine that lists the committed keys of each lease, in order.
type leaseIndex interface {
	LeaseKeys(lease uint64, from []byte, fn func(key []byte) bool) error
}

// indexedView is a view of such an engine. Its index is valid once SyncLeaseIndex has succeeded.
type indexedView interface {
	leaseIndex
	SyncLeaseIndex(all func(fn func(lease uint64, key []byte) bool) error) error
}

// binding says that a key is attached to a lease, or that the open batch has detached it.
type binding struct {
	lease    model.LeaseID
	key      []byte
	attached bool
}

// bindingSet is ordered by lease and key. Unlike a map for each lease, it shrinks when keys move to a newer lease.
type bindingSet struct {
	// attached is a *keyset.Set by appendBinding, hidden for the same reason as an orderedSet. Its keys lie together in
	// memory, which matters when each put goes to another lease.
	attached interface {
		Get(key []byte) (attached, found bool)
		Add(key []byte, attached bool) bool
		Remove(key []byte)
		Ascend(from []byte, visit func(key []byte, attached bool) bool)
	}
	memory int64
	// scratch is for changes, which have exclusive access.
	scratch []byte
}

func newBindingSet() bindingSet { return bindingSet{attached: keyset.New[bool]()} }

func appendBinding(dst []byte, id model.LeaseID, key []byte) []byte {
	return append(binary.BigEndian.AppendUint64(dst, uint64(id)), key...)
}

func (s *bindingSet) set(b binding) {
	s.remove(b) // Add would keep the old value.
	s.scratch = appendBinding(s.scratch[:0], b.lease, b.key)
	s.attached.Add(s.scratch, b.attached)
	s.memory += bindingMemory(len(b.key))
}

func (s *bindingSet) remove(b binding) {
	s.scratch = appendBinding(s.scratch[:0], b.lease, b.key)
	if _, found := s.attached.Get(s.scratch); found {
		s.attached.Remove(s.scratch)
		s.memory -= bindingMemory(len(b.key))
	}
}

// ascend calls visit for the bindings of a lease from a key on, until it returns false. Their keys never change.
func (s *bindingSet) ascend(id model.LeaseID, from []byte, visit func(binding) bool) {
	s.attached.Ascend(appendBinding(nil, id, from), func(key []byte, attached bool) bool {
		return model.LeaseID(binary.BigEndian.Uint64(key)) == id && visit(binding{id, key[8:], attached})
	})
}

// of returns the bindings of a lease from a key on.
func (s *bindingSet) of(id model.LeaseID, from []byte) (list []binding) {
	s.ascend(id, from, func(b binding) bool {
		list = append(list, b)
		return true
	})
	return list
}

// bind moves a key from one lease to another. 0 means no lease. REQUIRES: they differ, and the new one exists.
func (t *leaseTable) bind(key []byte, was, id model.LeaseID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if was != 0 {
		t.count(was, key, -1)
		if t.indexed {
			t.bindings.set(binding{lease: was, key: key}) // The index has the key until the batch commits.
		} else {
			t.bindings.remove(binding{lease: was, key: key})
		}
	}
	if id != 0 {
		t.count(id, key, 1)
		t.bindings.set(binding{lease: id, key: key, attached: true})
	}
}

// count adds a key n times to the totals. mu is held.
func (t *leaseTable) count(id model.LeaseID, key []byte, n int) {
	t.keys += n
	if l := t.byID[id]; l != nil { // A lease that ends is removed before its keys.
		l.keys += n
		l.keyBytes += n * len(key)
	}
}

// committed drops the bindings that the engine's index has taken over.
func (t *leaseTable) committed() {
	if !t.indexed || t.bindings.memory == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.bindings = newBindingSet()
}

// visitKeys is LeaseKeys with the index to read.
func (t *leaseTable) visitKeys(index leaseIndex, id model.LeaseID, from []byte, fn func(key []byte) bool) error {
	// The bindings are read first, because a commit moves them to the index. The lock is not held while the disk is
	// read, because the node's loop takes it too.
	t.mu.RLock()
	if t.freed.Load() {
		t.mu.RUnlock()
		return statemachine.ErrClosed
	}
	l := t.byID[id]
	if l == nil || l.keys == 0 {
		t.mu.RUnlock()
		return nil
	}
	if !t.indexed { // Most callers stop at the first key, so the others are not collected.
		defer t.mu.RUnlock()
		t.bindings.ascend(id, from, func(b binding) bool { return fn(b.key) })
		return nil
	}
	held := t.bindings.of(id, from)
	t.mu.RUnlock()

	more := true
	visitHeld := func() {
		if held[0].attached {
			more = fn(held[0].key)
		}
		held = held[1:]
	}
	err := index.LeaseKeys(uint64(id), from, func(key []byte) bool {
		for more && len(held) > 0 && bytes.Compare(held[0].key, key) < 0 {
			visitHeld()
		}
		if overridden := len(held) > 0 && bytes.Equal(held[0].key, key); more && !overridden {
			more = fn(key)
		}
		return more
	})
	if err != nil {
		return err
	}
	for more && len(held) > 0 {
		visitHeld()
	}
	return nil
}

// LeaseKeys calls fn for a lease's keys from a key on, in order, until fn returns false. A missing lease has none.
// fn must not keep or modify the key, or call m. Errors are as Get's. Safe from any goroutine.
func LeaseKeys(m *Machine, id model.LeaseID, from []byte, fn func(key []byte) bool) error {
	return m.leases.visitKeys(newestIndex{m}, id, from, fn)
}

// newestIndex reads the index through a new view. REQUIRES: leaseTable.indexed.
type newestIndex struct{ m *Machine }

func (i newestIndex) LeaseKeys(lease uint64, from []byte, fn func(key []byte) bool) error {
	view, err := i.m.view(model.Latest)
	if err != nil {
		return err
	}
	defer i.m.open.RUnlock()
	defer func() { _ = view.Close() }()
	return view.(leaseIndex).LeaseKeys(lease, from, fn)
}

// keysOf returns the keys of a lease in order.
func (s *applier) keysOf(l *lease) ([][]byte, error) {
	index, ok := s.batch.(leaseIndex) // A batch waits out a temporary error, which would stop the replica.
	if !ok {
		index = newestIndex{s.machine}
	}
	keys := make([][]byte, 0, l.keys)
	err := s.leases.visitKeys(index, l.id, nil, func(key []byte) bool {
		keys = append(keys, bytes.Clone(key))
		return true
	})
	if err == nil && len(keys) != l.keys { // Going on would delete other keys than the other replicas do.
		err = fmt.Errorf("expected %d keys of lease %d, found %d in its index; a restart rebuilds that",
			l.keys, l.id, len(keys))
	}
	return keys, err
}

// leaseOf returns the lease of a key, or 0.
func (s *applier) leaseOf(key []byte) (model.LeaseID, error) {
	if s.leases.keys == 0 {
		return 0, nil
	}
	if batch, ok := s.batch.(interface{ LeaseOf([]byte) (uint64, error) }); ok {
		id, err := batch.LeaseOf(key)
		return model.LeaseID(id), err
	}
	item, _, err := s.batch.Get(key)
	return model.LeaseID(item.Lease), err
}

// loadKeys derives the keys of the loaded leases. restored is set if the state is that of a snapshot.
func (t *leaseTable) loadKeys(engine statemachine.AttributeEngine, restored bool) error {
	all := func(fn func(lease uint64, key []byte) bool) error {
		if t.keys == 0 {
			return nil
		}
		return engine.Attributes(func(a statemachine.Attribute) bool {
			if a.Key[0] != keyAttribute {
				return a.Key[0] < keyAttribute
			}
			return fn(binary.LittleEndian.Uint64(a.Value), a.Key[1:])
		})
	}
	view, err := engine.View(statemachine.Latest)
	if err != nil {
		return err
	}
	defer func() { _ = view.Close() }()
	if index, ok := view.(indexedView); ok {
		err := index.SyncLeaseIndex(all)
		t.indexed = err == nil
		// A snapshot can be installed later. But the store of an older release must open on a full disk, so that it
		// can be shrunk. Its keys then stay in memory, as they did in that release.
		if restored || !errors.Is(err, statemachine.ErrNoSpace) {
			return err
		}
	}
	return all(func(lease uint64, key []byte) bool {
		t.bindings.set(binding{lease: model.LeaseID(lease), key: key, attached: true})
		return true
	})
}
