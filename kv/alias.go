package kv

import (
	"time"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Revision numbers the states of a store. It is an integer that starts at 0 and grows with each change.
// See [model.Revision].
type Revision = model.Revision

// Index is the sequence number of an entry in a Raft log. See [model.Index].
type Index = model.Index

// Item holds a Key and its Value, with the key's CreateRevision, ModRevision, Version and Lease.
// See [model.Item].
type Item = model.Item

// Compare is a condition for [If], such as Version(key).Equals(1). See [model.Compare].
type Compare = model.Compare

// Op is one operation of a [Txn], made by a function such as [Put], [Delete] or [Get]. See [model.Op].
type Op = model.Op

// TxnResult holds a transaction's Revision, whether its comparisons Succeeded, and the Results of the
// operations that ran. See [model.TxnResult].
type TxnResult = model.TxnResult

// OpResult is the result of one [Op], such as Found and Item for a get, Deleted for a delete, Range for
// a range read, Sum for [Add], or Offset for [Append]. See [model.OpResult].
type OpResult = model.OpResult

// GetOptions holds the Level and Revision of a get. The zero value reads the latest revision
// linearizably. See [model.GetOptions].
type GetOptions = model.GetOptions

// GetResult holds the Item that a get found, the Revision of the read, and the replica's Applied index.
// See [model.GetResult].
type GetResult = model.GetResult

// RangeOptions selects keys by Prefix, or by From and To. Limit, MaxBytes, Reverse, KeysOnly,
// CountOnly, Revision and Level say how to read them. The zero value reads all keys.
// See [model.RangeOptions].
type RangeOptions = model.RangeOptions

// RangeResult holds the Items of a range read, their Count, whether there are More, and the Revision of
// the read. See [model.RangeResult].
type RangeResult = model.RangeResult

// DeleteResult holds the number of keys Deleted, and the store's Revision afterwards.
// See [model.DeleteResult].
type DeleteResult = model.DeleteResult

// SwapResult says whether a compare-and-swap Swapped the value, and holds the Revision. If it did not,
// Found and Current describe the key. See [model.SwapResult].
type SwapResult = model.SwapResult

// ReadLevel selects how up to date a read must be: [Linearizable] (the zero value), [Lease], [Local],
// [AtLeastIndex], [AtLeastRevision] or [MaxStaleness]. See [model.ReadLevel].
type ReadLevel = model.ReadLevel

// WatchOptions selects the keys to watch, by Prefix or by From and To, and the Revision to start at.
// Its flags are Initial, Previous, Progress and FailIfBehind. The zero value watches all future
// changes. See [model.WatchOptions].
type WatchOptions = model.WatchOptions

// WatchBatch is one delivery of a watch: the Events up to a Revision, in order. See [model.WatchBatch].
type WatchBatch = model.WatchBatch

// Event is a change of a key. It holds the Item, whether the key was Deleted, and on request the
// Previous item. See [model.Event].
type Event = model.Event

// PutOptions holds the Lease to which a put attaches its key. See [model.PutOptions].
type PutOptions = model.PutOptions

// LeaseID is the number of a lease. 0 means no lease. See [model.LeaseID].
type LeaseID = model.LeaseID

// LeaseStatus holds a lease's ID, TTL, time Left, Keys and Owner. See [model.LeaseStatus].
type LeaseStatus = model.LeaseStatus

// Txn is a transaction that is built with [If] or [Do]; see [model.Txn] for its fields and methods,
// such as [model.Txn.Then] and [model.Txn.Else].
type Txn = model.Txn

// Latest makes a read use the store's newest revision. Pass it in place of a revision number.
const Latest = model.Latest

// Read levels that take no argument. A read level selects the consistency of a read; see
// [model.ReadLevel].
var (
	Linearizable = model.Linearizable
	Local        = model.Local
	Lease        = model.Lease
)

// AtLeastIndex returns a read level at which a read waits until the replica has applied all Raft
// log entries up to and including index.
func AtLeastIndex(index Index) ReadLevel { return model.AtLeastIndex(index) }

// AtLeastRevision returns a read level at which a read waits until the replica has reached
// the given revision, such as the revision of your last write.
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

// PutWith is Put with options.
func PutWith(key, value []byte, opts PutOptions) Op { return model.PutWith(key, value, opts) }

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
func Version(key []byte) model.Property[uint64] { return model.Version(key) }

// CreateRevision begins a comparison of a key's create revision, which is 0 for a missing key.
func CreateRevision(key []byte) model.Property[Revision] { return model.CreateRevision(key) }

// ModRevision begins a comparison of the revision of a key's last change, which is 0 for a missing key.
func ModRevision(key []byte) model.Property[Revision] { return model.ModRevision(key) }

// Value begins a comparison of a key's value. For a missing key, the comparison never holds.
func Value(key []byte) model.Property[[]byte] { return model.Value(key) }

// Count begins a comparison of the number of keys in [from, to). If "to" is empty, the range has no
// upper bound.
func Count(from, to []byte) model.Property[uint64] { return model.Count(from, to) }

// Add is the operation that adds delta to the value of key, which holds a decimal integer; see
// [model.Add].
func Add(key []byte, delta int64) Op { return model.Add(key, delta) }

// Message is a message of a stream. You set its Key, Headers and Body, and the store sets its Stream,
// Offset, Revision and Time. See [model.Message].
type Message = model.Message

// Header holds the Name and Value of a message's header. See [model.Header].
type Header = model.Header

// Retention says when a stream's oldest messages are removed, with KeepFor, KeepBytes and
// RemoveConsumed. The zero value keeps all messages. See [model.Retention].
type Retention = model.Retention

// StreamInfo holds a stream's Name, Generation, First and Next offsets, size in Bytes, and Retention.
// See [model.StreamInfo].
type StreamInfo = model.StreamInfo

// StreamReadOptions selects messages from an Offset or Time on, up to Limit and MaxBytes, and says how
// long to Wait for one. The zero value reads one page from offset 0. See [model.StreamReadOptions].
type StreamReadOptions = model.StreamReadOptions

// StreamPage holds the Messages of one read, the Next offset to read, and the stream's Info.
// See [model.StreamPage].
type StreamPage = model.StreamPage

// StreamCursor is a reader's Offset in a Generation of a Stream. It is ready if a read there would not wait.
// See [model.StreamCursor].
type StreamCursor = model.StreamCursor

// StreamWaitOptions has the Cursors of [Store.WaitStreams], and how long to Wait for them.
// See [model.StreamWaitOptions].
type StreamWaitOptions = model.StreamWaitOptions

// StreamWaitResult lists the cursors that were Ready when the replica had Applied an index.
// See [model.StreamWaitResult].
type StreamWaitResult = model.StreamWaitResult

// StreamFetch has the Messages that [Store.WaitStreams] has read at a Cursor, or the Err that says why they are gone.
// See [model.StreamFetch].
type StreamFetch = model.StreamFetch

// StreamListOptions selects up to Limit streams whose names have a Prefix and come After a given name.
// See [model.StreamListOptions].
type StreamListOptions = model.StreamListOptions

// StreamList holds a page of Streams, whether there are More, and the store's DefaultRetention.
// See [model.StreamList].
type StreamList = model.StreamList

// OffsetError reports that a message has been removed. It holds the Stream, the offset that was Asked
// for, and the First one left. It matches [ErrCompacted]. See [model.OffsetError].
type OffsetError = model.OffsetError

// Stream is a named sequence of messages; see [model.Stream] for its methods, such as
// [model.Stream.Append], [model.Stream.Read] and [model.Stream.Follow].
type Stream = model.Stream

// ErrRestored means that a restore or recovery of the cluster lost data that the caller has already
// seen; see [model.ErrRestored].
var ErrRestored = model.ErrRestored

// Errors that stream operations return; see package [model].
var (
	ErrNoStream      = model.ErrNoStream
	ErrStreamDeleted = model.ErrStreamDeleted
)

// Append is the operation that appends a message to a stream; see model.Append.
func Append(stream string, body []byte) Op { return model.Append(stream, body) }

// AppendMessage is like Append, but appends a message with the key, headers and body of m.
func AppendMessage(stream string, m Message) Op { return model.AppendMessage(stream, m) }

// SetRetention is the operation that sets the limits beyond which a stream's oldest messages are
// removed; see [model.SetRetention].
func SetRetention(stream string, r Retention) Op { return model.SetRetention(stream, r) }

// SetDefaultRetention is the operation that sets the retention limits of streams that are created
// later; see [SetRetention].
func SetDefaultRetention(r Retention) Op { return model.SetDefaultRetention(r) }

// DeleteStream is the operation that removes a stream; see model.DeleteStream.
func DeleteStream(stream string) Op { return model.DeleteStream(stream) }

// NextOffset begins a comparison of the offset that a stream's next message will get. For a missing
// stream, that offset is 0.
func NextOffset(stream string) model.Property[uint64] { return model.NextOffset(stream) }

// StreamGeneration begins a comparison of a stream's generation, a number that distinguishes the
// stream from deleted streams of the same name. The generation of a missing stream is 0.
func StreamGeneration(stream string) model.Property[uint64] { return model.StreamGeneration(stream) }
