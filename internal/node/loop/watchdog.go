package loop

import (
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
)

// watchdogInterval is how often the watchdog checks.
const watchdogInterval = time.Second

// Task is a loop or hook that the watchdog watches.
type Task struct {
	Name string
	// Timeout is how long a step may take.
	Timeout time.Duration
	// working counts the turns or calls in progress. steps counts those that have ended, and the
	// steps within a turn. The task's goroutine writes them, and the watchdog reads them.
	working atomic.Int32
	steps   atomic.Uint64
	// stalled is how long there has been no step, a time.Duration; 0 until Timeout has passed.
	// Written by the watchdog; any goroutine may read it.
	stalled atomic.Int64

	// seen is the value of steps at the last check, and waits the number of consecutive checks at
	// which it was unchanged. Watchdog only.
	seen  uint64
	waits int
}

// Run calls f as one watched turn or call.
func (t *Task) Run(f func()) {
	t.working.Add(1)
	defer func() {
		t.steps.Add(1)
		t.working.Add(-1)
	}()
	f()
}

// Step reports progress within a turn.
func (t *Task) Step() { t.steps.Add(1) }

// Working reports whether a turn or call is in progress.
func (t *Task) Working() bool { return t.working.Load() > 0 }

// Stalled returns for how long the task has made no progress; 0 until its Timeout has passed.
func (t *Task) Stalled() time.Duration { return time.Duration(t.stalled.Load()) }

// Watchdog detects loops that stall. It has a goroutine of its own, which waits for none of them.
// It counts checks, not time, so that loops don't count as stalled after the whole process was
// stopped.
type Watchdog struct {
	Log *slog.Logger
	// Excused reports whether a task is allowed to make no progress. Both fields are required.
	Excused func(*Task) bool

	mu    sync.Mutex
	tasks []*Task

	stop    chan struct{} // nil until Start
	stopped sync.WaitGroup
}

// Watch adds a task. unwatch removes it.
func (w *Watchdog) Watch(t *Task) (unwatch func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.tasks = append(w.tasks, t)
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.tasks = slices.DeleteFunc(w.tasks, func(x *Task) bool { return x == t })
	}
}

// Start begins to check the tasks every watchdogInterval.
func (w *Watchdog) Start() {
	w.stop = make(chan struct{})
	w.stopped.Go(func() {
		t := time.NewTimer(clock.UntilShared(watchdogInterval))
		defer t.Stop()
		for {
			select {
			case <-t.C:
				w.Check()
				t.Reset(clock.UntilShared(watchdogInterval))
			case <-w.stop:
				return
			}
		}
	})
}

// Close stops the checks, if they were started, and waits for their goroutine.
func (w *Watchdog) Close() {
	if w.stop != nil {
		close(w.stop)
		w.stopped.Wait()
		w.stop = nil
	}
}

// Check checks every task once.
func (w *Watchdog) Check() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, t := range w.tasks {
		if steps := t.steps.Load(); t.working.Load() == 0 || steps != t.seen || w.Excused(t) {
			t.seen, t.waits = steps, 0
		} else {
			t.waits++
		}
		took := time.Duration(t.waits) * watchdogInterval
		if took <= t.Timeout {
			took = 0
		}
		was := time.Duration(t.stalled.Swap(int64(took)))
		switch {
		case took > 0 && was == 0:
			w.Log.Error("a loop of this node has stalled and blocks its callers; a goroutine profile shows where",
				"loop", t.Name, "for", took)
		case took == 0 && was > 0:
			w.Log.Info("the stalled loop has resumed", "loop", t.Name, "after", was)
		}
	}
}

// Tasks returns the tasks that are watched, in the order in which they were added.
func (w *Watchdog) Tasks() []*Task {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.tasks)
}
