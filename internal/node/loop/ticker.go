package loop

import (
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/raft"
)

// Ticker paces the ticks of a running node. Waking a sleeping process costs far more than the work
// of a tick, so the ticker sleeps through the ticks at which nothing is due and then runs them
// together. Work that is due sooner requests a tick with WakeBy or WakeAtNextTick.
//
// No request is missed: a caller publishes its work before it asks, and the ticker forgets the
// requests before it looks for work. Under Options.Manual it is not started and ignores requests.
type Ticker struct {
	now      func() raft.Monotonic
	interval time.Duration
	// Longest is the number of ticks in the longest sleep.
	Longest int
	// earliest is the earliest raft.Monotonic that was requested during this sleep. Written under mu.
	earliest atomic.Int64

	mu    sync.Mutex
	timer *time.Timer // nil until Start
	// The sleep began at the tick at from, and ends after planned ticks.
	from    time.Time
	planned int
}

// NewTicker returns a ticker that sleeps for at most longest, and for at least one interval.
func NewTicker(now func() raft.Monotonic, interval, longest time.Duration) *Ticker {
	return &Ticker{now: now, interval: interval, Longest: max(1, int(longest/interval))}
}

// Start begins a sleep of one tick. The channel receives a value at the end of each sleep.
func (t *Ticker) Start() <-chan time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.from, t.planned, t.timer = time.Now(), 1, time.NewTimer(t.interval)
	return t.timer.C
}

// Next begins the next sleep and returns the number of ticks in the last one. Ticks by which it
// ended late are dropped, so that time does not count while the process is stopped.
func (t *Ticker) Next() (ticks int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	ticks = t.planned
	t.from = t.from.Add(time.Since(t.from).Truncate(t.interval))
	t.earliest.Store(int64(raft.Forever))
	t.plan(t.Longest)
	return ticks
}

// plan ends the sleep after a number of ticks. mu is held.
func (t *Ticker) plan(ticks int) {
	t.planned = ticks
	t.timer.Reset(time.Duration(ticks)*t.interval - time.Since(t.from))
}

// WakeBy ends the sleep no later than the first tick from the given time on. Any goroutine.
func (t *Ticker) WakeBy(at raft.Monotonic) {
	if int64(at) >= t.earliest.Load() {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.timer == nil {
		return
	}
	t.earliest.Store(min(t.earliest.Load(), int64(at)))
	now := t.now()
	if at >= now.Add(time.Duration(t.Longest)*t.interval) {
		return
	}
	sleep := time.Since(t.from) + max(at, now).Sub(now)
	if ticks := max(1, int((sleep+t.interval-1)/t.interval)); ticks < t.planned {
		t.plan(ticks)
	}
}

// WakeAtNextTick ends the sleep at the next tick. Any goroutine.
func (t *Ticker) WakeAtNextTick() { t.WakeBy(math.MinInt64) }

// Follow requests a tick for a loop's next timer after each of its turns. The loop stores that time
// in due, as a raft.Monotonic.
func (t *Ticker) Follow(l *Loop, due *atomic.Int64) {
	l.afterTurn = func() { t.WakeBy(raft.Monotonic(due.Load())) }
}
