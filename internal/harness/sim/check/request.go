package check

import "github.com/ledgerkv/ledgerkv/kv/model"

// Request is what a client asks: one of the types of this file.
type Request interface{ request() }

// Put sets a key; answered by Revised.
type Put struct{ Key, Value []byte }

// Delete removes a key or the keys of an interval: Op is made with model.Delete, model.DeleteRange
// or model.DeletePrefix. Answered by Deleted.
type Delete struct{ Op model.Op }

// Swap sets Key to Value if the revision of its last change is Expected, 0 for a key that must not
// exist; answered by Swapped.
type Swap struct {
	Key      []byte
	Expected model.Revision
	Value    []byte
}

// Txn is a transaction; answered by TxnDone. What it reads has to be less than
// kvlimit.MaxTxnReadBytes together: that bound is not checked. Its adds must find numbers and must not
// overflow, and it has no reservation; see Reservations for those. An operation on streams takes a
// revision and is not checked otherwise; the caller leaves out those that change nothing.
type Txn struct{ Txn model.Txn }

// EndLeases deletes the keys that are bound to Leases, all at one revision; answered by Deleted. It
// is recorded whenever leases end, by expiry or revocation. The checker does not decide when a
// lease may expire.
type EndLeases struct{ Leases []model.LeaseID }

// Revoke ends a lease; answered by Revised, with the revision after the lease has ended. It writes
// nothing itself: its effect is recorded as an EndLeases.
type Revoke struct{ Lease model.LeaseID }

// Compact makes what is below Revision unreadable; answered by Done, or RevisionRefused.
type Compact struct{ Revision model.Revision }

// Get reads a key; answered by Got, or RevisionRefused.
type Get struct {
	Key []byte
	// At is the revision to read at, model.Latest for the newest.
	At   model.Revision
	Read Read
}

// Range reads the keys of an interval; answered by Ranged, or RevisionRefused. Opts.Revision is the
// revision to read at; Opts.Level is ignored in favour of Read.
type Range struct {
	Opts model.RangeOptions
	Read Read
}

// Append appends an entry to the log; answered by Appended.
type Append struct{ Body []byte }

// LogGet reads an entry; answered by Entries with that one, LogCompacted, or NoEntry.
type LogGet struct {
	Index uint64
	// Level is Linearizable if NoEntry means that no append at that index had been acknowledged
	// before the read began. It is Local if NoEntry only means that the replica does not have it
	// yet.
	Level Level
}

// Tail reads the existing entries from From on; answered by Entries, or LogCompacted. A reader that
// follows a log records one Tail for each batch it receives, with From set to the index after the
// previous batch.
type Tail struct {
	From uint64
	// DataOnly: what is not data was left out, so that indexes may be missing in the answer.
	DataOnly bool
	// Level is Linearizable if the answer has to contain every append that was acknowledged before
	// the read began, unless Limited. Any other level requires only a prefix.
	Level Level
	// Limited: the answer may stop early.
	Limited bool
}

// Trim removes the log's entries below First; answered by Done. An automatic trim is recorded like
// a requested one, invoked no earlier than it was proposed.
type Trim struct{ First uint64 }

func (Put) request()     {}
func (Delete) request()  {}
func (Swap) request()    {}
func (Txn) request()     {}
func (Compact) request() {}
func (Get) request()     {}
func (Range) request()   {}
func (Append) request()  {}
func (LogGet) request()  {}
func (Tail) request()    {}
func (Trim) request()    {}

func (EndLeases) request() {}
func (Revoke) request()    {}

// Level is the consistency level of a read. At every level, an answer is the state at one revision
// that had been reached when the read returned. It is never older than what the same replica
// answered before the read began.
type Level uint8

const (
	// Linearizable: the answer holds everything that was completed before the read began.
	Linearizable Level = iota
	// Local: whatever the replica has applied.
	Local
	// AtLeast: the replica has applied Read.Index and Read.Revision, whichever is given.
	AtLeast
	// MaxStaleness: the answer holds everything that was completed Read.Staleness before the read
	// began.
	MaxStaleness
)

// Read holds the consistency requirements of a read of the store. The zero value is a linearizable
// read.
type Read struct {
	Level Level
	// Index and Revision are those of AtLeast, 0 for none.
	Index    model.Index
	Revision model.Revision
	// Staleness is that of MaxStaleness, in nanoseconds. If clocks drift, the caller adds their
	// maximum error.
	Staleness int64
}
