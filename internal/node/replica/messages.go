package replica

import (
	"context"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
)

// A goroutine that needs something of the Raft loop or the snapshots loop sends it a message, and never touches its
// state. Each mailbox keeps its order. It needs no limit, as only a few messages can be under way for each peer,
// transfer and waiting caller. Proposals, reads and the peers' Raft messages have bounded queues of their own.
//
//   - messages_raft.go: to the Raft loop, about peers, leadership, callers' requests and the replica's life.
//   - messages_raft_log.go: to the Raft loop, about retention and snapshots.
//   - messages_snapshots.go: to the snapshots loop, about snapshots, state machines and reads of the log.
//   - messages_repair.go: to the snapshots loop, about repairs.

// raftMessage is a message to one replica's Raft loop. It is also handled if the replica has stopped, because a caller
// may be waiting. So a message that would make a stopped core act checks [Replica.Failed].
type raftMessage interface{ handle(d *driver) }

// tell queues a message for the Raft loop. Any goroutine.
func (r *Replica) tell(m raftMessage) {
	r.control.Push(m)
	r.raftLoop.work.Add(r)
}

// snapshotsMessage is a message to the snapshots loop.
type snapshotsMessage interface{ handle(s *snapshots) }

// tell queues a message for the snapshots loop. Any goroutine.
func (s *snapshots) tell(m snapshotsMessage) {
	s.events.Push(m)
	s.loop.Notify()
}

// question is a message to the Raft loop whose sender waits for an answer. A stopped replica answers with its error.
type question[T any] interface{ answer(d *driver) (T, error) }

// reply is the answer to a question.
type reply[T any] struct {
	value T
	err   error
}

// posed is a question on its way.
type posed[T any] struct {
	question question[T]
	replies  chan<- reply[T]
}

func (m posed[T]) handle(d *driver) {
	if failure := d.r.Failure.Load(); failure != nil {
		m.replies <- reply[T]{err: failure}
		return
	}
	value, err := m.question.answer(d)
	m.replies <- reply[T]{value, err}
}

// pose queues a question for the Raft loop, and returns the channel that receives the reply. Any goroutine.
func (r *Replica) pose[T any](q question[T]) <-chan reply[T] {
	replies := make(chan reply[T], 1) // The loop must not wait for a sender that has given up.
	r.tell(posed[T]{q, replies})
	return replies
}

// query poses a question and waits for the reply. If ctx ends or the node closes first, the Raft loop may still act on
// the question.
func (g *Group) query[T any](ctx context.Context, q question[T]) (value T, err error) {
	if err := g.usable(); err != nil {
		return value, err
	}
	select {
	case a := <-g.r.pose(q):
		return a.value, a.err
	case <-g.r.Node.Stop:
		return value, config.ErrClosed
	case <-ctx.Done():
		return value, ctx.Err()
	}
}
