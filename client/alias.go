package client

import (
	"time"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Aliases of the options and errors in package [model], which documents them. Package kv uses the same types.
type (
	GetOptions   = model.GetOptions
	RangeOptions = model.RangeOptions
	PutOptions   = model.PutOptions
	ReadLevel    = model.ReadLevel
	WatchOptions = model.WatchOptions

	InvalidError  = model.InvalidError
	OffsetError   = model.OffsetError
	RevisionError = model.RevisionError
)

// Txn is a transaction that is built with [If] or [Do]; see [model.Txn] for its fields and methods,
// such as [model.Txn.Then] and [model.Txn.Else].
type Txn = model.Txn

// Read levels that take no argument. A read level selects the consistency of a read; see
// [model.ReadLevel].
var (
	Linearizable = model.Linearizable
	Local        = model.Local
	Lease        = model.Lease
)

// AtLeastIndex returns a read level at which a read waits until the replica has applied the Raft
// log up to and including index.
func AtLeastIndex(index model.Index) ReadLevel { return model.AtLeastIndex(index) }

// AtLeastRevision returns a read level at which a read waits until the replica has reached the
// given revision, such as the revision of your last write.
func AtLeastRevision(revision model.Revision) ReadLevel { return model.AtLeastRevision(revision) }

// MaxStaleness returns a read level that allows a read to return stale data. The duration d limits
// how far out of date the data may be.
func MaxStaleness(d time.Duration) ReadLevel { return model.MaxStaleness(d) }

// If begins a conditional transaction. The operations passed to [model.Txn.Then] run if all
// comparisons hold. Otherwise the operations passed to [model.Txn.Else] run.
func If(compares ...model.Compare) Txn { return model.If(compares...) }

// Do returns a transaction that runs ops unconditionally.
func Do(ops ...model.Op) Txn { return model.Do(ops...) }

// Put is the operation that sets key to value.
func Put(key, value []byte) model.Op { return model.Put(key, value) }

// Delete is the operation that removes key.
func Delete(key []byte) model.Op { return model.Delete(key) }

// Get is the operation that reads key.
func Get(key []byte) model.Op { return model.Get(key) }

// Range is the operation that reads the keys that opts select.
func Range(opts RangeOptions) model.Op { return model.Range(opts) }

// Version begins a comparison of a key's version, which is 0 for a missing key.
func Version(key []byte) model.Property[uint64] { return model.Version(key) }

// ModRevision begins a comparison of the revision of a key's last change, which is 0 for a missing key.
func ModRevision(key []byte) model.Property[model.Revision] { return model.ModRevision(key) }

// Count begins a comparison of the number of keys in [from, to). If "to" is empty, the range has no
// upper bound.
func Count(from, to []byte) model.Property[uint64] { return model.Count(from, to) }

// Add is the operation that adds delta to the value of key, which holds a decimal integer; see
// [model.Add].
func Add(key []byte, delta int64) model.Op { return model.Add(key, delta) }

// Append is the operation that appends a message to a stream; see [model.Append].
func Append(stream string, body []byte) model.Op { return model.Append(stream, body) }

// NextOffset begins a comparison of the offset that a stream's next message will get. For a missing
// stream, that offset is 0.
func NextOffset(stream string) model.Property[uint64] { return model.NextOffset(stream) }
