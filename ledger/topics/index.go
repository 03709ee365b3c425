package topics

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/base/logging"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

var (
	// ErrClosed means that the index or its log is closed.
	ErrClosed = fault.New(fault.Closed, "topics: closed")
	// ErrNotFound means that the queue has no indexed message at the offset passed to [Index.At].
	ErrNotFound = errors.New("topics: the queue has no message at this offset")
	// ErrRebuilding means that a damaged index file is being rebuilt from the log. Retry soon.
	ErrRebuilding = errors.New("topics: a damaged index file is being rebuilt from the log; try again soon")
)

// Queue identifies a queue, which is one numbered partition of a topic.
type Queue struct {
	Topic string
	ID    int32
}

// Place is the location of a message in the log.
type Place struct {
	Queue  int32
	Offset int64
	// Position is where the entry's body begins in the log. Length is the body's size in bytes.
	// Both are the same on every replica. Index.Body reads the body.
	Position raft.Position
	Length   int
	// Time is when the leader appended the entry. A later entry never has an earlier Time.
	Time time.Time

	// checksum is that of the entry's header.
	checksum uint32
}

// row is a message in the index.
type row struct {
	offset   int64
	position raft.Position // of the entry's body
	time     int64         // nanoseconds since the Unix epoch
	length   uint32        // of the body
	checksum uint32        // of the entry's header
}

func (r *row) place(q int32) Place {
	return Place{
		Queue: q, Offset: r.offset, Position: r.position, Length: int(r.length),
		Time: time.Unix(0, r.time), checksum: r.checksum,
	}
}

// run is the part of a queue that is in a file.
type run struct {
	part *part
	// first is the offset of the first message, start the number of its row in the file.
	first        int64
	start, count uint32
}

// queue is the index's state of a queue. Its slices are only appended to, and are replaced when
// their first elements are removed, so readers may keep older ones.
type queue struct {
	id Queue
	// next is one above the offset of the last message.
	next int64
	runs []run
	// rows are the messages that are not in a file yet.
	rows []row
}

// Index finds the messages of a log. Create it with Open.
type Index struct {
	opts Options
	log  Log

	// filesMu is held while files are written, loaded or removed. It is taken before mu.
	filesMu sync.Mutex

	mu     sync.RWMutex
	queues map[Queue]*queue
	// parts are the files, in the order of the log.
	parts []*part
	// stored is the last entry that is in a file, or before the first one in memory; tip the last
	// entry that is indexed.
	stored, tip ledger.Tip
	// messages counts the rows in memory, keys are their keys, in the order of the log.
	messages int
	keys     []keyRow
	// leftOut counts the messages with unusable topics, queues or offsets.
	leftOut uint64
	// Queries are not answered until entry readyFrom has been indexed again. damaged is the file
	// that forces the index to restart.
	readyFrom raft.Index
	damaged   *part
	// interrupt ends the follower's wait for the log to grow.
	interrupt context.CancelFunc
	// released: the files are closed.
	released bool
	// waiting holds the calls that wait for a queue to grow. progress is closed when tip moves, and
	// is nil if no call waits for that.
	waiting  map[Queue]*waiting
	progress chan struct{}
	// followErr is why indexing has paused, and storeErr why no file can be written.
	followErr, storeErr error

	// cachedBase is the last result of base. It spares most calls a copy of the configuration.
	cachedBase atomic.Pointer[raft.Base]

	follower follower
	// stopped is closed after parseErr was set to a panic of Parse. Indexing can't go on: skipping the entry would
	// lose a message, and Parse depends only on the body, so it would panic again.
	stopped  chan struct{}
	parseErr error

	lock     io.Closer
	flushLog func()
	ctx      context.Context
	cancel   context.CancelFunc
	loops    sync.WaitGroup
	// due wakes the goroutine that writes files.
	due      chan struct{}
	closing  sync.Once
	closeErr error
}

