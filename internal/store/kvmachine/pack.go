package kvmachine

import (
	"encoding/binary"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// A pack is an entry that holds the entries of several puts, each with its own envelope
// (docs/internals/format/commands.md, "Packs"). It has the effect of those entries, one after the other.
// It holds no other command, because the log's readers attribute a delete or a message to a whole entry.

// packHeaderSize is the size of a pack's command before its puts: kind, 0 (3).
const packHeaderSize = 4

// PackFormat returns the entry format from which puts can share an entry.
func (*Machine) PackFormat() uint32 { return FormatPacks }

// MayPack reports whether an entry is exactly one put. Safe from any goroutine.
func (*Machine) MayPack(entry []byte) bool {
	put, rest := cutPut(entry)
	return put != nil && len(rest) == 0
}

// AppendPack appends a pack of entries that MayPack accepts to dst. Safe from any goroutine.
func (*Machine) AppendPack(dst []byte, puts [][]byte) []byte {
	size := packHeaderSize
	for _, put := range puts {
		size += len(put)
	}
	dst = append(appendEnvelope(dst, size), commandPack, 0, 0, 0)
	for _, put := range puts {
		dst = append(dst, put...)
	}
	return dst
}

// cutPut splits b after its first entry, if that is a put. Otherwise put is nil. It checks only the entry's length.
func cutPut(b []byte) (put, rest []byte) {
	if len(b) < envelopeHeaderSize {
		return nil, b
	}
	at, size := envelopeHeaderSize+uint64(b[1]), uint64(binary.LittleEndian.Uint32(b[4:]))
	end := at + size
	if size < putHeaderSize || end > uint64(len(b)) || b[at] != commandPut {
		return nil, b
	}
	return b[:end:end], b[end:]
}

// packCommand appends the entries in a pack to puts.
func (r *cursor) packCommand(c *command, puts [][]byte) [][]byte {
	if c.session != (session.Write{}) {
		r.fail("pack", "expected no session and no user of its own, found one")
	}
	if header := r.take("pack", packHeaderSize); header != nil {
		r.zero("pack", header[1:])
	}
	for r.Err == nil && (len(r.Rest) > 0 || len(puts) == 0) {
		put, rest := cutPut(r.Rest)
		if put == nil {
			r.fail("pack", "expected a put after %d puts, found %d other bytes", len(puts), len(rest))
			break
		}
		puts = append(puts, put)
		r.Rest = rest
	}
	return puts
}

// applyPack applies the pack that was just decoded. The result's Data has the result of each put.
func (s *applier) applyPack(e *statemachine.Entry, result *statemachine.Result) error {
	puts := s.command.puts // Only another pack reuses the slice.
	var results []statemachine.Result
	if !e.Unheard {
		results = make([]statemachine.Result, len(puts))
	}
	s.packed = *e
	for i, put := range puts {
		if i%prefetchEntries == 0 {
			s.prefetchPuts(puts[i:])
		}
		s.packed.Body = put
		if err := s.apply(&s.packed, result); err != nil {
			return err
		}
		if results != nil {
			results[i] = *result
		}
	}
	*result = statemachine.Result{Value: uint64(s.revision)}
	if results != nil {
		result.Data = results
	}
	return nil
}

// PutsUpTo returns copies of the first entries in a pack, which take the store exactly to a revision. result is that of
// the whole pack. It returns nil if no put has reached the revision.
func PutsUpTo(pack []byte, result statemachine.Result, revision model.Revision) [][]byte {
	var c command
	results, _ := result.Data.([]statemachine.Result)
	// No earlier put has this revision as its result, because none has one above the store's.
	last := slices.IndexFunc(results, func(r statemachine.Result) bool { return r.Value == uint64(revision) })
	if last < 0 || c.decode(slices.Clone(pack), FormatPacks) != nil {
		return nil
	}
	return c.puts[:last+1]
}
