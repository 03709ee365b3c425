package kvmachine

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// The entry envelope (docs/internals/format/commands.md, "Entry envelope") is the body of a data entry: header,
// session, payload lengths, command, payloads.
const (
	envelopeVersion    = 1
	envelopeHeaderSize = 8
	sessionSize        = 24
	allowedSize        = 8
)

const (
	// FormatLeases is the entry format that adds leases and sessions. From this format on, a watch
	// can begin at the compacted revision.
	FormatLeases = 2
	// FormatNested adds nested transactions, and comparisons of leases and of intervals.
	FormatNested = 3
	// FormatAccess adds users, roles, tokens and quotas.
	FormatAccess = 4
	// FormatOwners adds lease owners, per-user quotas, and salted passwords.
	FormatOwners = 5
	// FormatCounts adds count comparisons, add operations and reservations.
	FormatCounts = 5
	// FormatStreams adds streams.
	FormatStreams = 6
	// FormatRaise adds raising the revision, and comparing a revision that a client has seen.
	FormatRaise = 7
	// FormatKeep lets a put keep the value or the lease of its key.
	FormatKeep = 7
	// FormatSettings lets members record their settings.
	FormatSettings = 7
	// FormatRevisions lets a transaction take several revisions.
	FormatRevisions = 7
	// FormatMoves adds moving and trimming streams and removing consumed messages. Quotas charge streamCost.
	FormatMoves = 8
	// FormatExactLeases adds clockError to deadlines, counts only new keys against a lease, and adds revivals.
	FormatExactLeases = 8
	// FormatPacks lets several puts share an entry.
	FormatPacks = 10
)

// appendEnvelope starts an entry whose command, appended by the caller, has commandSize bytes.
func appendEnvelope(dst []byte, commandSize int) []byte {
	dst = append(dst, envelopeVersion, 0, 0, 0)
	return binary.LittleEndian.AppendUint32(dst, uint32(commandSize))
}

// MaxStampBytes is the most that Stamp adds to an entry. The envelope has one byte for that length.
const MaxStampBytes = 255

// Stamp returns a copy of an entry with the session and the authorization of a write added. The
// entry must have neither yet.
func Stamp(body []byte, w session.Write) []byte { return StampInto(nil, body, w) }

// StampInto is Stamp, and overwrites buf with the copy if that is large enough.
func StampInto(buf, body []byte, w session.Write) []byte {
	b := slices.Grow(buf[:0], len(body)+sessionSize+allowedSize)
	b = append(b, body[:envelopeHeaderSize]...)
	if w.Tenant.User != "" {
		b = appendTenant(slices.Grow(b, len(body)+sessionSize+allowedSize+tenantHeaderSize+len(w.Tenant.User)), w.Tenant)
	}
	if w.ID != 0 {
		b = binary.LittleEndian.AppendUint64(b, w.ID)
		b = binary.LittleEndian.AppendUint64(b, w.Sequence)
		b = binary.LittleEndian.AppendUint64(b, w.Acknowledged)
	}
	if w.Allowed != 0 {
		b = binary.LittleEndian.AppendUint64(b, w.Allowed)
	}
	b[1] = uint8(len(b) - envelopeHeaderSize)
	return append(b, body[envelopeHeaderSize:]...)
}

// openEnvelope returns the session and command of an entry. All replicas refuse features that the
// active entry format lacks: sessions below FormatLeases, and payloads.
func openEnvelope(body []byte, format uint32) (in session.Write, command []byte, err error) {
	if len(body) < envelopeHeaderSize {
		return in, nil, malformed("envelope", "expected at least %d bytes, found %d", envelopeHeaderSize, len(body))
	}
	if body[0] != envelopeVersion {
		return in, nil, unsupported("envelope", "expected version %d, found %d", envelopeVersion, body[0])
	}
	var tenantBytes int // A tenant is longer than all that can follow it.
	in.Tenant, tenantBytes = openTenant(body[envelopeHeaderSize:min(len(body), envelopeHeaderSize+int(body[1]))])
	if tenantBytes > 0 && format < FormatOwners { // The raise that its proposer saw was not committed.
		return in, nil, leaseChanged()
	}
	sessionAt, sessionBytes := envelopeHeaderSize+tenantBytes, int(body[1])-tenantBytes
	allowed := sessionBytes%sessionSize == allowedSize
	payloads := int(binary.LittleEndian.Uint16(body[2:]))
	commandBytes := uint64(binary.LittleEndian.Uint32(body[4:]))
	if sessionBytes > sessionSize+allowedSize || sessionBytes%sessionSize != 0 && !allowed {
		return in, nil, malformed("session", "expected 0, %d, %d or %d bytes, found %d",
			allowedSize, sessionSize, sessionSize+allowedSize, sessionBytes)
	}
	commandAt := sessionAt + sessionBytes + 4*payloads
	if commandAt > len(body) {
		return in, nil, malformed("envelope", "expected %d bytes before the command, found %d in all",
			commandAt, len(body))
	}
	end := uint64(commandAt) + commandBytes
	for table := body[commandAt-4*payloads : commandAt]; len(table) > 0; table = table[4:] {
		end += uint64(binary.LittleEndian.Uint32(table))
	}
	if end != uint64(len(body)) {
		return in, nil, malformed("envelope", "expected %d bytes by its lengths, found %d", end, len(body))
	}
	if allowed {
		if format < FormatAccess {
			return in, nil, unsupported("access", "expected none below entry format %d, found one", FormatAccess)
		}
		if in.Allowed = binary.LittleEndian.Uint64(body[sessionAt+sessionBytes-allowedSize:]); in.Allowed == 0 {
			return in, nil, malformed("access", "expected a version, found none")
		}
	}
	if sessionBytes >= sessionSize {
		if format < FormatLeases {
			return in, nil, unsupported("session", "expected none below entry format %d, found one", FormatLeases)
		}
		b := body[sessionAt:]
		in.ID, in.Sequence, in.Acknowledged = binary.LittleEndian.Uint64(b), binary.LittleEndian.Uint64(b[8:]), binary.LittleEndian.Uint64(b[16:])
		if in.ID == 0 || in.Acknowledged == 0 || in.Acknowledged > in.Sequence {
			return in, nil, malformed("session", "expected a session, and a lowest sequence of 1 to that of the write, "+
				"found session %d, lowest %d, sequence %d", in.ID, in.Acknowledged, in.Sequence)
		}
	}
	if payloads != 0 {
		return in, nil, unsupported("payloads", "expected none, found %d", payloads)
	}
	return in, body[commandAt:], nil
}

// malformed refuses an entry that can't be parsed.
func malformed(field, format string, args ...any) error {
	return &model.InvalidError{Field: field, Problem: fmt.Sprintf(format, args...), Err: kvop.ErrMalformed}
}

// unsupported refuses an entry that uses a reserved feature.
func unsupported(field, format string, args ...any) error {
	return &model.InvalidError{Field: field, Problem: fmt.Sprintf(format, args...), Err: model.ErrUnsupported}
}
