package statemachine

import "github.com/ledgerkv/ledgerkv/raft"

// Index is the index of a log entry.
type Index = raft.Index

// Entry is a committed entry for the state machine to apply.
type Entry struct {
	Index Index
	Term  uint64
	// Time is when the leader appended the entry, in nanoseconds since the Unix epoch. It never
	// decreases from one entry to the next. A machine must use Time instead of reading a clock.
	Time int64
	// Format is the group's entry format as of this entry: a version number that determines which
	// kinds of entries the log may hold. A Format of 0 means version 1. A machine must refuse
	// commands that need a later format, so that replicas on different releases reach the same
	// state.
	Format uint32
	// Body is the entry's command. It is valid only until Apply returns, and must not be modified.
	Body []byte
	// Position is the byte offset in the log at which Body begins. It is the same on every replica.
	Position raft.Position
	// If Unheard is true, no caller on this node waits for the entry's Result. That happens, for
	// example, on followers and while the log is replayed. Avoid allocating a Result.Data for such
	// an entry, because one call of Apply can receive thousands of entries.
	Unheard bool
}

// Result is the outcome of applying an entry. It is returned to the caller that proposed the entry.
type Result struct {
	// Value is a number that the machine defines, such as a revision or a count.
	Value uint64
	// Data is an optional result in addition to Value. The caller that proposed the entry owns
	// Data. Leave Data nil when Value is enough, to avoid an allocation.
	Data any
}

// Machine is a deterministic state machine. Its state must depend only on the applied entries,
// never on a clock, random numbers, map iteration order or the environment. All methods but Durable
// and Flush are called from one goroutine at a time. For state that is kept in memory, package
// kv/fsm builds a Machine from a type that implements the simpler interface fsm.Machine.
type Machine interface {
	// Apply applies entries in order and stores the outcome of entries[i] in results[i]. The two
	// slices have the same length. Apply may process the entries in several steps. Each step must
	// atomically update both the state and the applied index (see Applied). The second argument is
	// the index that Applied must return once Apply has succeeded. That index can exceed the last
	// entry's index, because the node does not pass Raft's internal entries to Apply. For the same
	// reason, the entries slice can be empty.
	//
	// Return an error only if the machine's storage has failed. An error stops the replica, unless
	// the node can repair the damage (see [Discarder]). If a command is invalid or cannot be
	// carried out, report that in the command's Result. Every replica must reject the same commands
	// in the same way.
	Apply(entries []Entry, applied Index, results []Result) error
	// Applied returns the applied index: the index of the last entry that the state includes. A
	// machine that keeps its state across restarts must store this index atomically with the state,
	// because the node resumes with the entry after this index. If Applied returns 0 when the
	// machine is opened, the node may delete whatever the machine has stored (Factory.Drop) and
	// rebuild the state from a snapshot and the log.
	Applied() Index
	// Durable returns a lower bound for what Applied would return after a crash and restart. It may
	// be called from any goroutine.
	Durable() Index
	// Flush makes the state durable, including every entry that was applied before the call. It may
	// be called from any goroutine, concurrently with Apply. If it fails on a full disk, the node
	// calls it again. In an in-memory machine, Flush does nothing and Durable always returns 0.
	Flush() error
	// Image returns a consistent snapshot of the current state. The snapshot's Next may be called
	// from another goroutine, concurrently with Apply.
	Image() (Image, error)
	// Restore loads a snapshot's chunks into an empty machine, and makes the state durable if the
	// machine is persistent. It returns ErrNoSpace instead of waiting for disk space. After an
	// error the machine is unusable and its stored state must be deleted with Factory.Drop.
	//
	// The machine need not encode its applied index in the chunks. If Applied is below the
	// snapshot's index after Restore, the node calls Apply with the snapshot's index and no
	// entries. If Applied is above the snapshot's index, the node refuses to use the machine.
	Restore(chunks ChunkSource) error
	// Close releases the machine's resources. It does not flush.
	Close() error
}

// ResultCodec is a Machine whose results can be sent to other nodes, so that followers can forward
// writes to the leader. Its methods may be called from any goroutine.
type ResultCodec interface {
	// AppendResult appends the encoding of a Result's Data to dst. If data is nil, it appends
	// nothing.
	AppendResult(dst []byte, data any) []byte
	// DecodeResult decodes what AppendResult wrote. The returned data must not share memory with b.
	DecodeResult(b []byte) (data any, err error)
}

// Retainer is a Machine whose state refers to log entries, which the machine's users read directly
// from the log. The node keeps those entries, regardless of the log's retention settings, until a
// committed command removes the references to them. A replica that catches up by snapshot fetches
// the retained entries before it restores the snapshot. Only the entries of releases up to 0.11
// can have an Entry.Format below 6. A machine must not retain those, because they can't be fetched.
type Retainer interface {
	// FirstRetained returns the lowest log index that the current state refers to, or 0 if there is
	// none. That index must depend only on the entries that were applied. Returning an index
	// releases the applied entries before that index, which allows the node to trim them. Returning
	// 0 releases all applied entries. The state must never refer to a released entry again. The
	// node calls FirstRetained after Apply and Restore, never concurrently with them. FirstRetained
	// must be fast.
	FirstRetained() Index
}

