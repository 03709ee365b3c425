package process

import (
	"context"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/loop"
	"github.com/ledgerkv/ledgerkv/raft"
)

// ElectionTimeout returns the election timeout that is in effect.
func (n *Process) ElectionTimeout() time.Duration { return n.Opts.ElectionTimeout }

// ElectionTicks returns the election timeout in ticks.
func (n *Process) ElectionTicks() uint64 {
	return uint64(n.Opts.ElectionTimeout / n.Opts.TickInterval)
}

// TicksAfter returns the time a number of ticks after since.
func (n *Process) TicksAfter(since raft.Monotonic, ticks int) raft.Monotonic {
	return since + raft.Monotonic(ticks)*raft.Monotonic(n.Opts.TickInterval)
}

// UnixSeconds returns the wall clock's time in seconds since 1970, and at least 0.
func (n *Process) UnixSeconds() uint64 {
	return uint64(max(0, n.Opts.Clock.Wall()/int64(time.Second)))
}

// Pause waits between two attempts or polls. It fails if ctx is done or the node is closed.
func (n *Process) Pause(ctx context.Context) error {
	select {
	case <-time.After(n.Opts.TickInterval):
	case <-ctx.Done():
	case <-n.Stop:
		return config.ErrClosed
	}
	return ctx.Err()
}

// StartTicker calls run with the number of ticks that have passed, until the node closes.
func (n *Process) StartTicker(run func(ticks int)) {
	task := &loop.Task{Name: "ticker", Timeout: PromptStep}
	n.Watchdog.Watch(task)
	woken := n.Ticker.Start()
	n.Stopped.Go(func() {
		for {
			select {
			case <-woken:
				task.Run(func() { run(n.Ticker.Next()) })
			case <-n.Stop:
				return
			}
		}
	})
}

// newTicker bounds a sleep so that periodic work, which requests no ticks, keeps its pace: peers get
// their heartbeats, and a delay of one sleep is small against an election timeout.
func newTicker(o *config.Options) *loop.Ticker {
	longest := min(o.HeartbeatInterval, o.ElectionTimeout/7, LagInterval)
	return loop.NewTicker(o.Clock.Monotonic, o.TickInterval, longest)
}

// CurrentTick returns the number of ticks since admission.
func (n *Process) CurrentTick() uint64 { return n.ticks.Load() }

// CountTick begins the next tick, and returns its number. Ticker.
func (n *Process) CountTick() uint64 { return n.ticks.Add(1) }

// WantTick keeps the ticker from sleeping through the next tick.
func (n *Process) WantTick() { n.Ticker.WakeAtNextTick() }

// LagInterval is how often the ticker samples the progress of each replica.
const LagInterval = 100 * time.Millisecond

// RetryTicks is the interval at which loops retry work that ran out of space.
const RetryTicks = 16
