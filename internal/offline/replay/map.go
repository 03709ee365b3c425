package replay

import (
	"bytes"
	"context"

	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/statemachine/pebble"
)

// mapBatchBytes is about how much a Map holds in memory before it commits.
const mapBatchBytes = 1 << 20

// Map is a sorted map in a temporary directory, for what a caller collects during a replay. It is not safe for
// concurrent use.
type Map struct {
	scratch *scratch
	engine  statemachine.Engine
	// batch is open from the first use until Close. size is that of its writes.
	batch statemachine.Batch
	size  int
}

// NewMap returns an empty map, which works until ctx ends. Close it.
func NewMap(ctx context.Context) (*Map, error) {
	s, err := newScratch(ctx)
	if err != nil {
		return nil, err
	}
	engine, err := s.engines.(*pebble.Store).Engine(1, 1)
	if err != nil {
		s.close(nil)
		return nil, err
	}
	return &Map{scratch: s, engine: engine, batch: engine.Begin()}, nil
}

// Put sets a key.
func (m *Map) Put(key, value []byte) error {
	m.batch.Advance()
	if _, err := m.batch.Put(key, value, 0); err != nil {
		return m.scratch.explain(err)
	}
	return m.grow(len(key) + len(value))
}

// Delete removes a key, if it exists.
func (m *Map) Delete(key []byte) error {
	if _, found, err := m.Get(key); !found || err != nil {
		return err
	}
	m.batch.Advance()
	if _, err := m.batch.Delete(key); err != nil {
		return m.scratch.explain(err)
	}
	return m.grow(len(key))
}

func (m *Map) grow(size int) error {
	const overhead = 64
	m.size += size + overhead
	if m.size < mapBatchBytes {
		return nil
	}
	return m.commit()
}

func (m *Map) commit() error {
	if err := m.batch.Commit(m.engine.Applied() + 1); err != nil {
		return m.scratch.explain(err)
	}
	m.batch = m.engine.Begin()
	m.size = 0
	return nil
}

// Get returns a copy of a key's value.
func (m *Map) Get(key []byte) (value []byte, found bool, _ error) {
	item, found, err := m.batch.Get(key)
	return bytes.Clone(item.Value), found, m.scratch.explain(err)
}

// Range visits the keys in [from, to) in order, until visit returns false. The slices are valid only during a call.
func (m *Map) Range(from, to []byte, visit func(key, value []byte) bool) error {
	if m.size > 0 { // A range would sort the writes of the batch each time.
		if err := m.commit(); err != nil {
			return err
		}
	}
	return m.scratch.explain(m.batch.Range(from, to, func(item statemachine.Item) bool {
		return visit(item.Key, item.Value)
	}))
}

// Close deletes the map.
func (m *Map) Close() {
	_ = m.engine.Close() // Nothing in it is needed any more.
	m.scratch.close(nil)
}
