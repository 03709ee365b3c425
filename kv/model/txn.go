package model

import (
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
)

// OpKind is the kind of an operation. Its numeric values are stored in the log.
type OpKind uint8

const (
	// OpPut sets a key's value.
	OpPut OpKind = 1
	// OpDelete removes a key.
	OpDelete OpKind = 2
	// OpDeleteRange removes a range of keys.
	OpDeleteRange OpKind = 3
	// OpGet reads a key.
	OpGet OpKind = 4
	// OpRange reads a range of keys.
	OpRange OpKind = 5
	// OpTxn executes a nested transaction; see [Nested].
	OpTxn OpKind = 6
	// OpAdd adds a number to the counter stored in a key; see [Add].
	OpAdd OpKind = 7
	// OpAppend appends a message to a stream.
	OpAppend OpKind = 16
	// OpSetRetention sets the retention of a stream.
	OpSetRetention OpKind = 17
	// OpSetDefaultRetention sets the retention of new streams.
	OpSetDefaultRetention OpKind = 18
	// OpDeleteStream removes a stream.
	OpDeleteStream OpKind = 19
	// OpNextRevision starts a new revision for the writes after it. Imports use it.
	OpNextRevision OpKind = 23
	// OpTrimStream removes the oldest messages of a stream.
	OpTrimStream OpKind = 24
)

// String returns the kind's name.
func (k OpKind) String() string {
	switch k {
	case OpPut:
		return "put"
	case OpDelete:
		return "delete"
	case OpDeleteRange:
		return "delete range"
	case OpGet:
		return "get"
	case OpRange:
		return "range"
	case OpTxn:
		return "txn"
	case OpAdd:
		return "add"
	case OpAppend:
		return "append"
	case OpSetRetention:
		return "set retention"
	case OpSetDefaultRetention:
		return "set default retention"
	case OpDeleteStream:
		return "delete stream"
	case OpTrimStream:
		return "trim stream"
	case OpNextRevision:
		return "next revision"
	}
	return fmt.Sprintf("op(%d)", uint8(k))
}

// Op is one operation of a transaction. Make it with a function such as Put, Delete or Get.
type Op struct {
	Kind OpKind
	// KeepValue makes an OpPut keep the key's current value, and Value must then be empty.
	// KeepLease makes an OpPut keep the key's current lease, and Lease must then be 0. If either
	// field is set and the key does not exist, the transaction fails with an *InvalidError that
	// wraps ErrNotFound. Only an embedded store supports these two fields.
	KeepValue, KeepLease bool
	// Key is the key of OpPut, OpDelete, OpGet and OpAdd. For OpAppend, it is the message's key.
	Key []byte
	// Value is the value that OpPut sets. For OpAppend, it is the message's body. Lease is the
	// lease to which OpPut attaches the key.
	Value []byte
	Lease LeaseID
	// Range selects the keys that OpDeleteRange removes or OpRange reads.
	Range RangeOptions
	// Txn is the transaction that OpTxn executes.
	Txn *Txn
	// Delta is the number that OpAdd adds.
	Delta int64
	// Stream is the stream of OpAppend, OpSetRetention, OpTrimStream and OpDeleteStream.
	Stream string
	// Offset is the first offset that OpTrimStream keeps.
	Offset uint64
	// Headers are the message headers of OpAppend.
	Headers []Header
	// Retention is the retention that OpSetRetention or OpSetDefaultRetention sets.
	Retention Retention
}

// Put sets key to value, which may be empty.
func Put(key, value []byte) Op { return Op{Kind: OpPut, Key: key, Value: value} }

// PutWith is Put with options.
func PutWith(key, value []byte, opts PutOptions) Op {
	return Op{Kind: OpPut, Key: key, Value: value, Lease: opts.Lease}
}

// Delete removes key. Deleting a missing key is not an error.
func Delete(key []byte) Op { return Op{Kind: OpDelete, Key: key} }

// DeleteRange removes the keys in [from, to). An empty "to" means no upper bound. The keys in the
// range count towards the transaction's scan limit of 131,072 keys. Each earlier Put or Add in the
// branch counts as one more key.
func DeleteRange(from, to []byte) Op {
	return Op{Kind: OpDeleteRange, Range: RangeOptions{From: from, To: to}}
}

// DeletePrefix is DeleteRange for the keys that begin with prefix. An empty prefix selects all keys.
func DeletePrefix(prefix []byte) Op {
	return Op{Kind: OpDeleteRange, Range: RangeOptions{Prefix: prefix}}
}

// Get reads key.
func Get(key []byte) Op { return Op{Kind: OpGet, Key: key} }

