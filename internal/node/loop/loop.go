package loop

import (
	"sync/atomic"
	"time"
)

// Loop is one of a node's event loops. By default, each loop has its own goroutine. With
// Options.Manual, a test harness calls each loop's Turn method instead, in any order.
type Loop struct {
	// Task is the loop's watchdog task in a running node.
	Task Task
	// wake holds at most one token, which signals that there may be work.
	wake chan struct{}
	turn func() (more bool)
	// afterTurn, if set, is called after each turn in a running node.
	afterTurn func()
	// woken counts the tokens of all loops of the node, for a harness; nil in a running node.
	woken *atomic.Int64
	// queued are the functions of BetweenTurns. anyQueued saves other turns the lock.
	queued    Mailbox[func()]
	anyQueued atomic.Bool
}

// New makes a loop. The watchdog reports it if a step takes longer than timeout. woken, unless nil, counts the
// loops that have been woken.
func New(name string, timeout time.Duration, turn func() bool, woken *atomic.Int64) *Loop {
	l := &Loop{Task: Task{Name: name, Timeout: timeout}, wake: make(chan struct{}, 1), woken: woken}
	l.turn = func() bool {
		if l.anyQueued.Load() {
			l.runQueued()
		}
		return turn()
	}
	return l
}

// BetweenTurns runs f on the loop, once any turn under way has ended. Any goroutine.
func (l *Loop) BetweenTurns(f func()) {
	l.queued.Push(f)
	l.anyQueued.Store(true)
	l.Notify()
}

func (l *Loop) runQueued() {
	l.anyQueued.Store(false)
	queued := l.queued.Take()
	for _, f := range queued {
		f()
	}
	clear(queued)
}

// Name returns the loop's name, such as owner-0, syncer or applier. The loop that handles snapshots
// is named "images". The loops that send to a peer n2 are named control-n2, bulk-n2 and image-n2.
func (l *Loop) Name() string { return l.Task.Name }

// Notify wakes the loop. It never blocks and may be called from any goroutine.
func (l *Loop) Notify() {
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

// Run turns the loop until stop or quit is closed, and then once more, so that nothing that was
// queued before is left behind.
func (l *Loop) Run(stop, quit <-chan struct{}) {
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
	l.Task.Run(func() { more = l.turn() })
	if l.afterTurn != nil {
		l.afterTurn()
	}
	return more
}

// Step tells the watchdog that a turn with several parts makes progress.
func (l *Loop) Step() { l.Task.Step() }

// Ready reports whether the loop may have work to do: that is, whether it has been woken since the
// last call of [Loop.Turn] began.
func (l *Loop) Ready() bool { return len(l.wake) > 0 }

// Turn does a bounded amount of the loop's pending work, and reports whether work remains. Turn is
// safe to call when there is no work.
func (l *Loop) Turn() bool {
	select {
	case <-l.wake:
		l.count(-1)
	default:
	}
	more := l.turn()
	if more {
		l.Notify()
	}
	return more
}
