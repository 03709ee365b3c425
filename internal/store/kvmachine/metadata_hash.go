package kvmachine

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"io"
	"maps"
	"slices"
	"unsafe"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// MetadataHash returns a SHA-256 of what this replica holds besides keys: leases, sessions,
// reservations, users, roles, tokens, quotas and streams. These have no history, so the hash is of
// the present state, at the returned applied index. Replicas at the same index must return the same
// hash. For keys see View.Hash.
//
// It waits for the batch that is being applied. Errors: ErrClosed, ctx's error.
func MetadataHash(
	ctx context.Context, hold *budget.Hold, group *replica.Group,
) (hash []byte, applied model.Index, err error) {
	state, err := budget.Read(ctx, hold, func() (*metadata, error) {
		return Read(Group{group}, func(m *Machine) (*metadata, error) { return m.metadata(ctx, hold) })
	})
	if err != nil {
		return nil, 0, err
	}
	return state.hash(), state.applied, nil
}

// metadata is a copy of a machine's state besides its keys, so that hashing doesn't delay entries.
type metadata struct {
	applied      model.Index
	clock        uint64
	leases       []leaseCopy
	access       *access.State
	uses         []access.Use
	reservations []reservation
	streams      streamsCopy
	raises       *raiseState
	settings     map[string]MemberSettings
}

// leaseCopy has only the number of a lease's keys: View.Hash covers the lease of each key.
type leaseCopy struct {
	id                  model.LeaseID
	ttl, deadline, keys uint64
	session             sessionState
	owner               string
}

// Freeze waits for the batch that m is applying, and blocks further ones until thaw is called.
func Freeze(ctx context.Context, m *Machine) (thaw func(), err error) {
	select {
	case m.changing <- struct{}{}:
		return func() { <-m.changing }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// metadata copies the state between two calls of Apply.
func (m *Machine) metadata(ctx context.Context, hold *budget.Hold) (*metadata, error) {
	thaw, err := Freeze(ctx, m)
	if err != nil {
		return nil, err
	}
	defer thaw()
	if m.failed != nil {
		return nil, m.failed
	}
	size := len(m.leases.byID)*int(unsafe.Sizeof(leaseCopy{})) + len(m.streams.byName)*int(unsafe.Sizeof(streamCopy{}))
	if !hold.Charge(size/budget.ItemBytes+1, 0) { // The copy is not encoded, so it counts once.
		return nil, nil
	}
	state := &metadata{clock: m.leases.clock, access: m.Access(), uses: m.quotaUse(0), streams: m.streams.copy()}
	state.reservations, state.raises = slices.Clone(m.reservations.list), m.raises.Load()
	state.settings = RecordedSettings(m)
	state.leases = make([]leaseCopy, 0, len(m.leases.byID))
	for _, l := range m.leases.byID {
		session := sessionState{acknowledged: l.session.acknowledged, results: slices.Clone(l.session.results)}
		state.leases = append(state.leases, leaseCopy{l.id, l.ttl, l.deadline, uint64(l.keys), session, l.owner})
	}
	return state, m.ifOpen(func() error {
		state.applied = model.Index(m.engine.Applied())
		return nil
	})
}

// hash is specified in docs/internals/format.md. Nodes of different versions must agree on it.
func (s *metadata) hash() []byte {
	sum := sha256.New()
	slices.SortFunc(s.leases, func(a, b leaseCopy) int { return cmp.Compare(a.id, b.id) })
	writeNumbers(sum, s.clock, uint64(len(s.leases)))
	for _, l := range s.leases {
		// A free slot has no attribute, so a replica that was loaded from a snapshot may lack it.
		results := slices.DeleteFunc(l.session.results, func(r keptResult) bool { return r.sequence == 0 })
		writeNumbers(sum, uint64(l.id), l.ttl, l.deadline, l.keys, l.session.acknowledged, uint64(len(results)))
		for _, r := range results {
			writeNumbers(sum, uint64(len(r.value)))
			sum.Write(r.value)
		}
	}
	records := s.access.Records()
	writeNumbers(sum, s.access.Version, uint64(len(records)))
	for _, r := range records {
		writeNumbers(sum, uint64(r.Kind), uint64(len(r.Name)), uint64(len(r.Record)))
		sum.Write(append([]byte(r.Name), r.Record...))
	}
	for _, u := range s.uses {
		writeNumbers(sum, u.Bytes, u.Keys)
	}
	for _, l := range s.leases { // last, so that a state without owners hashes as on older nodes
		if l.owner != "" {
			writeNumbers(sum, uint64(l.id), uint64(len(l.owner)))
			sum.Write([]byte(l.owner))
		}
	}
	for _, r := range s.reservations {
		writeNumbers(sum, r.place, uint64(len(r.value)))
		sum.Write(r.value)
	}
	s.streams.hash(sum)
	sum.Write(s.raises.encode())
	for _, member := range slices.Sorted(maps.Keys(s.settings)) {
		writeNumbers(sum, uint64(len(member)), uint64(len(s.settings[member].Etcd)))
		sum.Write(s.settings[member].append([]byte(member)))
	}
	return sum.Sum(nil)
}

func writeNumbers(sum io.Writer, numbers ...uint64) {
	b := make([]byte, 0, 8*len(numbers))
	for _, n := range numbers {
		b = binary.LittleEndian.AppendUint64(b, n)
	}
	_, _ = sum.Write(b) // a hash does not fail
}