// Range reads the keys that opts select. It sees the transaction's earlier writes. In opts,
// Revision, Level and MaxBytes must be zero.
//
// In a transaction that writes, a Range with CountOnly or Reverse counts towards the scan limit of
// 131,072 keys, even if the store reads far fewer. Each key that was in the
// range before the transaction is counted. Each earlier Put or Add in the branch counts as one more
// key. If both CountOnly and Limit are set, at most Limit keys are counted.
func Range(opts RangeOptions) Op { return Op{Kind: OpRange, Range: opts} }

// Nested executes a transaction within another one. The comparisons of t see the state before the
// outermost transaction. The operations of t see the effects of earlier operations.
func Nested(t Txn) Op { return Op{Kind: OpTxn, Txn: &t} }

// Validate fails with an *InvalidError if the operation is invalid in a transaction.
func (o Op) Validate() error { return o.validate(1) }

// validate is Validate for an operation at the given nesting depth.
func (o Op) validate(depth int) error {
	if o.KeepValue && (o.Kind != OpPut || len(o.Value) != 0) || o.KeepLease && (o.Kind != OpPut || o.Lease != 0) {
		return &InvalidError{Field: "operation",
			Problem: "expected KeepValue only in a put without a value, and KeepLease only in a put without a lease"}
	}
	switch o.Kind {
	case OpPut, OpDelete, OpGet, OpAdd:
		return ValidateKey(o.Key)
	case OpAppend, OpSetRetention, OpSetDefaultRetention, OpDeleteStream, OpTrimStream:
		return o.validateOnStreams()
	case OpNextRevision:
		if depth > 1 {
			return &InvalidError{Field: "next revision", Problem: "expected none in a nested transaction"}
		}
		return nil
	case OpDeleteRange:
		if o.Range.Limit != 0 || o.Range.Reverse || o.Range.KeysOnly || o.Range.CountOnly {
			return &InvalidError{
				Field:   "range",
				Problem: "expected an interval alone to delete, found a limit, an order or a choice of what to return",
			}
		}
		return o.Range.validateInTxn()
	case OpRange:
		return o.Range.validateInTxn()
	case OpTxn:
		switch {
		case o.Txn == nil:
			return &InvalidError{Field: "transaction", Problem: "expected one, found none"}
		case depth > kvlimit.MaxTxnDepth:
			return &InvalidError{
				Field:   "transaction",
				Problem: fmt.Sprintf("expected it to be nested at most %d deep, found more", kvlimit.MaxTxnDepth),
			}
		case o.Txn.Level != Linearizable:
			return &InvalidError{
				Field: "level",
				Problem: fmt.Sprintf("expected that of the outermost transaction to count, found %v in a nested one",
					o.Txn.Level),
			}
		case !o.Txn.Reservation.isZero():
			return &InvalidError{Field: "reservation", Problem: "expected none in a nested transaction"}
		}
		return o.Txn.validate(depth + 1)
	}
	return &InvalidError{Field: "operation",
		Problem: fmt.Sprintf("expected put, delete, delete range, get, range, add, txn or one on streams, found %v",
			o.Kind)}
}

// Txn is an atomic transaction with comparisons and two lists of operations, called branches. If
// all comparisons hold, the success branch is executed. Otherwise the failure branch is executed.
// Comparisons see the state before the transaction; each operation sees the effects of the earlier
// operations. A branch may write a key only once, unless an OpNextRevision separates the writes.
//
// Begin a transaction with If or Do; the zero value is an empty transaction. A read-only
// transaction (ReadOnly) adds no entry to the log, and any replica can execute it.
//
// A Txn, an Op and a Compare may share memory with the slices that they are built from. A store or
// client reads those slices only during the call that executes the transaction.
type Txn struct {
	Compares []Compare
	Success  []Op
	Failure  []Op
	// Level is the read level of a read-only transaction. In any other transaction it must be zero.
	Level ReadLevel
	// Reservation reserves keys for a transaction that is retried after conflicts, so that faster
	// transactions don't starve it; see [Reservation]. The zero value means no reservation.
	Reservation Reservation
}

// If begins a transaction whose success branch is executed if all comparisons hold.
func If(compares ...Compare) Txn { return Txn{Compares: compares} }

// Do returns a transaction that executes ops unconditionally.
func Do(ops ...Op) Txn { return Txn{Success: ops} }

// If returns a copy of t with further comparisons.
func (t Txn) If(compares ...Compare) Txn {
	t.Compares = slices.Concat(t.Compares, compares)
	return t
}

// Then returns a copy of t with further operations in the success branch.
func (t Txn) Then(ops ...Op) Txn {
	t.Success = slices.Concat(t.Success, ops)
	return t
}

