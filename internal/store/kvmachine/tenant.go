package kvmachine

import (
	"crypto/sha256"
	"encoding/binary"
	"iter"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// A node checks a tenant's use of leases before it proposes the write. The entry repeats what that
// check relied on (session.Tenant), and is refused if it no longer holds where it is applied.

// tenantHeaderSize is the part of a tenant in the envelope that precedes the user's name.
const tenantHeaderSize = sha256.Size + 1

// leaseChanged returns the refusal after which the node that proposed an entry decides again.
func leaseChanged() error {
	return &model.InvalidError{Field: "access", Err: model.ErrAccessChanged,
		Problem: "the owner or the keys of a lease have changed since the write was allowed"}
}

func appendTenant(dst []byte, t session.Tenant) []byte {
	return append(append(append(dst, t.Keys[:]...), uint8(len(t.User))), t.User...)
}

// openTenant reads the tenant at the start of b, and returns its size. It returns 0 if there is none.
func openTenant(b []byte) (t session.Tenant, size int) {
	if len(b) <= tenantHeaderSize || b[sha256.Size] == 0 || tenantHeaderSize+int(b[sha256.Size]) > len(b) {
		return t, 0
	}
	size = tenantHeaderSize + int(b[sha256.Size])
	return session.Tenant{Keys: [sha256.Size]byte(b), User: string(b[tenantHeaderSize:size])}, size
}

// LeaseDigest returns session.Tenant.Keys for a lease; a missing lease has no keys. It returns false
// if allowed does so for a key. allowed must not keep the key. Safe from any goroutine.
func LeaseDigest(m *Machine, id model.LeaseID, allowed func(key []byte) bool) (_ [sha256.Size]byte, ok bool) {
	var keys []string
	m.leases.mu.RLock()
	if l := m.leases.byID[id]; l != nil {
		keys = l.sortedKeys()
	}
	m.leases.mu.RUnlock()
	var key []byte
	for _, k := range keys {
		if key = append(key[:0], k...); !allowed(key) {
			return [sha256.Size]byte{}, false
		}
	}
	return keysDigest(keys), true
}

// keysDigest returns the digest of keys, which are in ascending order.
func keysDigest(keys []string) [sha256.Size]byte {
	h, b := sha256.New(), []byte(nil)
	for _, key := range keys {
		b = append(binary.LittleEndian.AppendUint32(b[:0], uint32(len(key))), key...)
		_, _ = h.Write(b) // It never fails.
	}
	return [sha256.Size]byte(h.Sum(nil))
}

// LeaseKeys returns the keys of a lease in no order. The machine can't change leases during the
// loop, so keep it short. Safe from any goroutine.
func LeaseKeys(m *Machine, id model.LeaseID) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		m.leases.mu.RLock()
		defer m.leases.mu.RUnlock()
		if l := m.leases.byID[id]; l != nil {
			for key := range l.keys {
				if !yield([]byte(key)) {
					return
				}
			}
		}
	}
}

// outdatedFor reports whether a tenant's command uses a lease of another user, or revokes a lease
// with other keys than were checked.
func (t *leaseTable) outdatedFor(c *command) bool {
	tenant := &c.session.Tenant
	foreign := func(id model.LeaseID) bool {
		l := t.byID[id]
		return l != nil && l.owner != "" && l.owner != tenant.User
	}
	if foreign(model.LeaseID(c.session.ID)) {
		return true
	}
	var attachesForeign func(op model.Op) bool
	attachesForeign = func(op model.Op) bool {
		if op.Kind == model.OpTxn {
			return slices.ContainsFunc(op.Txn.Success, attachesForeign) ||
				slices.ContainsFunc(op.Txn.Failure, attachesForeign)
		}
		// A put that keeps the key's lease attaches nothing.
		return op.Kind == model.OpPut && foreign(op.Lease) && t.leased[string(op.Key)] != t.byID[op.Lease]
	}
	switch c.kind {
	case commandPut:
		return attachesForeign(c.op)
	case commandTxn:
		return attachesForeign(model.Op{Kind: model.OpTxn, Txn: &c.txn})
	case commandRenew:
		return slices.ContainsFunc(c.leases, foreign)
	case commandRevoke:
		l := t.byID[c.lease]
		return l != nil && (foreign(l.id) || keysDigest(l.sortedKeys()) != tenant.Keys)
	}
	return false
}
