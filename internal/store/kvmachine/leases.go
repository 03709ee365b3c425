package kvmachine

import (
	"bytes"
	"container/heap"
	"encoding/binary"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// leaseTable is the leases of a machine, with the keys bound to them and the results of sessions.
// It is a part of the replicated state; the engine keeps it as attributes.
//
// Leases expire by the store's lease clock, which is a number in the state. While there are leases,
// the leader advances it with clock entries (see LeaseClock). Applying such an entry
// ends the leases whose deadline has passed. So all replicas end a lease at the same entry, no
// replica reads a real clock when it applies entries, and a deposed leader can't end or extend a
// lease.
type leaseTable struct {
	// mu is held for writing by the applier while it changes the table, and for reading by other
	// goroutines. The applier reads without it.
	mu sync.RWMutex
	// clock is the reading of the lease clock, in milliseconds.
	clock uint64
	byID  map[model.LeaseID]*lease
	// keys is the number of keys that have a lease.
	keys int
	// indexed is set if the engine lists the keys of each lease. bindings then has only the changes of the open batch,
	// and otherwise all keys.
	indexed  bool
	bindings bindingSet
	// memory is the sum of lease.memory. Only the applier uses it.
	memory int64
	// owned is the number of leases of each user that has any.
	owned map[string]uint32
	// due has the leases by deadline.
	due dueQueue
	// renewed has the leases that were granted or renewed since the clock last advanced.
	renewed map[*lease]struct{}
	// changed are the leases whose attribute has to be written.
	changed []*lease
	pause   pauseState
	// short counts the leases with a TTL of at most freeTTL.
	short atomic.Int64
	// freed is set once the machine is unloaded; see ReadLeases.
	freed atomic.Bool
}

// lease is a lease, which can also serve as a session.
type lease struct {
	id  model.LeaseID
	ttl uint64 // milliseconds
	// owner is the user who granted it, or empty.
	owner string
	// deadline is the reading of the lease clock at which the lease ends; see renewedDeadline and advance.
	deadline uint64
	place    int  // 1-based position in due
	changed  bool // in leaseTable.changed
	ended    bool
	// keys is the number of its keys, and keyBytes their total size.
	keys, keyBytes int
	session        sessionState
	memory         int64 // see recount
}

// The attributes of leases. Each key is a tag followed by an identifier. Numbers are little-endian,
// except in keys. A lease sorts before its keys and results.
const (
	clockAttribute  = 'c' // → reading (8)
	leaseAttribute  = 'l' // id (8) → TTL (8), deadline (8), owner
	keyAttribute    = 'm' // key → id (8)
	oldestAttribute = 'o' // → the oldest revision that can be read (8)
	resultAttribute = 'r' // id (8), slot (2) → see keptResult
)

func attributeKey(tag byte, rest []byte) []byte {
	return append(append(make([]byte, 0, 1+len(rest)), tag), rest...)
}

func leaseKey(id model.LeaseID) []byte {
	return binary.BigEndian.AppendUint64(append(make([]byte, 0, 9), leaseAttribute), uint64(id))
}

func newLeaseTable() *leaseTable {
	return &leaseTable{
		byID: map[model.LeaseID]*lease{}, bindings: newBindingSet(), owned: map[string]uint32{},
		renewed: map[*lease]struct{}{},
	}
}

// replace takes over the contents of a loaded table, atomically for readers.
func (t *leaseTable) replace(loaded *leaseTable) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.clock, t.byID, t.due, t.changed = loaded.clock, loaded.byID, loaded.due, nil
	t.keys, t.indexed, t.bindings = loaded.keys, loaded.indexed, loaded.bindings
	t.memory = loaded.memory
	t.owned = loaded.owned
	t.short.Store(loaded.short.Load())
	t.renewed = loaded.renewed
}

// grant adds a lease. REQUIRES: there is none with this id.
func (t *leaseTable) grant(id model.LeaseID, ttl uint64, owner string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	l := &lease{id: id, ttl: ttl, owner: owner}
	l.deadline = t.renewedDeadline(l)
	t.add(l)
	t.change(l)
}

// add inserts a lease that has no keys and no results yet. mu is held.
func (t *leaseTable) add(l *lease) {
	l.session = sessionState{acknowledged: 1}
	t.recount(l)
	t.byID[l.id] = l
	if milliseconds(l.ttl) <= freeTTL {
		t.short.Add(1)
	}
	if l.owner != "" {
		t.owned[l.owner]++
	}
	if l.deadline == t.renewedDeadline(l) {
		t.renewed[l] = struct{}{}
	}
	heap.Push(&t.due, l)
}

