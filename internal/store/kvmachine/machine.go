package kvmachine

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"sync"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/store/watch"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/statemachine/btree"
)

// Machine is the replicated state machine of a key-value group. It implements statemachine.Machine:
// calls of those methods must not overlap. Get, Range, ReadTxn, Revision and Compacted are safe for
// concurrent use.
//
// Results of entries (statemachine.Result); Value is always the store's revision:
//
//	put, compact, raise   Data: nil
//	grant, revoke, clock  Data: nil
//	index, copy, move     Data: nil
//	settings              Data: nil
//	access                Data: AccessVersion
//	renewal               Data: MissingLeases, nil if all exist
//	delete                Data: nil if there was nothing, else Deleted, or DeletedPart if more keys are left
//	transaction           Data: *model.TxnResult, or ErrUncertain if there was no memory for it
//	pack                  Data: []statemachine.Result, with that of each put
//	refused               Data: *model.InvalidError or *model.RevisionError, or ErrBusy for an append
//
// A transaction or a pack that has no waiting caller (Entry.Unheard) has no Data.
type Machine struct {
	engine statemachine.Engine
	// number is unique in this process; see txscope.View.Machine.
	number uint64
	// changing is a lock that Apply and Restore hold, for readers that need a consistent view of
	// the leases, access state and applied index. It is a channel so that they can stop waiting.
	changing chan struct{}
	// failed is the engine's first error; nothing is applied after it. Guarded by changing.
	failed error
	// releasing is not part of the replicated state.
	releasing releaseHints
	// written is the number of bytes added to the history. Written by the applier, read by any
	// goroutine.
	written atomic.Uint64
	// lastChange and lastWrite are not part of the replicated state; see LastChange and Indexer.LastWrite.
	lastChange, lastWrite atomic.Uint64
	// live estimates the size of the state without its history; see Size. Only the applier uses it.
	live  uint64
	tally tally
	// metered is not part of the replicated state; see Meter.
	metered metered
	// watchers are notified of committed changes.
	watchers *watch.Hub
	leases   *leaseTable
	// access has the users and their rights. Written by the applier.
	access       atomic.Pointer[access.State]
	accessMemory int64 // the heap of access
	quotas       *quotaTable
	reservations *reservationQueue
	streams      *streamTable
	// oldest is the lowest readable revision, if that is higher than the engine's.
	oldest atomic.Uint64
	// raises is nil until the revision is raised. Written by the applier.
	raises atomic.Pointer[raiseState]
	// settings are those of each member; see RecordedSettings. Written by the applier.
	settings atomic.Pointer[map[string]MemberSettings]

	// open is locked for reading during each step of a read, and for writing by Close, which thereby
	// waits for such steps. Views may be closed after the engine. A get of the newest value in
	// memory does not take it.
	open   sync.RWMutex
	closed bool
	// unloaded is set from unload until Close. Guarded by open.
	unloaded *unloadedState
}

// Deleted, as Result.Data, is the number of keys that a delete removed.
type Deleted uint64

// DeletedPart, as Result.Data, is the result of a delete range that stopped after Keys keys, which
// is kvlimit.MaxDeleteKeys. Another delete must continue from Next.
type DeletedPart struct {
	Keys uint64
	Next []byte
}

// NewMachine returns a machine on engine, which it owns and closes.
func NewMachine(engine statemachine.Engine) *Machine {
	m := &Machine{
		engine: engine, changing: make(chan struct{}, 1), live: unknownSize,
		leases: newLeaseTable(), quotas: new(quotaTable), reservations: new(reservationQueue),
		streams: newStreamTable(), number: machineCount.Add(1),
	}
	m.access.Store(new(access.State))
	if memory, ok := engine.(*btree.Engine); ok {
		memory.ReuseMemory() // a machine copies the items that it keeps
	}
	m.watchers = watch.NewHub(watchHistory{m})
	if m.failed = m.load(false); m.failed != nil {
		m.streams.committed.stop(m.failed)
	}
	return m
}

