package syncer

import (
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/node/loop"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Client is the replica whose log the syncer writes. Its methods are called on the syncer's goroutines, and must
// not block.
type Client interface {
	// Failed reports whether the replica has stopped. Its batches are then dropped.
	Failed() bool
	// Fail stops the replica, because a write has failed.
	Fail(err error)
	// Flushed says that the log's DurableSeq is up to date.
	Flushed()
	// Send sends messages that have waited for a flush.
	Send(messages []raft.Message)
	// Blocked follows each flush. It says whether batches are kept for lack of space, until [Log.Wake] is called.
	Blocked(blocked bool)
	// TurnEnded follows each turn for which the log was woken.
	TurnEnded()
}

// Log is one log and its way to the disk. Any goroutine may use it.
type Log struct {
	group  raft.GroupID
	ledger *ledger.Ledger
	client Client
	work   *loop.Worklist[*Log]
	listed atomic.Bool
	// queue needs no limit of its own, because the Raft loop accepts no entries while too much is unsynced.
	queue loop.Mailbox[Batch]
	// seq is the last durable output of the core.
	seq loop.Watermark
}

// NewLog returns the way to the disk for a group's log.
func (s *Syncer) NewLog(group raft.GroupID, l *ledger.Ledger, client Client) *Log {
	return &Log{group: group, ledger: l, client: client, work: s.work}
}

// Submit queues a batch after all earlier ones.
func (l *Log) Submit(b Batch) {
	l.queue.Push(b)
	l.Wake()
}

// RunJob queues a batch that has only a job.
func (l *Log) RunJob(job func() error) { l.Submit(Batch{Job: job}) }

// Wake makes the syncer take a turn for this log.
func (l *Log) Wake() { l.work.Add(l) }

// DurableSeq returns the last output of the core that is durable.
func (l *Log) DurableSeq() uint64 { return l.seq.Load() }

// Full reports whether batches pile up.
func (l *Log) Full() bool { return l.queue.Len() >= maxQueuedWrites }

// Discard drops the batches of a replica that closes. Syncer.
func (l *Log) Discard() { clear(l.queue.Take()) }

// Batch is what one turn of a Raft loop hands to the syncer for one group.
type Batch struct {
	// Seq is the core's output that is durable once this batch and all before it are.
	Seq   uint64
	Write ledger.Write
	// Dirty: Write is not empty. written: it is in the files, but not durable yet.
	Dirty, written bool
	// Messages may leave once the batch is durable.
	Messages []raft.Message
	// Job, when not nil, is rare work that must run between writes, on the goroutine that writes the
	// group's files: a trim, or the switch to an installed snapshot.
	Job func() error
	// Frees: the job frees space, and may run ahead of an earlier write that finds none.
	Frees bool
}

// maxQueuedWrites is more batches than ever queue up while the syncer makes progress.
const maxQueuedWrites = 1 << 10