// clockSlack is the largest step of the lease clock, in milliseconds, that the deadline of a
// renewed lease allows for. After a larger step, the leases renewed during it need a new deadline.
const clockSlack = uint64(ClockInterval*11/10) / uint64(time.Millisecond)

// clockError is how many milliseconds a lease could lose: a renewal can overtake a reading for 2 ms (see
// replica.Maintainer), and both the reading and the TTL are rounded down.
const clockError = 4

// renewedDeadline returns the deadline of a lease that is renewed now. The true time is somewhere between the
// last reading of the clock and the next one. The TTL must count from the next one, so that the
// lease does not end up to an interval early. clockSlack allows for that.
func (t *leaseTable) renewedDeadline(l *lease) uint64 { return t.clock + l.ttl + clockSlack }

// renew restarts a lease's TTL, and reports whether the lease exists.
func (t *leaseTable) renew(id model.LeaseID) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	l := t.byID[id]
	if l == nil {
		return false
	}
	if whole := t.renewedDeadline(l); l.deadline != whole {
		t.setDeadline(l, whole)
		t.renewed[l] = struct{}{}
	}
	return true
}

// setDeadline moves the deadline of a lease. mu is held.
func (t *leaseTable) setDeadline(l *lease, deadline uint64) {
	l.deadline = deadline
	heap.Fix(&t.due, l.place-1)
	t.change(l)
}

// change marks a lease's attribute to be written. mu is held.
func (t *leaseTable) change(l *lease) {
	if !l.changed {
		l.changed = true
		t.changed = append(t.changed, l)
	}
}

// advance advances the clock, and returns expired leases, sorted by deadline and ID. It returns
// only as many as have maxEndedKeys keys in total, but at least one. The others end at the next
// reading.
func (t *leaseTable) advance(reading uint64, format uint32) (ended []*lease) {
	t.mu.Lock()
	defer t.mu.Unlock()
	latest := reading
	if format >= FormatExactLeases {
		latest += clockError
	}
	if latest > t.clock+clockSlack { // The entry is late, or ends a pause.
		for l := range t.renewed {
			t.setDeadline(l, latest+l.ttl)
		}
	}
	if reading > t.clock {
		t.clock = reading
		clear(t.renewed)
		t.pause.estimate.Store(0) // It continued the previous reading.
	}
	keys := 0
	for len(t.due) > 0 && t.due[0].deadline <= t.clock {
		keys += t.due[0].keys
		if len(ended) > 0 && keys > maxEndedKeys {
			break
		}
		ended = append(ended, heap.Pop(&t.due).(*lease))
	}
	return ended
}

// maxEndedKeys is how many keys of expired leases are deleted in one step, so that a replica is
// never busy for long. A single lease may exceed it.
const maxEndedKeys = 2048

// remove deletes a lease. The caller deletes its keys.
func (t *leaseTable) remove(l *lease) {
	t.mu.Lock()
	defer t.mu.Unlock()
	l.ended = true
	t.recount(l)
	delete(t.byID, l.id)
	delete(t.renewed, l)
	if milliseconds(l.ttl) <= freeTTL {
		t.short.Add(-1)
	}
	if t.owned[l.owner] > 1 {
		t.owned[l.owner]--
	} else {
		delete(t.owned, l.owner)
	}
	if l.place > 0 {
		heap.Remove(&t.due, l.place-1)
	}
	t.change(l)
}

// any reports whether there are leases, and whether some have expired but still have their keys.
func (t *leaseTable) any() (leases, overdue bool) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	overdue = len(t.due) > 0 && t.due[0].deadline <= t.clock
	return len(t.byID) > 0, overdue
}

// status returns a lease's public status. mu is held.
func (t *leaseTable) status(l *lease) model.LeaseStatus {
	now := t.clock
	if l.deadline != t.renewedDeadline(l) { // A pause does not count for a lease that was renewed in it.
		now = max(now, t.pause.estimate.Load())
	}
	left := min(l.ttl, l.deadline-min(now, l.deadline))
	return model.LeaseStatus{ID: l.id, TTL: milliseconds(l.ttl), Left: milliseconds(left), Owner: l.owner}
}

func milliseconds(n uint64) time.Duration { return time.Duration(n) * time.Millisecond }

// Leases returns all leases in the applied state, sorted by ID, without their keys. Safe from any
// goroutine.
func (m *Machine) Leases() []model.LeaseStatus {
	t := m.leases
	t.mu.RLock()
	defer t.mu.RUnlock()
	list := make([]model.LeaseStatus, 0, len(t.byID))
	for _, id := range slices.Sorted(maps.Keys(t.byID)) {
		list = append(list, t.status(t.byID[id]))
	}
	return list
}