// load reads the leases, sessions, reservations, access records, quotas and streams from the
// engine's attributes. restored is set if they are those of a snapshot.
func (m *Machine) load(restored bool) error {
	m.tally.reset(m.engine.Revision() == 0)
	m.lastChange.Store(uint64(m.engine.Applied()))
	m.lastWrite.Store(uint64(m.engine.Applied()))
	engine, ok := m.engine.(statemachine.AttributeEngine)
	if !ok {
		m.streams.publish(m.engine.Revision(), m.engine.Applied())
		return nil
	}
	leases := newLeaseTable()
	var reservations reservationQueue
	streams := streamLoader{table: m.streams}
	settings := map[string]MemberSettings{}
	var unknown error
	var version uint64
	var records []access.Change
	var uses []statemachine.Attribute
	err := engine.Attributes(func(a statemachine.Attribute) bool {
		switch {
		case len(a.Key) == 1 && a.Key[0] == oldestAttribute && len(a.Value) == 8:
			m.oldest.Store(binary.LittleEndian.Uint64(a.Value))
		case len(a.Key) == 1 && a.Key[0] == raiseAttribute && len(a.Value)%gapSize == 8:
			m.raises.Store(decodeRaiseState(a.Value))
		case len(a.Key) > 1 && a.Key[0] == settingsAttribute && len(a.Value) >= settingsSize:
			settings[string(a.Key[1:])] = decodeSettings(a.Value)
		case len(a.Key) == 1 && a.Key[0] == versionAttribute && len(a.Value) == 8:
			version = binary.LittleEndian.Uint64(a.Value)
		case len(a.Key) > 1 && a.Key[0] == accessAttribute:
			records = append(records, access.Change{
				Kind: access.Kind(a.Key[1]), Name: string(a.Key[2:]), Record: bytes.Clone(a.Value),
			})
		case len(a.Key) > 0 && a.Key[0] == useAttribute && len(a.Value) == 16:
			uses = append(uses, statemachine.Attribute{Key: bytes.Clone(a.Key), Value: bytes.Clone(a.Value)})
		case !leases.load(a) && !reservations.load(a) && !streams.load(a):
			unknown = fmt.Errorf("kv: attribute %x = %x of the engine is not one that this program knows", a.Key, a.Value)
		}
		return unknown == nil
	})
	if err != nil || unknown != nil {
		return cmp.Or(err, unknown)
	}
	if err := leases.loadKeys(engine, restored); err != nil {
		return err
	}
	if err := streams.finish(); err != nil {
		return err
	}
	m.streams.publish(m.engine.Revision(), m.engine.Applied())
	m.leases.replace(leases)
	m.settings.Store(&settings)
	m.reservations.list = reservations.list
	m.reservations.updateGate(m.leases.clock)
	return m.loadAccess(version, records, uses)
}

// Apply applies entries in order; see statemachine.Machine. They are one engine batch, or several
// if they change much. Entry bodies are neither kept nor changed. After an error every later call
// returns it, too.
func (m *Machine) Apply(entries []statemachine.Entry, applied statemachine.Index, results []statemachine.Result) error {
	m.changing <- struct{}{}
	defer func() { <-m.changing }()
	if m.failed != nil {
		return m.failed
	}
	if err := m.checkOrder(entries, applied, results); err != nil {
		return err
	}
	if err := m.apply(entries, applied, results); err != nil {
		m.failed = fmt.Errorf("kv: applying up to entry %d: %w", applied, err)
		m.streams.committed.stop(m.failed)
	}
	return m.failed
}

// maxBatchBytes is about the largest engine batch, counted as applier.written. A few bytes of log
// can delete thousands of keys.
const maxBatchBytes = 4 << 20

func (m *Machine) apply(entries []statemachine.Entry, applied statemachine.Index, results []statemachine.Result) error {
	s := applier{
		batch: m.engine.Begin(), leases: m.leases, access: &m.access, quotas: m.quotas, reservations: m.reservations,
		revision: m.engine.Revision(), compacted: statemachine.Revision(m.Compacted()), changes: m.watchers.Collect(),
		streams: m.streams, machine: m,
	}
	s.prefetcher, _ = m.engine.(prefetcher)
	spare := spareCommands.Get().(*spareCommand)
	s.command.txn, s.command.puts = spare.txn, spare.puts
	defer func() {
		spare.txn, spare.puts = s.command.txn, s.command.puts
		spareCommands.Put(spare)
	}()
	for i := range entries {
		if i%prefetchEntries == 0 {
			s.prefetch(entries[i:])
		}
		if s.written >= maxBatchBytes {
			if err := m.commit(&s, entries[i-1].Index); err != nil {
				return err
			}
			s.batch = m.engine.Begin()
		}
		if err := s.apply(&entries[i], &results[i]); err != nil {
			return err
		}
	}
	if len(entries) > 0 {
		m.leases.pause.idle.Store(s.command.kind == commandClock && m.mayPause())
		m.reservations.updateGate(m.leases.clock)
	}
	return m.commit(&s, applied)
}

// spareCommand keeps the slices of decoded commands between batches. They can be several times as large as their entry.
type spareCommand struct {
	txn  model.Txn
	puts [][]byte
}

var spareCommands = sync.Pool{New: func() any { return new(spareCommand) }}

// commit commits the batch.
func (m *Machine) commit(s *applier, applied statemachine.Index) error {
	if err := cmp.Or(m.leases.save(s.batch), m.quotas.save(s.batch), m.streams.save(s.batch)); err != nil {
		return err
	}
	if err := s.batch.Commit(applied); err != nil {
		return err
	}
	m.leases.committed()
	m.oldest.Store(uint64(s.compacted))
	m.streams.publish(s.revision, applied)
	m.written.Add(s.written)
	m.measure()
	m.tally.netKeys.Add(s.netKeys)
	m.tally.deleted.Store(m.tally.deleting)
	s.written, s.netKeys = 0, 0
	if s.raised { // Send idle watchers to the history too, where they find it compacted.
		m.watchers.Publish(nil, s.revision)
		s.raised = false
	}
	m.watchers.Publish(s.changes, s.revision)
	s.changes = m.watchers.Collect()
	return nil
}

