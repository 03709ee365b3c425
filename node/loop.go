package node

import (
	"sync"
	"sync/atomic"
	"time"
)

// Loop is one of a node's event loops. By default, each loop has its own goroutine. With
// Options.Manual, a test harness calls each loop's Turn method instead, in any order.
type Loop struct {
	// task is the loop's watchdog task in a running node.
	task watchedTask
	// wake holds at most one token, which signals that there may be work.
	wake chan struct{}
	turn func() (more bool)
	// afterTurn, if set, is called after each turn in a running node.
	afterTurn func()
	// woken counts the tokens of all loops of the node, for a harness; nil in a running node.
	woken *atomic.Int64
	// queued are the functions of betweenTurns. anyQueued saves other turns the lock.
	queued    mailbox[func()]
	anyQueued atomic.Bool
}

// newLoop makes a loop. The watchdog reports it if a step takes longer than timeout: promptStep,
// deviceStep or fillStep.
func (n *Node) newLoop(name string, timeout time.Duration, turn func() bool) *Loop {
	l := &Loop{task: watchedTask{Name: name, Timeout: timeout}, wake: make(chan struct{}, 1)}
	l.turn = func() bool {
		if l.anyQueued.Load() {
			l.runQueued()
		}
		return turn()
	}
	if n.opts.Manual {
		l.woken = &n.woken
	}
	return l
}

// betweenTurns runs f on the loop, once any turn under way has ended. Any goroutine.
func (l *Loop) betweenTurns(f func()) {
	l.queued.push(f)
	l.anyQueued.Store(true)
	l.notify()
}

func (l *Loop) runQueued() {
	l.anyQueued.Store(false)
	queued := l.queued.take()
	for _, f := range queued {
		f()
	}
	clear(queued)
}

// Name returns the loop's name, such as owner-0, syncer or applier. The loop that handles snapshots
// is named "images". The loops that send to a peer n2 are named control-n2, bulk-n2 and image-n2.
func (l *Loop) Name() string { return l.task.Name }

// notify wakes the loop. It never blocks and may be called from any goroutine.
func (l *Loop) notify() {
	select {
	case l.wake <- struct{}{}:
		l.count(1)
	default:
	}
}

func (l *Loop) count(tokens int64) {
	if l.woken != nil {
		l.woken.Add(tokens)
	}
}

// run turns the loop until stop or quit is closed, and then once more, so that nothing that was
// queued before is left behind.
func (l *Loop) run(stop, quit <-chan struct{}) {
	for {
		for l.watchedTurn() {
			select {
			case <-stop:
				return
			case <-quit:
				return
			default:
			}
		}
		select {
		case <-l.wake:
		case <-stop:
			l.watchedTurn()
			return
		case <-quit:
			l.watchedTurn()
			return
		}
	}
}

// watchedTurn runs a turn under the watchdog.
func (l *Loop) watchedTurn() (more bool) {
	l.task.Run(func() { more = l.turn() })
	if l.afterTurn != nil {
		l.afterTurn()
	}
	return more
}

// step tells the watchdog that a turn with several parts makes progress.
func (l *Loop) step() { l.task.Step() }

// mailbox is a queue from any goroutine to one loop.
type mailbox[T any] struct {
	mu           sync.Mutex
	items, spare []T
}

func (q *mailbox[T]) push(item T) {
	q.mu.Lock()
	q.items = append(q.items, item)
	q.mu.Unlock()
}

// pushBelow drops the item if the mailbox has reached the limit.
func (q *mailbox[T]) pushBelow(limit int, item T) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.items) < limit {
		q.items = append(q.items, item)
	}
}

// take empties the mailbox. The result is valid until the next take.
func (q *mailbox[T]) take() []T {
	q.mu.Lock()
	defer q.mu.Unlock()
	clear(q.spare)
	q.items, q.spare = q.spare[:0], q.items
	return q.spare
}

// stage numbers the loops that replicas wait for in worklists.
type stage int

const (
	ownerStage stage = iota
	syncerStage
	applierStage
	provisionerStage
	stages
)

// worklist is the set of replicas that have work for one loop, in the order in which they got it.
type worklist struct {
	stage  stage
	loop   *Loop
	queued mailbox[*replica]
}

// add puts a replica on the list, once, and wakes the loop.
func (w *worklist) add(r *replica) {
	if !r.listed[w.stage].CompareAndSwap(false, true) {
		return
	}
	w.queued.push(r)
	w.loop.notify()
}

// take empties the list. The result is valid until the next take. A replica may be added again at
// once: its flag is cleared before its work is looked at, so nothing that arrives meanwhile is
// missed.
func (w *worklist) take() []*replica {
	taken := w.queued.take()
	for _, r := range taken {
		r.listed[w.stage].Store(false)
	}
	return taken
}

// watermark is a progress mark that only rises. It is safe for concurrent use.
type watermark struct{ v atomic.Uint64 }

func (w *watermark) load() uint64 { return w.v.Load() }

// raise stores v and reports whether that was progress.
func (w *watermark) raise(v uint64) bool {
	for old := w.v.Load(); old < v; old = w.v.Load() {
		if w.v.CompareAndSwap(old, v) {
			return true
		}
	}
	return false
}