// LeaseStatus returns a lease in the applied state, with its keys. It fails with
// model.ErrLeaseNotFound (*model.InvalidError), or as Get does. Safe from any goroutine.
func (m *Machine) LeaseStatus(id model.LeaseID) (model.LeaseStatus, error) {
	t := m.leases
	t.mu.RLock()
	l := t.byID[id]
	t.mu.RUnlock()
	var keys [][]byte
	err := LeaseKeys(m, id, nil, func(key []byte) bool {
		keys = append(keys, bytes.Clone(key))
		return true
	})
	if err != nil {
		return model.LeaseStatus{}, err
	}
	t.mu.RLock()
	defer t.mu.RUnlock()
	if l == nil || l.ended { // If it has ended meanwhile, the keys may be those of a new lease with its ID.
		return model.LeaseStatus{}, session.LeaseNotFound(id)
	}
	status := t.status(l)
	status.Keys = keys
	return status, nil
}

// LeaseSummary is m.LeaseStatus without the keys. It returns their number and total size instead.
func LeaseSummary(m *Machine, id model.LeaseID) (status model.LeaseStatus, keys, keyBytes int, err error) {
	m.leases.mu.RLock()
	defer m.leases.mu.RUnlock()
	if m.leases.freed.Load() {
		return status, 0, 0, statemachine.ErrClosed
	}
	l := m.leases.byID[id]
	if l == nil {
		return status, 0, 0, session.LeaseNotFound(id)
	}
	return m.leases.status(l), l.keys, l.keyBytes, nil
}

// LeaseOwner returns the user who granted a lease; see model.LeaseStatus.Owner. Safe from any
// goroutine.
func LeaseOwner(m *Machine, id model.LeaseID) (owner string, found bool) {
	m.leases.mu.RLock()
	defer m.leases.mu.RUnlock()
	if l := m.leases.byID[id]; l != nil {
		return l.owner, true
	}
	return "", false
}

// save writes the attributes of what has changed.
func (t *leaseTable) save(batch statemachine.Batch) error {
	for _, l := range t.changed {
		l.changed = false
		var value []byte
		if !l.ended {
			value = binary.LittleEndian.AppendUint64(make([]byte, 0, 16+len(l.owner)), l.ttl)
			value = append(binary.LittleEndian.AppendUint64(value, l.deadline), l.owner...)
		}
		if err := setAttribute(batch, leaseKey(l.id), value); err != nil {
			return err
		}
	}
	clear(t.changed)
	t.changed = t.changed[:0]
	return nil
}

// load reads the table from the attributes of an engine.
func (t *leaseTable) load(a statemachine.Attribute) bool {
	if len(a.Key) == 0 {
		return false
	}
	tag, rest := a.Key[0], a.Key[1:]
	switch {
	case tag == clockAttribute && len(rest) == 0 && len(a.Value) == 8:
		t.clock = binary.LittleEndian.Uint64(a.Value)
	case tag == leaseAttribute && len(rest) == 8 && len(a.Value) >= 16:
		l := &lease{id: model.LeaseID(binary.BigEndian.Uint64(rest)), owner: string(a.Value[16:])}
		l.ttl = binary.LittleEndian.Uint64(a.Value)
		l.deadline = binary.LittleEndian.Uint64(a.Value[8:])
		t.add(l)
	case tag == keyAttribute && len(a.Value) == 8:
		l := t.byID[model.LeaseID(binary.LittleEndian.Uint64(a.Value))]
		if l == nil {
			return false
		}
		t.count(l.id, rest, 1)
	case tag == resultAttribute && len(rest) == 10 && len(a.Value) >= resultHeaderSize:
		l := t.byID[model.LeaseID(binary.BigEndian.Uint64(rest))]
		if l == nil {
			return false
		}
		l.session.load(int(binary.BigEndian.Uint16(rest[8:])), a)
		t.recount(l)
	default:
		return false
	}
	return true
}

// dueQueue is a heap of leases by deadline and ID, which is the order in which they end on every replica.
type dueQueue []*lease

func (q dueQueue) Len() int           { return len(q) }
func (q dueQueue) Less(i, j int) bool { return byDeadline(q[i], q[j]) < 0 }
func (q dueQueue) Swap(i, j int) {
	q[i], q[j] = q[j], q[i]
	q[i].place, q[j].place = i+1, j+1
}
func (q *dueQueue) Push(x any) {
	*q = append(*q, x.(*lease))
	(*q)[len(*q)-1].place = len(*q)
}
func (q *dueQueue) Pop() any {
	last := len(*q) - 1
	l := (*q)[last]
	l.place = 0
	(*q)[last] = nil
	*q = (*q)[:last]
	return l
}
