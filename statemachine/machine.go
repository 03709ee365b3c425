package statemachine

import "github.com/ledgerkv/ledgerkv/raft"

// Index is the index of a log entry.
type Index = raft.Index

// Entry is a committed entry with a body for the machine.
type Entry struct {
	Index Index
	Term  uint64
	// Time is when the leader appended the entry, in nanoseconds since the Unix epoch, never below its
	// predecessor's. It is the only time a machine may use.
	Time int64
	// Format is the entry format in force at the entry; 0 stands for 1, the first one. What a later
	// format has brought is refused below it, so that replicas of different versions agree.
	Format uint32
	// Body is valid during the call only and must not be changed.
	Body []byte
	// Unheard: no caller waits on this node for the entry's Result, as on followers and after a
	// restart. Nobody reads Result.Data then, so leave it out where it takes memory: a batch may have
	// thousands of entries.
	Unheard bool
}

// Result is what applying an entry gave, for the caller who proposed it.
type Result struct {
	// Value is a number whose meaning is the machine's (a revision, a count).
	Value uint64
	// Data is anything more, owned by the caller who proposed; nil for the common case, so that it
	// costs nothing.
	Data any
}

// Machine is a deterministic state machine: its state is a function of the entries alone (no clock,
// random source, map order or environment). All methods but Durable and Flush are called from one
// goroutine at a time. Package kv/fsm implements it from three methods, for a state in memory.
type Machine interface {
	// Apply applies entries in order, in atomic steps of one or more, each of which advances the
	// applied index, the last one to applied, which is at or above the last entry's index (entries
	// without a body for the machine are left out; entries may be empty). results has the length of
	// entries and is filled in. An error means that the machine's storage failed: the replica stops. A
	// command that can't be understood or carried out is not an error but a result, the same on every
	// replica.
	Apply(entries []Entry, applied Index, results []Result) error
	// Applied is the index up to which entries are in the state. A machine that keeps its state
	// across restarts must store this index atomically with the state: the node continues after it. If
	// it is 0 when the machine is opened, the node drops what is stored at the machine's place and
	// rebuilds the state from a snapshot and the log.
	Applied() Index
	// Durable is the index that survives a crash now, at most Applied. It may be called from any
	// goroutine.
	Durable() Index
	// Flush makes the state durable up to at least the index applied when it was called. It may be
	// called from any goroutine, while Apply goes on, and blocks on the device; an error of a full
	// device may be followed by another Flush. A machine in memory alone has nothing to flush and
	// returns nil; its Durable stays 0, and snapshots carry it over a restart.
	Flush() error
	// Image gives a stable snapshot of the state at Applied. Its Next may be called from another
	// goroutine while Apply goes on.
	Image() (Image, error)
	// Restore fills an empty machine from a snapshot's chunks and leaves it durable as far as a
	// machine of its kind can be. It does not wait for space: a full disk is ErrNoSpace. After an
	// error the machine is useless and its place must be dropped.
	//
	// The chunks need not hold the applied index. If Applied is below the snapshot's index afterwards,
	// the node calls Apply with that index and no entries. If it is above, the node refuses the machine.
	Restore(chunks ChunkSource) error
	// Close gives back what the machine holds. It does not flush.
	Close() error
}

// ResultCodec is a Machine whose results can be sent to other nodes, so that every replica takes
// writes for the leader. Its methods may be called from any goroutine.
type ResultCodec interface {
	// AppendResult appends a Result's Data to dst; nil is no bytes.
	AppendResult(dst []byte, data any) []byte
	// DecodeResult gives what AppendResult has written, in memory of its own.
	DecodeResult(b []byte) (data any, err error)
}

// Image is a stable, engine-neutral stream of a machine's state. If the same state yields the same
// chunks on every replica, an interrupted transfer resumes from any sender. Otherwise it starts over
// when the sender changes.
type Image interface {
	// Applied is the index whose state this is.
	Applied() Index
	// Next gives the next chunk, or io.EOF. The chunk is valid until the following call. Chunks are
	// about ImageChunkBytes long; the boundaries depend on the state alone.
	Next() ([]byte, error)
	// Close releases the state that was held for the image.
	Close() error
}

// ImageChunkBytes is the size at which a chunk of a snapshot is closed, in bytes. An item is not
// split, so a chunk is at most this long plus one item.
const ImageChunkBytes = 256 << 10

// ChunkSource gives the chunks of a snapshot in order.
type ChunkSource interface {
	// Next gives the next chunk, or io.EOF after the last. The chunk is valid until the following
	// call.
	Next() ([]byte, error)
}

// Place is where a machine may keep its state. A new epoch is a new, empty place; the one that the
// group file names is in force, others are rubbish.
type Place struct {
	Group uint64
	Epoch uint64
	// Dir is a directory of the group's own for this epoch; it need not exist. A machine whose engine
	// is shared by many groups may use a namespace named by Group and Epoch instead.
	Dir string
}

// Factory opens machines. It is called by the node runtime at start and for each installed
// snapshot, from any goroutine.
type Factory interface {
	// Open opens the machine at a place, empty if there is none. It fails with ErrIncomplete where
	// Drop makes it empty and nothing is lost by that.
	Open(Place) (Machine, error)
	// Drop removes what is at a place. It is no error when there is nothing.
	Drop(Place) error
	// Epochs names the epochs of a group at which something is kept, so that leftovers of a crash can
	// be dropped. dir is the directory that holds the group's Place.Dir directories.
	Epochs(group uint64, dir string) ([]uint64, error)
}

// Stopper is a Factory whose machines may have to wait, for space on a full disk say. The node that
// uses it calls Stop when it closes.
type Stopper interface {
	// Stop ends such waits with ErrClosed, those to come included. What need not wait goes on as
	// before. It doesn't block.
	Stop()
}

// Scrubber is a Factory whose machines keep files that can be checked while they are in use. The
// node reads them once in each of its scrubber's passes, and counts what is damaged.
type Scrubber interface {
	// Scrub begins a pass over the files of all machines. Each call of next checks some more, and
	// returns about how many bytes it read; 0 and nil at the end of the pass. An error reports damage,
	// and the following call goes on after it. After an error that wraps ErrNoSpace the following call
	// tries the same again. next blocks on the disk. A pass may be abandoned, so it must hold nothing
	// between two calls.
	Scrub() (next func() (n int, err error))
}

// Waiter is a Factory that can say that its machines wait for space. The node that uses it leaves
// leadership to others then.
type Waiter interface {
	// Waits says what Apply waits for, or will when it is called next: space on a full disk, or
	// something else that is lacking for now. It is nil when nothing is, and doesn't block.
	Waits() error
}