// checkOrder fails if an entry would be applied twice or out of order: law 4 of
// docs/internals/safety.md.
func (m *Machine) checkOrder(
	entries []statemachine.Entry, applied statemachine.Index, results []statemachine.Result,
) error {
	if len(results) != len(entries) {
		return fmt.Errorf("kv: expected a result for each of %d entries, found room for %d", len(entries), len(results))
	}
	last := m.engine.Applied()
	for i := range entries {
		if entries[i].Index <= last {
			return fmt.Errorf("kv: expected an entry above %d, found %d; it would be applied twice or out of order",
				last, entries[i].Index)
		}
		last = entries[i].Index
	}
	if applied < last {
		return fmt.Errorf("kv: expected an applied index of at least %d, found %d", last, applied)
	}
	return nil
}

// Applied is the last applied index.
func (m *Machine) Applied() statemachine.Index { return m.engine.Applied() }

// Durable is the index that survives a crash now. Safe from any goroutine.
func (m *Machine) Durable() statemachine.Index { return m.engine.Durable() }

// Flush makes the state durable as far as the engine can.
func (m *Machine) Flush() error { return m.engine.Flush() }

// EngineOf returns the engine that holds a machine's state.
func EngineOf(m *Machine) statemachine.Engine { return m.engine }

// unknownSize is larger than any state, but small enough that adding to it does not overflow.
const unknownSize = math.MaxInt64

// Size returns about how many bytes the state takes, including compacted history that the engine has
// not freed yet. settled reports that it has no more to free. If the engine does not know its size,
// bytes is larger than any state. Calls must not overlap with Apply.
//
// live is at most bytes, and leaves out the history of overwrites: while there is history, only new
// keys increase it.
func (m *Machine) Size() (bytes, live uint64, settled bool) {
	engine, ok := m.engine.(interface{ Size() (uint64, bool) })
	if !ok {
		return unknownSize, unknownSize, true
	}
	bytes, settled = engine.Size()
	m.tally.bytes.Store(bytes)
	m.measure() // The node calls Size until the engine is settled, even if nothing is applied.
	if settled && (bytes < m.live || m.engine.Compacted() == m.engine.Revision()) {
		m.live = bytes
	}
	return bytes, min(m.live, bytes), settled
}

// Reclaim frees some compacted history, unless the engine does that in the background, and reports
// whether it could free more now. Calls must not overlap with Apply.
func (m *Machine) Reclaim() (more bool) {
	engine, ok := m.engine.(interface{ Reclaim() bool })
	more = ok && engine.Reclaim()
	m.measure()
	return more
}

// Image returns a snapshot of the state. Close it before the machine.
func (m *Machine) Image() (statemachine.Image, error) { return m.engine.Image() }

// Restore loads a snapshot into the empty machine.
func (m *Machine) Restore(chunks statemachine.ChunkSource) error {
	m.changing <- struct{}{}
	defer func() { <-m.changing }()
	forecast, loaded := m.metered.forecasting(chunks)
	err := m.engine.Restore(forecast)
	if err == nil {
		err = m.metered.makeRoomForTables(chunks)
	}
	if err == nil {
		err = m.load(true)
	}
	loaded()
	m.measure()
	m.watchers.Publish(nil, m.engine.Revision())
	return err
}

// Close closes the engine. Running steps of reads are not disturbed; later reads fail.
func (m *Machine) Close() error {
	m.watchers.Close()
	if m.metered.counted.Swap(false) {
		m.metered.meter.machines.Add(-1)
	}
	m.streams.committed.stop(statemachine.ErrClosed)
	m.closeUnloaded()
	m.open.Lock()
	defer m.open.Unlock()
	if m.closed {
		return nil
	}
	m.closed = true
	m.metered.record(btree.Memory{}, 0)
	return m.engine.Close()
}

// Revision is the newest revision. Safe from any goroutine.
func (m *Machine) Revision() model.Revision { return model.Revision(m.engine.Revision()) }

// Compacted is the oldest readable revision, 0 before the first compaction. Safe from any
// goroutine.
func (m *Machine) Compacted() model.Revision {
	return max(model.Revision(m.engine.Compacted()), model.Revision(m.oldest.Load()))
}

// VersionBytes is the memory that an old version takes besides its key and value.
const VersionBytes = 96

// Written returns how many bytes m has added to its history. Safe from any goroutine.
func Written(m *Machine) uint64 { return m.written.Load() }
