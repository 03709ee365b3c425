package kvmachine

import (
	"unsafe"

	"github.com/ledgerkv/ledgerkv/kv/access"
)

// A machine keeps its tables on the heap with any engine. These are the bytes of one entry, with its average share of
// the maps and trees that it is in. TestTheBudgetCountsWhatTheHeapHolds compares them with the heap.
const (
	leaseBytes   = int64(unsafe.Sizeof(lease{})) + 88
	bindingBytes = 72
	slotBytes    = int64(unsafe.Sizeof(keptResult{})) + 24
	streamBytes  = int64(unsafe.Sizeof(stream{})) + 272
	userBytes    = int64(unsafe.Sizeof(access.Subject{})) + 64
	roleBytes    = 160
	tokenBytes   = 4 * int64(unsafe.Sizeof(access.Token{}))
	quotaBytes   = 144
	ruleBytes    = int64(unsafe.Sizeof(access.Rule{}))
)

// tableMemory returns the heap that the machine holds beside its engine. Calls must not overlap with Apply.
func (m *Machine) tableMemory() int64 {
	return m.leases.memory + m.leases.bindings.memory + m.streams.memory + arrayMemory(m.streams.journal.rows) +
		m.accessMemory + m.reservations.memory()
}

func arrayMemory[T any](list []T) int64 {
	var element T
	return int64(cap(list)) * int64(unsafe.Sizeof(element))
}

func bindingMemory(keyBytes int) int64 { return bindingBytes + int64(keyBytes) }

// recount brings a lease's part of the table's memory up to date.
func (t *leaseTable) recount(l *lease) {
	var now int64
	if !l.ended {
		now = leaseBytes + int64(len(l.owner)) + int64(len(l.session.results))*slotBytes + l.session.bytes
	}
	t.memory += now - l.memory
	l.memory = now
}

// recount brings a stream's part of the table's memory up to date.
func (t *streamTable) recount(v *stream) {
	var now int64
	if !v.deleted {
		now = streamBytes + int64(len(v.name)) + arrayMemory(v.record) + arrayMemory(v.segments) +
			arrayMemory(v.index.Links) + arrayMemory(v.copies.Links) + arrayMemory(v.index.Pending)
	}
	t.memory += now - v.memory
	v.memory = now
}

// accessMemory returns the heap of users, roles, tokens and quotas.
func accessMemory(state *access.State) int64 {
	sum := int64(len(state.UserQuotas())) * quotaBytes
	for _, quota := range state.Quotas() {
		sum += quotaBytes + int64(len(quota.Prefix))
	}
	rules := map[string]int64{}
	for _, role := range state.Roles() {
		rules[role.Name] = int64(len(role.Rules))
		if role.Name == access.AdminRole { // It is built in.
			continue
		}
		sum += roleBytes + int64(len(role.Name))
		for _, rule := range role.Rules {
			sum += ruleBytes + int64(len(rule.Group)+len(rule.From)+len(rule.To))
		}
	}
	for _, user := range state.Users() {
		sum += userBytes + int64(len(user.Name)) + int64(len(state.User(user.Name).Tokens))*tokenBytes
		for _, role := range user.Roles { // A user has a copy of its roles' rules.
			sum += int64(unsafe.Sizeof(role)) + int64(len(role)) + rules[role]*ruleBytes
		}
	}
	return sum
}

func (q *reservationQueue) memory() int64 {
	sum := int64(len(q.list)) * int64(unsafe.Sizeof(reservation{}))
	for i := range q.list {
		sum += arrayMemory(q.list[i].value) + arrayMemory(q.list[i].spans)
	}
	return sum
}
