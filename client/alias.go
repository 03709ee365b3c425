package client

import (
	"time"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Aliases of the types in package [model], which documents them. Package kv uses the same types.
type (
	Revision     = model.Revision
	Index        = model.Index
	Item         = model.Item
	Compare      = model.Compare
	Op           = model.Op
	TxnResult    = model.TxnResult
	OpResult     = model.OpResult
	GetOptions   = model.GetOptions
	GetResult    = model.GetResult
	RangeOptions = model.RangeOptions
	RangeResult  = model.RangeResult
	DeleteResult = model.DeleteResult
	SwapResult   = model.SwapResult
	PutOptions   = model.PutOptions
	LeaseID      = model.LeaseID
	LeaseStatus  = model.LeaseStatus
	ReadLevel    = model.ReadLevel
	WatchOptions = model.WatchOptions
	WatchBatch   = model.WatchBatch
	Event        = model.Event

	Message           = model.Message
	Header            = model.Header
	Retention         = model.Retention
	StreamInfo        = model.StreamInfo
	StreamReadOptions = model.StreamReadOptions
	StreamPage        = model.StreamPage
	StreamCursor      = model.StreamCursor
	StreamWaitOptions = model.StreamWaitOptions
	StreamWaitResult  = model.StreamWaitResult
	StreamFetch       = model.StreamFetch
	StreamListOptions = model.StreamListOptions
	StreamList        = model.StreamList

	InvalidError  = model.InvalidError
	OffsetError   = model.OffsetError
	RevisionError = model.RevisionError
)

// Txn is a transaction that is built with [If] or [Do]; see [model.Txn] for its fields and methods,
// such as [model.Txn.Then] and [model.Txn.Else].
type Txn = model.Txn

// Stream is a named sequence of messages; see [model.Stream] for its methods, such as
// [model.Stream.Append], [model.Stream.Read] and [model.Stream.Follow].
type Stream = model.Stream

// Latest makes a read use the store's newest revision. Pass it in place of a revision number.
const Latest = model.Latest

// Read levels that take no argument. A read level selects the consistency of a read; see
// [model.ReadLevel].
var (
	Linearizable = model.Linearizable
	Local        = model.Local
	Lease        = model.Lease
)

// AtLeastIndex returns a read level at which a read waits until the replica has applied the Raft
// log up to and including index.
func AtLeastIndex(index Index) ReadLevel { return model.AtLeastIndex(index) }

// AtLeastRevision returns a read level at which a read waits until the replica has reached the
// given revision, such as the revision of your last write.
func AtLeastRevision(revision Revision) ReadLevel { return model.AtLeastRevision(revision) }

// MaxStaleness returns a read level that allows a read to return stale data. The duration d limits
// how far out of date the data may be.
func MaxStaleness(d time.Duration) ReadLevel { return model.MaxStaleness(d) }

// If begins a conditional transaction. The operations passed to [model.Txn.Then] run if all
// comparisons hold. Otherwise the operations passed to [model.Txn.Else] run.
func If(compares ...Compare) Txn { return model.If(compares...) }

// Do returns a transaction that runs ops unconditionally.
func Do(ops ...Op) Txn { return model.Do(ops...) }

// Put is the operation that sets key to value.
func Put(key, value []byte) Op { return model.Put(key, value) }

// Delete is the operation that removes key.
func Delete(key []byte) Op { return model.Delete(key) }

// DeleteRange is the operation that removes the keys in [from, to). If "to" is empty, the range has
// no upper bound.
func DeleteRange(from, to []byte) Op { return model.DeleteRange(from, to) }

// DeletePrefix is the operation that removes the keys that begin with prefix. An empty prefix
// selects all keys.
func DeletePrefix(prefix []byte) Op { return model.DeletePrefix(prefix) }

// Get is the operation that reads key.
func Get(key []byte) Op { return model.Get(key) }

// Range is the operation that reads the keys that opts select.
func Range(opts RangeOptions) Op { return model.Range(opts) }

// Nested is the operation that executes t as part of the enclosing transaction.
func Nested(t Txn) Op { return model.Nested(t) }

// KeyLease begins a comparison of a key's lease ID. The ID is 0 if the key has no lease or does not
// exist.
func KeyLease(key []byte) model.LeaseOf { return model.KeyLease(key) }

// Version begins a comparison of a key's version, which is 0 for a missing key.
func Version(key []byte) model.VersionOf { return model.Version(key) }

// CreateRevision begins a comparison of a key's create revision, which is 0 for a missing key.
func CreateRevision(key []byte) model.RevisionOf { return model.CreateRevision(key) }

// ModRevision begins a comparison of the revision of a key's last change, which is 0 for a missing key.
func ModRevision(key []byte) model.RevisionOf { return model.ModRevision(key) }

// Value begins a comparison of a key's value. If the key is missing, the comparison is false.
func Value(key []byte) model.ValueOf { return model.Value(key) }

// Count begins a comparison of the number of keys in [from, to). If "to" is empty, the range has no
// upper bound.
func Count(from, to []byte) model.CountOf { return model.Count(from, to) }

// Add is the operation that adds delta to the value of key, which holds a decimal integer; see
// [model.Add].
func Add(key []byte, delta int64) Op { return model.Add(key, delta) }

// Append is the operation that appends a message to a stream; see [model.Append].
func Append(stream string, body []byte) Op { return model.Append(stream, body) }

// AppendMessage is like Append, but appends a message with the key, headers and body of m.
func AppendMessage(stream string, m Message) Op { return model.AppendMessage(stream, m) }

// SetRetention is the operation that sets a stream's retention: the limits beyond which its oldest
// messages are removed. The operation creates the stream if necessary.
func SetRetention(stream string, r Retention) Op { return model.SetRetention(stream, r) }

// SetDefaultRetention is the operation that sets the retention of streams that are created later.
func SetDefaultRetention(r Retention) Op { return model.SetDefaultRetention(r) }

// DeleteStream is the operation that removes a stream and its messages.
func DeleteStream(stream string) Op { return model.DeleteStream(stream) }

// NextOffset begins a comparison of the offset that a stream's next message will get. For a missing
// stream, that offset is 0.
func NextOffset(stream string) model.StreamOf { return model.NextOffset(stream) }

// StreamGeneration begins a comparison of a stream's generation, which distinguishes the stream
// from deleted streams of the same name; see [model.StreamInfo]. The generation of a missing stream
// is 0.
func StreamGeneration(stream string) model.StreamOf { return model.StreamGeneration(stream) }