// Else returns a copy of t with further operations in the failure branch.
func (t Txn) Else(ops ...Op) Txn {
	t.Failure = slices.Concat(t.Failure, ops)
	return t
}

// At returns a copy of t with the given read level.
func (t Txn) At(level ReadLevel) Txn {
	t.Level = level
	return t
}

// ReadOnly reports whether the transaction has no write in either branch and no reservation.
func (t Txn) ReadOnly() bool {
	writes := func(op Op) bool { return op.writes() }
	return t.Reservation.ID == 0 && !slices.ContainsFunc(t.Success, writes) && !slices.ContainsFunc(t.Failure, writes)
}

func (o *Op) writes() bool {
	if o.Kind == OpTxn {
		return o.Txn != nil && !o.Txn.ReadOnly()
	}
	return o.Kind != OpGet && o.Kind != OpRange
}

// Validate fails with an *InvalidError for the first invalid part of the transaction.
func (t Txn) Validate() error {
	if err := t.Level.Validate(); err != nil {
		return err
	}
	if t.Level != Linearizable && !t.ReadOnly() {
		return &InvalidError{
			Field:   "level",
			Problem: fmt.Sprintf("expected none for a transaction that writes, found %v", t.Level),
		}
	}
	if err := t.Reservation.validate(); err != nil {
		return err
	}
	return t.validate(1)
}

// validate is Validate for a transaction at a depth, without its level.
func (t *Txn) validate(depth int) error {
	if err := checkCount("if", "comparisons", len(t.Compares)); err != nil {
		return err
	}
	for i, c := range t.Compares {
		if err := c.Validate(); err != nil {
			return within(fmt.Sprintf("if comparison %d", i+1), err)
		}
	}
	if err := validateBranch("then", t.Success, depth); err != nil {
		return err
	}
	return validateBranch("else", t.Failure, depth)
}

func validateBranch(name string, ops []Op, depth int) error {
	if err := checkCount(name, "operations", countOps(ops)); err != nil {
		return err
	}
	several := false
	for i := range ops {
		if err := ops[i].validate(depth); err != nil {
			return within(fmt.Sprintf("%s operation %d", name, i+1), err)
		}
		several = several || ops[i].Kind == OpNextRevision
	}
	if several {
		return checkRevisions(name, ops)
	}
	return checkWrites(name, ops)
}

// countOps counts operations, including the comparisons and operations of nested transactions.
func countOps(ops []Op) int {
	n := len(ops)
	for i := range ops {
		if t := ops[i].Txn; t != nil && n <= kvlimit.MaxOps {
			n += len(t.Compares) + countOps(t.Success) + countOps(t.Failure)
		}
	}
	return n
}

// OpResult is the result of one operation of a transaction.
type OpResult struct {
	Kind OpKind
	// Found and Item are the result of OpGet.
	Found bool
	Item  Item
	// Deleted is the number of keys that OpDelete or OpDeleteRange removed. For OpDeleteStream, it
	// is 1 if the stream existed, and otherwise 0. For OpTrimStream, it is the number of messages.
	Deleted uint64
	// Range is the result of OpRange. It is nil for other operations.
	Range *RangeResult
	// Txn is the result of OpTxn. It is nil for other operations.
	Txn *TxnResult
	// Sum is the counter's value after OpAdd.
	Sum int64
	// Offset is the offset of the message that OpAppend appended.
	Offset uint64
}

// TxnResult is the result of a transaction.
type TxnResult struct {
	// Revision is the store's revision after the transaction.
	Revision Revision
	// Succeeded reports that all comparisons held and the success branch was executed.
	Succeeded bool
	// Results has an element for each operation of the executed branch.
	Results []OpResult
	// Applied is the index of the last log entry that the replica had applied when it executed a
	// read-only transaction. It is 0 if the transaction writes.
	Applied Index
	// Ahead is the number of reservations that kept this transaction from succeeding; see
	// [Reservation]. Each of them is ahead of the transaction in the store's queue, and covers a
	// key that the success branch could write. If Ahead is not 0, the failure branch was executed
	// regardless of the comparisons.
	Ahead int
}

// DeleteResult is the result of a delete.
type DeleteResult struct {
	// Revision is the store's revision after the delete.
	Revision Revision
	// Deleted is the number of removed keys.
	Deleted uint64
}

// SwapResult is the result of a compare-and-swap.
type SwapResult struct {
	// Swapped reports that the key had the expected mod revision and now has the new value.
	Swapped bool
	// Revision is the store's revision after the compare-and-swap.
	Revision Revision
	// If nothing was swapped, Found reports whether the key exists, and Current is its item.
	Found   bool
	Current Item
}
