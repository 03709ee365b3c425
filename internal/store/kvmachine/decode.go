package kvmachine

import (
	"encoding/binary"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/backup/revisions"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/internal/base/byteread"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// command is a decoded log entry. Its slices are parts of the entry's body.
type command struct {
	kind uint8
	// op is set for a put, delete or delete range, revision for a compact or raise.
	op       model.Op
	revision model.Revision
	// txn is set for a transaction. The next decode reuses its slices.
	txn model.Txn
	// lease is set for a grant or revoke, and leases for a renewal. number is the TTL of a grant or
	// the reading of a clock entry, in milliseconds.
	lease  model.LeaseID
	number uint64
	leases []model.LeaseID
	// owner is that of a grant; zero if it has none.
	owner session.Owner
	// revival is set for a grant from AppendRevival.
	revival bool
	// access are the changes of the access state. number is then the version that the state must
	// have, or 0 for any.
	access []access.Change
	// index is set for an index entry.
	index indexCommand
	// moved has the parts of a move entry.
	moved []movePart
	// consumed has the trims of an entry that removes consumed messages.
	consumed []model.Op
	// member and settings are those of an entry that records a member's settings.
	member   string
	settings MemberSettings
	// puts are the entries in a pack. The next pack reuses the slice.
	puts [][]byte
	// appends and stream are those of the cursor that read the command.
	appends bool
	stream  string
	// session identifies the write within its session.
	session session.Write
}

// decode parses and validates a log entry. c keeps references to body. Errors: *model.InvalidError.
func (c *command) decode(body []byte, format uint32) (err error) {
	var rest []byte
	if c.session, rest, err = openEnvelope(body, format); err != nil {
		return err
	}
	if len(rest) == 0 {
		return malformed("command", "expected one, found none")
	}
	c.kind, c.op, c.revision = rest[0], model.Op{}, 0
	r := newCursor(rest)
	r.stream = c.stream
	switch c.kind {
	case commandPut, commandDelete, commandDeleteRange:
		if r.op(&c.op, 0); keeps(&c.op) {
			r.fail("put", "expected no flags outside a transaction, found %#x", rest[1])
		}
	case commandCompact:
		c.revision = r.revision("compact")
	case commandTxn:
		r.txn(&c.txn, 0)
	case commandGrant, commandRenew, commandRevoke, commandClock:
		if format < FormatLeases {
			return unsupported("command", "expected a kind that entry format %d knows, found %d", max(format, 1), c.kind)
		}
		r.leaseCommand(c)
	case commandOwnedGrant, commandRevival:
		if format < FormatOwners || c.kind == commandRevival && format < FormatExactLeases {
			return unsupported("command", "expected a kind that entry format %d knows, found %d", max(format, 1), c.kind)
		}
		r.leaseCommand(c)
	case commandAccess:
		if format < FormatAccess {
			return unsupported("command", "expected a kind that entry format %d knows, found %d", max(format, 1), c.kind)
		}
		r.accessCommand(c)
	case commandIndex:
		if format < FormatStreams {
			return unsupported("command", "expected a kind that entry format %d knows, found %d", max(format, 1), c.kind)
		}
		c.index = r.indexCommand()
	case commandRaise:
		if format < FormatRaise {
			return unsupported("command", "expected a kind that entry format %d knows, found %d", max(format, 1), c.kind)
		}
		c.revision = r.revision("raise")
	case commandSettings:
		if format < FormatSettings {
			return unsupported("command", "expected a kind that entry format %d knows, found %d", max(format, 1), c.kind)
		}
		c.member, c.settings = r.settingsCommand()
	case commandCopy, commandMove, commandConsumed:
		if format < FormatMoves {
			return unsupported("command", "expected a kind that entry format %d knows, found %d", max(format, 1), c.kind)
		}
		if c.kind == commandConsumed {
			c.consumed = r.consumedCommand()
		} else {
			c.moved = r.moveCommand()
		}
	case commandPack:
		if format < FormatPacks {
			return unsupported("command", "expected no pack below entry format %d", FormatPacks)
		}
		c.puts = r.packCommand(c, c.puts[:0])
	default:
		return unsupported("command", "expected a kind that this format knows, found %d", c.kind)
	}
	if c.appends, c.stream = r.appends, r.stream; r.Err != nil {
		return r.Err
	}
	if len(r.Rest) != 0 {
		return malformed("command", "expected its end, found %d bytes more", len(r.Rest))
	}
	if err := c.refuseNewer(format); err != nil {
		return err
	}
	return c.validate()
}

func (c *command) validate() error {
	switch c.kind {
	case commandGrant, commandRenew, commandRevoke, commandClock, commandAccess, commandIndex, commandSettings,
		commandCopy, commandMove, commandConsumed, commandPack:
		return nil
	case commandCompact:
		return ValidateCompact(c.revision)
	case commandRaise:
		return revisions.ValidateFloor(c.revision)
	case commandTxn:
		return c.txn.Validate()
	}
	return c.op.Validate()
}

// ValidateCompact checks the revision of a compaction.
func ValidateCompact(revision model.Revision) error {
	if revision == 0 {
		return &model.InvalidError{Field: "revision", Problem: "expected the revision to compact below, found 0"}
	}
	return nil
}

// cursor parses a command. After the first error all results are zero.
type cursor struct {
	byteread.Reader
	// appends reports that an append was read, in any branch.
	appends bool
	// stream is the last name of a stream. Reusing it saves an allocation.
	stream string
}

func newCursor(b []byte) cursor { return cursor{Reader: byteread.Reader{Rest: b}} }

// take is Take with an error that names the field.
func (r *cursor) take(what string, n int) []byte {
	if r.Err == nil && (n < 0 || n > len(r.Rest)) {
		r.fail(what, "expected %d bytes, found %d", n, len(r.Rest))
	}
	return r.Take(uint64(n))
}

func (r *cursor) fail(what, format string, args ...any) {
	if r.Err == nil {
		r.Err = malformed(what, format, args...)
	}
}

// zero fails unless reserved bytes are zero, so that a later format can use them.
func (r *cursor) zero(what string, reserved []byte) {
	for _, b := range reserved {
		if b != 0 {
			r.fail(what, "expected zeros in its reserved bytes, found %x", reserved)
			return
		}
	}
}

// revision reads a command that consists of a revision.
func (r *cursor) revision(what string) model.Revision {
	h := r.take(what, compactSize)
	if h == nil {
		return 0
	}
	r.zero(what, h[1:8])
	return model.Revision(binary.LittleEndian.Uint64(h[8:]))
}

// txn reads a transaction at the given nesting depth.
func (r *cursor) txn(t *model.Txn, depth int) {
	if depth > kvlimit.MaxTxnDepth {
		r.fail("transaction", "expected it to be nested at most %d deep, found more", kvlimit.MaxTxnDepth)
		return
	}
	h := r.take("transaction", txnHeaderSize)
	if h == nil {
		return
	}
	r.zero("transaction", h[2:4])
	if h[1]&^txnReserves != 0 {
		r.fail("transaction", "expected no flags but %#x, found %#x", txnReserves, h[1])
	}
	if t.Reservation = (model.Reservation{}); h[1]&txnReserves != 0 {
		r.reservation(&t.Reservation)
	}
	compares := r.count("comparisons", h[4:], compareHeaderSize)
	success := r.count("success operations", h[8:], keyHeaderSize)
	failure := r.count("failure operations", h[12:], keyHeaderSize)
	t.Compares = cleared(t.Compares, compares)
	t.Success = cleared(t.Success, success)
	t.Failure = cleared(t.Failure, failure)
	for i := range t.Compares {
		r.compare(&t.Compares[i])
	}
	for _, ops := range [...][]model.Op{t.Success, t.Failure} {
		for i := range ops {
			r.op(&ops[i], depth)
		}
	}
}

func (r *cursor) reservation(v *model.Reservation) {
	h := r.take("reservation", reservationHeaderSize)
	if h == nil {
		return
	}
	if v.ID = binary.LittleEndian.Uint64(h); v.ID == 0 {
		r.fail("reservation", "expected an ID, found 0")
	}
	v.TTL, v.Spans = milliseconds(uint64(binary.LittleEndian.Uint32(h[8:]))), r.spans()
}

// cleared returns n zero elements, in list's memory if it is large enough.
func cleared[T any](list []T, n int) []T {
	list = slices.Grow(list[:0], n)[:n]
	clear(list)
	return list
}

// count reads a number of elements of at least size bytes each. It bounds the number by what is
// left, so that a damaged entry can't cause a large allocation.
func (r *cursor) count(what string, field []byte, size int) int {
	n := binary.LittleEndian.Uint32(field)
	if n > kvlimit.MaxOps || int(n)*size > len(r.Rest) {
		r.fail(what, "expected at most %d, each of at least %d bytes, found %d in %d bytes",
			kvlimit.MaxOps, size, n, len(r.Rest))
		return 0
	}
	return int(n)
}

// op reads an operation of a transaction at the given nesting depth.
func (r *cursor) op(op *model.Op, depth int) {
	if len(r.Rest) == 0 {
		r.fail("operation", "expected one, found the end")
		return
	}
	op.Kind = model.OpKind(r.Rest[0])
	switch op.Kind {
	case model.OpPut:
		if h := r.take("put", putHeaderSize); h != nil {
			if h[1]&^(putKeepsValue|putKeepsLease) != 0 {
				r.fail("put", "expected no flags but %#x, found %#x", putKeepsValue|putKeepsLease, h[1])
			}
			op.KeepValue, op.KeepLease = h[1]&putKeepsValue != 0, h[1]&putKeepsLease != 0
			op.Lease = model.LeaseID(binary.LittleEndian.Uint64(h[8:]))
			op.Key = r.take("key", int(binary.LittleEndian.Uint16(h[2:])))
			op.Value = r.take("value", int(binary.LittleEndian.Uint32(h[4:])))
		}
	case model.OpDelete, model.OpGet:
		if h := r.take("operation", keyHeaderSize); h != nil {
			r.zero("operation", h[1:2])
			r.zero("operation", h[4:8])
			op.Key = r.take("key", int(binary.LittleEndian.Uint16(h[2:])))
		}
	case model.OpAdd:
		if h := r.take("add", addHeaderSize); h != nil {
			r.zero("add", h[1:2])
			r.zero("add", h[4:8])
			op.Delta = int64(binary.LittleEndian.Uint64(h[8:]))
			op.Key = r.take("key", int(binary.LittleEndian.Uint16(h[2:])))
		}
	case model.OpDeleteRange, model.OpRange:
		r.interval(op)
	case model.OpTxn:
		op.Txn = &model.Txn{}
		r.txn(op.Txn, depth+1)
	case model.OpAppend, model.OpSetRetention, model.OpSetDefaultRetention, model.OpDeleteStream, model.OpTrimStream:
		r.streamOp(op)
	case model.OpNextRevision:
		if h := r.take("next revision", keyHeaderSize); h != nil {
			r.zero("next revision", h[1:])
		}
	default:
		r.fail("operation", "expected a kind that this format knows, found %d", r.Rest[0])
	}
}

func (r *cursor) interval(op *model.Op) {
	size, flags := deleteRangeHeaderSize, uint8(0)
	if op.Kind == model.OpRange {
		size, flags = rangeHeaderSize, rangeFlags
	}
	h := r.take("range", size)
	if h == nil {
		return
	}
	if h[1]&^flags != 0 {
		r.fail("range", "expected no flags but %#x, found %#x", flags, h[1])
	}
	r.zero("range", h[6:8])
	op.Range.Reverse = h[1]&rangeReverse != 0
	op.Range.KeysOnly = h[1]&rangeKeysOnly != 0
	op.Range.CountOnly = h[1]&rangeCountOnly != 0
	if op.Kind == model.OpRange {
		limit := binary.LittleEndian.Uint32(h[8:])
		if limit > kvlimit.MaxLimit {
			r.fail("limit", "expected at most %d, found %d", kvlimit.MaxLimit, limit)
			return
		}
		op.Range.Limit = int(limit)
	}
	op.Range.From = r.take("from", int(binary.LittleEndian.Uint16(h[2:])))
	op.Range.To = r.take("to", int(binary.LittleEndian.Uint16(h[4:])))
}

func (r *cursor) compare(c *model.Compare) {
	h := r.take("comparison", compareHeaderSize)
	if h == nil {
		return
	}
	c.Target = model.Target(h[0])
	c.Operator, c.Interval = model.Operator(h[1]&^compareInterval), h[1]&compareInterval != 0
	c.Number = binary.LittleEndian.Uint64(h[8:])
	if c.Interval {
		if to := r.take("comparison", compareToSize); to != nil {
			r.zero("comparison", to[2:])
			c.To = r.take("to", int(binary.LittleEndian.Uint16(to)))
		}
	}
	c.Key = r.take("key", int(binary.LittleEndian.Uint16(h[2:])))
	c.Value = r.take("value", int(binary.LittleEndian.Uint32(h[4:])))
}
