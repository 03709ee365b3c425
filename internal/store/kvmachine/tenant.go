package kvmachine

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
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
// if allowed does so for a key. Otherwise it is like LeaseKeys.
func LeaseDigest(
	m *Machine, id model.LeaseID, allowed func(key []byte) bool,
) (_ [sha256.Size]byte, ok bool, err error) {
	var keys [][]byte
	ok = true
	err = LeaseKeys(m, id, nil, func(key []byte) bool {
		keys = append(keys, bytes.Clone(key))
		ok = allowed(key)
		return ok
	})
	if err != nil || !ok {
		return [sha256.Size]byte{}, false, err
	}
	return keysDigest(keys), true, nil
}

// keysDigest returns the digest of keys, which are in ascending order.
func keysDigest(keys [][]byte) [sha256.Size]byte {
	h, b := sha256.New(), []byte(nil)
	for _, key := range keys {
		b = append(binary.LittleEndian.AppendUint32(b[:0], uint32(len(key))), key...)
		_, _ = h.Write(b) // It never fails.
	}
	return [sha256.Size]byte(h.Sum(nil))
}

// outdatedFor reports whether a tenant's command uses a lease of another user, or revokes a lease
// with other keys than were checked.
func (s *applier) outdatedFor(c *command) (outdated bool, err error) {
	t, tenant := s.leases, &c.session.Tenant
	if tenant.User == "" {
		return false, nil
	}
	foreign := func(id model.LeaseID) bool {
		l := t.byID[id]
		return l != nil && l.owner != "" && l.owner != tenant.User
	}
	if foreign(model.LeaseID(c.session.ID)) {
		return true, nil
	}
	var attachesForeign func(op model.Op) bool
	attachesForeign = func(op model.Op) bool {
		if op.Kind == model.OpTxn {
			return slices.ContainsFunc(op.Txn.Success, attachesForeign) ||
				slices.ContainsFunc(op.Txn.Failure, attachesForeign)
		}
		if op.Kind != model.OpPut || !foreign(op.Lease) {
			return false
		}
		was, failure := s.leaseOf(op.Key)
		err = cmp.Or(err, failure)
		return was != op.Lease // A put that keeps the key's lease attaches nothing.
	}
	switch c.kind {
	case commandPut:
		outdated = attachesForeign(c.op)
	case commandTxn:
		outdated = attachesForeign(model.Op{Kind: model.OpTxn, Txn: &c.txn})
	case commandRenew:
		outdated = slices.ContainsFunc(c.leases, foreign)
	case commandRevoke:
		if l := t.byID[c.lease]; l != nil {
			keys, err := s.keysOf(l)
			return foreign(l.id) || keysDigest(keys) != tenant.Keys, err
		}
	}
	return outdated, err
}