// Releaser is a [Retainer] that can tell which commands release retained log entries for trimming.
// A leader with a full disk still accepts such commands, so that space can be freed. Together, the
// accepted commands can take 4 KiB of the log, and half of the headroom that the node then keeps (see
// ledger.Ledger.KeepHeadroom).
type Releaser interface {
	// Releases reports whether a command's only purpose is to release retained entries. The command
	// may do so indirectly, for example by lowering a retention limit. The answer must depend on
	// body alone. Releases may be called from any goroutine, even after Close.
	Releases(body []byte) bool
	// WouldRelease reports whether a command would help to release retained entries if it were
	// applied to the current state. The node calls it only with commands for which Releases returns
	// true. If WouldRelease returns false, a leader with a full disk refuses the command. The
	// refusal keeps the command from using up the space allowed for releasing entries. WouldRelease
	// may be called from any goroutine, even after Close.
	WouldRelease(body []byte) bool
}

// Image is a snapshot of a machine's state, as a stream of chunks. Entries that are applied later
// must not affect the snapshot, and the snapshot's encoding must not depend on the storage engine.
// If the same state yields the same chunks on every replica, a node can resume an interrupted
// snapshot transfer from any peer that has a snapshot at the same index. Otherwise the transfer
// starts over when a different peer sends the snapshot.
type Image interface {
	// Applied returns the index of the last log entry that the snapshot includes.
	Applied() Index
	// Next returns the next chunk, or io.EOF. The chunk is valid until the next call. Chunks other
	// than the last should be about ImageChunkBytes long, and their boundaries should depend only
	// on the state.
	Next() ([]byte, error)
	// Close releases the snapshot's resources.
	Close() error
}

// ImageChunkBytes is the target size of a snapshot's chunks. A chunk can be larger: the engines,
// for example, do not split a value across chunks.
const ImageChunkBytes = 256 << 10

// ChunkSource provides the chunks of a snapshot in order.
type ChunkSource interface {
	// Next returns the next chunk, or io.EOF after the last. The chunk is valid until the next
	// call.
	Next() ([]byte, error)
}

// Place is a location in which a machine may store its state. A group uses different places over
// time, and Epoch numbers them. When the node receives a snapshot from the leader, it restores the
// snapshot into an empty Place with a new Epoch. The node records which epoch is active, and
// deletes the state of the group's other epochs.
type Place struct {
	Group uint64
	Epoch uint64
	// Dir is a directory reserved for this group and epoch. The directory might not exist yet.
	// Machines that share one database can ignore Dir and use a key prefix derived from Group and
	// Epoch.
	Dir string
}

// Factory opens state machines. The node may call its methods from any goroutine.
type Factory interface {
	// Open opens the machine whose state is stored at a [Place]. If the place holds no state, Open
	// returns an empty machine. It returns ErrIncomplete if the place holds only a partial state
	// that can safely be dropped.
	Open(Place) (Machine, error)
	// Drop deletes the state at a place. It returns nil if the place holds no state.
	Drop(Place) error
	// Epochs returns the epochs (see [Place]) for which the group has stored state. The node uses
	// the list to delete obsolete state that a crash left behind. dir is the parent of the group's
	// Place.Dir directories.
	Epochs(group uint64, dir string) ([]uint64, error)
}

// Stopper is a Factory whose machines can block, for example while waiting for disk space. When the
// node closes, it calls Stop, possibly more than once.
type Stopper interface {
	// Stop keeps machines from waiting for resources. Any current or future call that would wait
	// for a resource fails with ErrClosed instead. Other calls are unaffected. Stop does not block.
	Stop()
}

// Scrubber is a Factory whose machines have files that can be verified while in use. The node's
// background scrubber verifies those files periodically.
type Scrubber interface {
	// Scrub starts a pass that checks the files of all the factory's machines for damage. Each call
	// of the returned function, next, checks one more piece of those files. The call returns
	// roughly how many bytes it read. next returns 0 and nil at the end of the pass. After an error
	// that wraps ErrNoSpace, the following call retries the same piece. Any other error reports
	// damage, and the following call continues past the damaged piece. The node may abandon a pass,
	// so a pass must hold no resources between calls.
	Scrub() (next func() (n int, err error))
}

// Discarder is a Factory that can discard the state of all its machines when a file is damaged
// ([ErrDamaged]). The node then rebuilds the machines from its own or a peer's snapshots and logs,
// without a restart. A running node starts this repair only if it has such a source for every
// machine of the factory.
type Discarder interface {
	// Discard sets the files of all the factory's machines aside, for example by renaming their
	// directory. Afterwards every [Place] must be empty, even after a crash. The node closes the
	// factory's machines before it calls Discard. If Discard fails, the node may retry it.
	Discard() error
	// RemoveDiscarded deletes what Discard has set aside. The node calls RemoveDiscarded once every
	// rebuilt machine has caught up with its group's log. After a restart it does so only if the
	// factory has a method "HasDiscarded() bool" that returns true.
	RemoveDiscarded() error
}

// Waiter is a Factory that can report that its machines are waiting for disk space. If Waits keeps
// returning an error for about a second, the node tries to transfer the leadership of its groups to
// other nodes.
type Waiter interface {
	// Waits returns an error if Machine.Apply is waiting or would wait for a resource, such as disk
	// space. Otherwise it returns nil. The error names the resource. Waits does not block.
	Waits() error
}
