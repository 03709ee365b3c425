package sim

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// A leader may put several puts into one entry, a pack. Each of them is checked as a put with its own entry is.
// These laws hold in addition:
//
//   - a committed pack is well formed, and its entry format is packFormat or higher;
//   - each replica applies it with the results that its puts have as separate entries;
//   - each caller gets the result of its own put.

// The layout of a pack; see docs/internals/format/commands.md. The simulator has its own decoder, so that a mistake in
// the store's can't hide itself.
const (
	packFormat              = 10
	envelopeHeader          = 8
	packHeader              = 4
	putCommand, packCommand = 1, 29
)

// packChecks is what the laws know about packs.
type packChecks struct {
	// machine applies every entry of the store once; see applyOutside.
	machine *kvmachine.Machine
	// applied has the puts of each pack that some replica has applied.
	applied map[raft.Index][]packedPut
	// abandoned has the checksums of the writes whose callers have given up.
	abandoned map[uint64]bool
}

// packedPut is the checksum of a put in a pack, and its result.
type packedPut struct {
	sum    uint64
	result statemachine.Result
}

// commandKind returns the kind of the command in the envelope with which b begins, or 0.
func commandKind(b []byte) byte {
	if len(b) < envelopeHeader || len(b) <= envelopeHeader+int(b[1]) {
		return 0
	}
	return b[envelopeHeader+int(b[1])]
}

// envelopeLength returns the length of the envelope with which b begins. It must have no payloads.
func envelopeLength(b []byte) int {
	return envelopeHeader + int(b[1]) + int(binary.LittleEndian.Uint32(b[4:]))
}

// unpack returns the entries of the puts in a pack, or nil for any other entry of the store.
func unpack(body []byte) (puts [][]byte, err error) {
	if commandKind(body) != packCommand {
		return nil, nil
	}
	want := binary.LittleEndian.AppendUint32([]byte{1, 0, 0, 0}, uint32(len(body)-envelopeHeader))
	want = append(want, packCommand, 0, 0, 0)
	if len(body) <= len(want) || !slices.Equal(body[:len(want)], want) {
		return nil, fmt.Errorf("expected the header %x and a put, found %.16x", want, body)
	}
	for rest := body[envelopeHeader+packHeader:]; len(rest) > 0; {
		if commandKind(rest) != putCommand || envelopeLength(rest) > len(rest) {
			return nil, fmt.Errorf("expected a whole put after %d puts, found %.16x", len(puts), rest)
		}
		puts = append(puts, rest[:envelopeLength(rest)])
		rest = rest[envelopeLength(rest):]
	}
	return puts, nil
}

// commitsPack checks a newly committed command of the store, and records its puts if it is a pack.
func (k *laws) commitsPack(rec *ledger.Record) {
	puts, err := unpack(rec.Body)
	if err != nil {
		k.world.violate(fmt.Errorf("packs: %s is malformed: %w", rec.ID, err))
	}
	if puts == nil {
		return
	}
	k.world.coverage.add(packCommitted)
	if format := k.formatAt(kvAt, rec.ID.Index); format < packFormat {
		k.world.violate(fmt.Errorf("format: %s is a pack, and is in format %d", rec.ID, format))
	}
	if k.world.Plan.hasOlderFounder() {
		k.world.coverage.add(packAfterUpgrade)
	}
	e := &k.committed[kvAt][rec.ID.Index-1]
	for _, put := range puts {
		sum := ledger.BodyChecksum(put)
		e.puts = append(e.puts, sum)
		k.indexOf[kvAt][sum] = rec.ID.Index
	}
}

// holds reports whether the entry is a write with that checksum, or a pack with it.
func (e *committedEntry) holds(sum uint64) bool { return e.body == sum || slices.Contains(e.puts, sum) }