// Open loads the index's existing files and starts indexing the log as it grows. It fails if the
// options are invalid, another index is using the directory, or a file operation fails.
func Open(o Options) (*Index, error) {
	if err := o.validate(); err != nil {
		return nil, err
	}
	o = o.withDefaults()
	x := &Index{
		opts: o, log: o.Log, waiting: map[Queue]*waiting{}, due: make(chan struct{}, 1),
		interrupt: func() {}, flushLog: func() {}, stopped: make(chan struct{}),
	}
	if !o.Manual {
		x.opts.Logger, x.flushLog = logging.Queued(o.Logger)
	}
	x.ctx, x.cancel = context.WithCancel(context.Background())
	if err := x.open(); err != nil {
		x.cancel()
		x.flushLog()
		return nil, fmt.Errorf("topics: opening the index in %s: %w", o.Dir, err)
	}
	if !o.Manual {
		x.loops.Go(x.followLog)
		x.loops.Go(x.storeFiles)
	}
	return x, nil
}

func (x *Index) open() (err error) {
	if err = x.opts.FS.MkdirAll(x.opts.Dir); err != nil {
		return err
	}
	if x.lock, err = x.opts.FS.Lock(path.Join(x.opts.Dir, "LOCK")); err != nil {
		return err
	}
	x.follower.reader = x.log.Ledger().Reader(1)
	for err == nil && !x.follower.begun {
		err = x.restart()
	}
	if err != nil {
		return errors.Join(err, x.release())
	}
	return nil
}

// Close stops the index. It writes the in-memory part of the index to a file if that part covers at
// least an eighth of Options.FileBytes. The next Open then has less of the log to read.
func (x *Index) Close() error {
	x.closing.Do(func() {
		x.cancel()
		x.loops.Wait()
		x.mu.RLock()
		much := uint64(x.tip.End-x.stored.End) >= x.opts.FileBytes/8
		x.mu.RUnlock()
		if much {
			x.filesMu.Lock()
			err := x.store()
			x.filesMu.Unlock()
			if err != nil { // the file can be rebuilt
				x.opts.Logger.Warn("topic index: the newest part is not written, the next start reads it from the log",
					"dir", x.opts.Dir, "err", err)
			}
		}
		x.closeErr = x.release()
		x.flushLog()
	})
	return x.closeErr
}

// release closes the files and unlocks the directory.
func (x *Index) release() error {
	x.mu.Lock()
	x.released = true
	errs := make([]error, 0, len(x.parts)+2)
	for _, p := range x.parts {
		errs = append(errs, p.close())
	}
	x.mu.Unlock()
	return errors.Join(append(errs, x.follower.reader.Close(), x.lock.Close())...)
}

// Status is the state of an Index.
type Status struct {
	// Indexed is the Raft index of the last log entry that has been indexed.
	Indexed raft.Index
	// Queues is the number of queues in the index. The number may include queues whose messages
	// were all trimmed. InMemory is the number of messages that are not in an index file yet. Files
	// is the number of index files.
	Queues, InMemory, Files int
	// LeftOut counts the messages that the index has skipped since Open. A message is skipped if
	// its topic, queue or offset breaks the rules of [Message].
	LeftOut uint64
	// Err is the error that has paused indexing or prevents writing index files, or nil.
	Err error
}

// Status returns the state of the index. It does not block.
func (x *Index) Status() Status {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return Status{Indexed: x.tip.ID.Index, Queues: len(x.queues), InMemory: x.messages, Files: len(x.parts),
		LeftOut: x.leftOut, Err: errors.Join(x.followErr, x.storeErr)}
}

// base returns where the log currently begins.
func (x *Index) base() *raft.Base {
	log := x.log.Ledger()
	id := log.BaseID()
	if b := x.cachedBase.Load(); b != nil && b.ID == id {
		return b
	}
	b := log.Base()
	x.cachedBase.Store(&b)
	return &b
}

// isShortage reports whether an error is temporary: the disk is full, or no more files can be opened.
func isShortage(err error) bool { return errors.Is(err, fs.ErrNoSpace) }
