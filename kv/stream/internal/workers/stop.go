package workers

import (
	"context"
	"sync"
	"time"
)

// An embedded store that closes waits two seconds for Run. Within that time, handlers are interrupted and then
// abandoned, and their jobs are handed back.
const (
	interruptOnClose = time.Second
	abandonOnClose   = 1500 * time.Millisecond
)

// stopSignals are the stages of a clean stop.
type stopSignals struct {
	// stop asks to start no further handler, and interrupt to cancel the running ones.
	stop, interrupt <-chan struct{}
	// abandon asks not to wait for handlers that ignore their context.
	abandon <-chan struct{}
}

// watchForStop returns a context that ends with ctx or open, and the signals that follow. With a timeout of 0, only
// the end of open interrupts handlers. The caller must call release.
func watchForStop(ctx, open context.Context, timeout time.Duration) (_ context.Context, _ stopSignals, release func()) {
	stopping, stop := context.WithCancel(ctx)
	interrupted, interrupt := context.WithCancel(context.Background())
	abandoned, abandon := context.WithCancel(context.Background())
	released := make(chan struct{})
	var timers sync.WaitGroup
	after := func(start context.Context, delay time.Duration, signal context.CancelFunc) {
		timers.Go(func() {
			defer signal()
			select {
			case <-start.Done():
			case <-released:
			}
			select {
			case <-time.After(delay):
			case <-released:
			}
		})
	}
	after(open, 0, stop)
	after(open, interruptOnClose, interrupt)
	after(open, abandonOnClose, abandon)
	if timeout > 0 {
		after(stopping, timeout, interrupt)
	}
	return stopping, stopSignals{stopping.Done(), interrupted.Done(), abandoned.Done()}, func() {
		close(released)
		timers.Wait()
	}
}