// checkFirstResult checks each write in an entry that no replica had applied before. For a pack it sets known.data to
// the digest that every replica has to return.
func (k *laws) checkFirstResult(l *host, e *statemachine.Entry, result *statemachine.Result, known *appliedEntry) {
	puts, _ := unpack(e.Body) // commitsPack reports a malformed one.
	before := uint64(k.packs.machine.Revision())
	results, err := k.applyOutside(*e, puts)
	if err != nil {
		k.world.violate(fmt.Errorf("law 4: applying entry %d outside the cluster: %w", e.Index, err))
		return
	}
	if puts == nil {
		k.world.checkEntryAllowed(l, e, known.body, result)
		return
	}
	// A replica returns no results for a pack that no caller waits for, so the checks use those of packs.machine.
	want := statemachine.Result{Value: uint64(k.packs.machine.Revision()), Data: results}
	if result.Value != want.Value || (!e.Unheard && known.data != digest(&want)) {
		k.world.violate(fmt.Errorf("packs: %s applied entry %d with the result %v, and its puts alone have %v",
			l.id, e.Index, *result, want))
	}
	known.data = digest(&want)
	index := raft.Index(e.Index)
	for i, put := range puts {
		p := packedPut{ledger.BodyChecksum(put), results[i]}
		k.world.checkEntryAllowed(l, e, p.sum, &p.result)
		k.countPacked(put, p, before)
		k.packs.applied[index] = append(k.packs.applied[index], p)
	}
}

// applyOutside applies the next entry to packs.machine, and returns the result of each of its puts if it is a pack.
func (k *laws) applyOutside(e statemachine.Entry, puts [][]byte) ([]statemachine.Result, error) {
	m, bodies := k.packs.machine, [][]byte{e.Body}
	// Separate puts need indexes of their own. The commands of streams name indexes, so with them a pack stays whole.
	if k.world.streams == nil {
		e.Index = m.Applied() + 1
		if puts != nil {
			bodies = puts
		}
	}
	e.Unheard = false
	entries := slices.Repeat([]statemachine.Entry{e}, len(bodies))
	for i, body := range bodies {
		entries[i].Index += statemachine.Index(i)
		entries[i].Body = body
	}
	results := make([]statemachine.Result, len(entries))
	err := m.Apply(entries, entries[len(entries)-1].Index, results)
	if each, whole := results[0].Data.([]statemachine.Result); whole {
		results = each
	}
	if err == nil && len(results) < len(puts) {
		err = fmt.Errorf("expected the results of %d puts, found %v", len(puts), results)
	}
	return results, err
}

// countPacked counts what kind of put was in a pack. before is the store's revision before that pack.
func (k *laws) countPacked(put []byte, p packedPut, before uint64) {
	const sessionPart, leaseAt = 24, 8
	optional := int(put[1])
	refusal, _ := p.result.Data.(error)
	for s, reached := range map[situation]bool{
		packedInSession: optional >= sessionPart,
		packedForUser:   optional%sessionPart != 0,
		packedWithLease: binary.LittleEndian.Uint64(put[envelopeHeader+optional+leaseAt:]) != 0,
		packedOverQuota: errors.Is(refusal, model.ErrQuota),
		packedOutdated:  errors.Is(refusal, model.ErrAccessChanged),
		packedAbandoned: k.packs.abandoned[p.sum],
		packedRepeated:  refusal == nil && p.result.Value <= before,
	} {
		if reached {
			k.world.coverage.add(s)
		}
	}
}

// checkOwnResult checks that the caller of a put in a pack is told the result of that put.
func (k *laws) checkOwnResult(l *host, o *operation, out node.Proposed) {
	puts := k.packs.applied[out.Index]
	if o.group != kvAt || puts == nil {
		return
	}
	if o.forwarded {
		k.world.coverage.add(packedForwarded)
	}
	isOwn := func(p packedPut) bool { return p.sum == o.sum && digest(&p.result) == digest(&out.Result) }
	if !slices.ContainsFunc(puts, isOwn) {
		k.world.violate(fmt.Errorf("packs: %s answers the put %08x in entry %d with %v; its puts have %v",
			l.id, o.sum, out.Index, out.Result, puts))
	}
}
