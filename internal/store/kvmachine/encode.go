package kvmachine

import (
	"encoding/binary"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Commands and their parts (docs/internals/format/commands.md, "KV commands"). Operations are numbered by
// model.OpKind.
const (
	commandPut         = uint8(model.OpPut)
	commandDelete      = uint8(model.OpDelete)
	commandDeleteRange = uint8(model.OpDeleteRange)
	commandCompact     = 8
	commandTxn         = 9
	commandGrant       = 10
	commandRenew       = 11
	commandRevoke      = 12
	commandClock       = 13
	commandAccess      = 14
	commandOwnedGrant  = 15
	commandIndex       = 20
	commandRaise       = 21
	commandSettings    = 22
	commandCopy        = 25
	commandMove        = 26
	commandConsumed    = 27
	commandRevival     = 28
	commandPack        = 29

	putHeaderSize         = 16     // kind, flags, key length 2, value length 4, lease 8
	keyHeaderSize         = 8      // kind, 0, key length 2, 0 (4); delete and get
	deleteRangeHeaderSize = 8      // kind, 0, from length 2, to length 2, 0 (2)
	rangeHeaderSize       = 12     // kind, flags, from length 2, to length 2, 0 (2), limit 4
	compactSize           = 16     // kind, 0 (7), revision 8; also of a raise
	grantSize             = 24     // kind, 0 (7), lease 8, TTL in milliseconds 8
	renewHeaderSize       = 8      // kind, 0 (3), number of leases 4; then 8 for each
	revokeSize            = 16     // kind, 0 (7), lease 8
	clockSize             = 16     // kind, 0 (7), reading in milliseconds 8
	accessHeaderSize      = 16     // kind, 0 (3), number of changes 4, version seen 8
	accessChangeSize      = 8      // kind of record, removed, name length 2, record length 4
	txnHeaderSize         = 16     // kind, flags, 0 (2), comparisons 4, success operations 4, failure operations 4
	txnReserves           = 1 << 0 // flag: a reservation follows the header
	reservationHeaderSize = 12     // ID 8, TTL in milliseconds 4; then the spans
	addHeaderSize         = 16     // kind, 0, key length 2, 0 (4), delta 8
	compareHeaderSize     = 16     // target, operator, key length 2, value length 4, number 8
	compareToSize         = 4      // of an interval, after the header: to length 2, 0 (2)
	compareInterval       = 1 << 7 // set in the operator

	putKeepsValue = 1 << 0
	putKeepsLease = 1 << 1

	rangeReverse   = 1 << 0
	rangeKeysOnly  = 1 << 1
	rangeCountOnly = 1 << 2
	rangeFlags     = rangeReverse | rangeKeysOnly | rangeCountOnly
)

// AppendPut appends the log entry that puts value under key to dst.
// REQUIRES: as for AppendTxn of model.Do(model.Put(key, value)).
func AppendPut(dst, key, value []byte) []byte {
	return AppendSingle(dst, model.Put(key, value))
}

// AppendDelete appends the log entry that deletes key to dst.
// REQUIRES: as for AppendTxn of model.Do(model.Delete(key)).
func AppendDelete(dst, key []byte) []byte {
	return AppendSingle(dst, model.Delete(key))
}

// AppendCompact appends the log entry that makes everything below revision unreadable to dst.
func AppendCompact(dst []byte, revision model.Revision) []byte {
	dst = slices.Grow(dst, envelopeHeaderSize+compactSize)
	dst = appendEnvelope(dst, compactSize)
	dst = append(dst, commandCompact, 0, 0, 0, 0, 0, 0, 0)
	return binary.LittleEndian.AppendUint64(dst, uint64(revision))
}

// AppendTxn appends the log entry of a transaction to dst. REQUIRES: txn.Validate() == nil.
func AppendTxn(dst []byte, txn model.Txn) []byte {
	size := txnSize(&txn)
	dst = slices.Grow(dst, envelopeHeaderSize+size)
	return appendTxn(appendEnvelope(dst, size), commandTxn, &txn)
}

// TxnSize returns the number of bytes that AppendTxn appends.
func TxnSize(txn *model.Txn) int { return envelopeHeaderSize + txnSize(txn) }

func txnSize(txn *model.Txn) int {
	size := txnHeaderSize + opsSize(txn.Success) + opsSize(txn.Failure)
	if txn.Reservation.ID != 0 {
		size += reservationHeaderSize + spansSize(txn.Reservation.Spans)
	}
	for i := range txn.Compares {
		c := &txn.Compares[i]
		size += compareHeaderSize + len(c.Key) + len(c.Value)
		if c.Interval {
			size += compareToSize + len(c.To)
		}
	}
	return size
}

// appendTxn appends a transaction: a command, or an operation of another one.
func appendTxn(dst []byte, kind uint8, txn *model.Txn) []byte {
	dst = append(dst, kind, txnReserves*flag(txn.Reservation.ID != 0), 0, 0)
	dst = binary.LittleEndian.AppendUint32(dst, uint32(len(txn.Compares)))
	dst = binary.LittleEndian.AppendUint32(dst, uint32(len(txn.Success)))
	dst = binary.LittleEndian.AppendUint32(dst, uint32(len(txn.Failure)))
	if r := &txn.Reservation; r.ID != 0 {
		dst = binary.LittleEndian.AppendUint64(dst, r.ID)
		dst = binary.LittleEndian.AppendUint32(dst, uint32((r.TTL+time.Millisecond-1)/time.Millisecond))
		dst = appendSpans(dst, r.Spans)
	}
	for i := range txn.Compares {
		dst = appendCompare(dst, &txn.Compares[i])
	}
	for _, ops := range [...][]model.Op{txn.Success, txn.Failure} {
		for i := range ops {
			dst = appendOp(dst, &ops[i])
		}
	}
	return dst
}

// AppendSingle appends the entry whose command is one operation.
func AppendSingle(dst []byte, op model.Op) []byte {
	size := opSize(&op)
	dst = slices.Grow(dst, envelopeHeaderSize+size)
	return appendOp(appendEnvelope(dst, size), &op)
}

func opsSize(ops []model.Op) int {
	size := 0
	for i := range ops {
		size += opSize(&ops[i])
	}
	return size
}

func opSize(op *model.Op) int {
	switch op.Kind {
	case model.OpPut:
		return putHeaderSize + len(op.Key) + len(op.Value)
	case model.OpDelete, model.OpGet:
		return keyHeaderSize + len(op.Key)
	case model.OpNextRevision:
		return keyHeaderSize
	case model.OpAdd:
		return addHeaderSize + len(op.Key)
	case model.OpTxn:
		return txnSize(op.Txn)
	case model.OpAppend, model.OpSetRetention, model.OpSetDefaultRetention, model.OpDeleteStream, model.OpTrimStream:
		return streamOpHeaderSize + len(op.Stream) + argumentSize(op)
	}
	from, to := op.Range.Bounds()
	if op.Kind == model.OpDeleteRange {
		return deleteRangeHeaderSize + len(from) + len(to)
	}
	return rangeHeaderSize + len(from) + len(to)
}

func appendOp(dst []byte, op *model.Op) []byte {
	switch op.Kind {
	case model.OpPut:
		dst = append(dst, uint8(op.Kind), putKeepsValue*flag(op.KeepValue)|putKeepsLease*flag(op.KeepLease))
		dst = binary.LittleEndian.AppendUint16(dst, uint16(len(op.Key)))
		dst = binary.LittleEndian.AppendUint32(dst, uint32(len(op.Value)))
		dst = binary.LittleEndian.AppendUint64(dst, uint64(op.Lease))
		dst = append(dst, op.Key...)
		return append(dst, op.Value...)
	case model.OpDelete, model.OpGet, model.OpAdd:
		dst = append(dst, uint8(op.Kind), 0)
		dst = binary.LittleEndian.AppendUint16(dst, uint16(len(op.Key)))
		dst = append(dst, 0, 0, 0, 0)
		if op.Kind == model.OpAdd {
			dst = binary.LittleEndian.AppendUint64(dst, uint64(op.Delta))
		}
		return append(dst, op.Key...)
	case model.OpTxn:
		return appendTxn(dst, uint8(op.Kind), op.Txn)
	case model.OpNextRevision:
		return append(dst, uint8(op.Kind), 0, 0, 0, 0, 0, 0, 0)
	case model.OpAppend, model.OpSetRetention, model.OpSetDefaultRetention, model.OpDeleteStream, model.OpTrimStream:
		return appendStreamOp(dst, op)
	}
	return appendInterval(dst, op)
}

// appendInterval appends a delete range or range. A prefix is written as an interval.
func appendInterval(dst []byte, op *model.Op) []byte {
	var flags uint8
	if op.Range.Reverse {
		flags |= rangeReverse
	}
	if op.Range.KeysOnly {
		flags |= rangeKeysOnly
	}
	if op.Range.CountOnly {
		flags |= rangeCountOnly
	}
	from, to := op.Range.Bounds()
	dst = append(dst, uint8(op.Kind), flags)
	dst = binary.LittleEndian.AppendUint16(dst, uint16(len(from)))
	dst = binary.LittleEndian.AppendUint16(dst, uint16(len(to)))
	dst = append(dst, 0, 0)
	if op.Kind == model.OpRange {
		dst = binary.LittleEndian.AppendUint32(dst, uint32(op.Range.Limit))
	}
	dst = append(dst, from...)
	return append(dst, to...)
}

func appendCompare(dst []byte, c *model.Compare) []byte {
	operator := uint8(c.Operator)
	if c.Interval {
		operator |= compareInterval
	}
	dst = append(dst, uint8(c.Target), operator)
	dst = binary.LittleEndian.AppendUint16(dst, uint16(len(c.Key)))
	dst = binary.LittleEndian.AppendUint32(dst, uint32(len(c.Value)))
	dst = binary.LittleEndian.AppendUint64(dst, c.Number)
	if c.Interval {
		dst = binary.LittleEndian.AppendUint16(dst, uint16(len(c.To)))
		dst = append(dst, 0, 0)
		dst = append(dst, c.To...)
	}
	dst = append(dst, c.Key...)
	return append(dst, c.Value...)
}

// PutSize returns the size of the entry that AppendPut appends.
func PutSize(key, value []byte) int {
	return envelopeHeaderSize + putHeaderSize + len(key) + len(value)
}
