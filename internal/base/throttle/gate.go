package throttle

import (
	"context"
	"errors"
	"io/fs"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
)

// Lane is a kind of request. Each has its own queue, so that none can starve another.
type Lane int

const (
	// Transfer and Delete are the lanes of bulk requests.
	Transfer Lane = iota
	Delete
	// Prompt is for requests that are few, and that others wait for. They have no queue.
	Prompt
)

// MaxRequests limits the running requests in each lane of bulk requests.
const MaxRequests = 64

const (
	maxAttempts = 10
	// The pause after a failure doubles until a request succeeds.
	minPause = 50 * time.Millisecond
	maxPause = time.Second
	// A storage that throttles serves some requests. One that fails all for downAfter is down, and holding requests
	// back would only delay their errors.
	downAfter = 3 * time.Second
	// forgetAfter is the time without a failure after which the limit is MaxRequests again.
	forgetAfter = 10 * time.Second
)

// Gate admits requests. A failure halves the number that may run and pauses them, and successes slowly raise it again.
// Storages have no common error for throttling, so any error counts that does not name another cause.
//
// The zero value is ready, and safe for concurrent use.
type Gate struct {
	mu    sync.Mutex
	lanes [Prompt]queue
	// window and pause were set at slowedAt. No bulk request begins before resumeAt.
	window             float64
	pause              time.Duration
	slowedAt, resumeAt time.Time
	// servedAt is when a bulk request last succeeded. failingSince is the first failure of one since then, or zero.
	servedAt, failingSince time.Time
}

type queue struct {
	running int
	waiting []chan struct{}
}

// Do calls request when its turn has come, and repeats it if it seems to have been throttled.
func (g *Gate) Do(ctx context.Context, lane Lane, request func(context.Context) error) error {
	var refusal error
	for attempt := 1; ; attempt++ {
		again, err := g.try(ctx, lane, request)
		if refusal != nil && err != nil && ctx.Err() != nil {
			return errors.Join(refusal, err) // The deadline alone would not name the cause.
		}
		if !again || attempt == maxAttempts {
			return err
		}
		refusal = err
		if clock.Sleep(ctx, min(minPause<<(attempt-1), maxPause)) != nil {
			return errors.Join(err, ctx.Err())
		}
	}
}

func (g *Gate) try(ctx context.Context, lane Lane, request func(context.Context) error) (again bool, err error) {
	if lane != Prompt {
		turn := g.enter(lane)
		defer g.leave(lane, turn)
		if err := g.await(ctx, turn); err != nil {
			return false, err
		}
	}
	began := time.Now()
	err = request(OnRefused(ctx, func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.slowDown(began)
	}))
	if ctx.Err() != nil {
		return false, err
	}
	return g.note(lane, began, err), err
}

// enter returns a channel that is closed once the request has a place in its lane.
func (g *Gate) enter(lane Lane) chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	turn := make(chan struct{})
	g.lanes[lane].waiting = append(g.lanes[lane].waiting, turn)
	g.admit()
	return turn
}

func (g *Gate) await(ctx context.Context, turn chan struct{}) error {
	for admitted := false; !admitted; {
		select {
		case <-turn:
			admitted = true
		case <-time.After(forgetAfter): // Requests that hang may fill a lane whose limit has lapsed since.
			g.mu.Lock()
			g.admit()
			g.mu.Unlock()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	g.mu.Lock()
	pause := time.Until(g.resumeAt)
	g.mu.Unlock()
	if pause <= 0 {
		return nil
	}
	return clock.Sleep(ctx, pause)
}

func (g *Gate) leave(lane Lane, turn chan struct{}) {
	g.mu.Lock()
	defer g.mu.Unlock()
	q := &g.lanes[lane]
	if i := slices.Index(q.waiting, turn); i >= 0 {
		q.waiting = slices.Delete(q.waiting, i, i+1)
	} else {
		q.running--
	}
	g.admit()
}

// forget, admit, isDown and slowDown require mu.
func (g *Gate) forget() {
	if time.Since(g.slowedAt) >= forgetAfter || g.isDown() {
		g.window = MaxRequests
		g.resumeAt = time.Time{}
	}
}

func (g *Gate) admit() {
	g.forget()
	for i := range g.lanes {
		for q := &g.lanes[i]; len(q.waiting) > 0 && q.running < int(g.window); q.running++ {
			close(q.waiting[0])
			q.waiting = q.waiting[1:]
		}
	}
}

func (g *Gate) isDown() bool {
	return !g.failingSince.IsZero() && time.Since(g.failingSince) >= downAfter
}

func (g *Gate) slowDown(began time.Time) {
	if began.Before(g.slowedAt) || g.isDown() { // Requests that were sent together fail together.
		return
	}
	g.forget()
	running := max(g.lanes[Transfer].running, g.lanes[Delete].running)
	if running > 0 {
		g.window = min(g.window, float64(running))
	}
	g.window = max(g.window/2, 1)
	g.pause = min(max(2*g.pause, minPause), maxPause)
	g.slowedAt = time.Now()
	g.resumeAt = g.slowedAt.Add(g.pause/2 + rand.N(g.pause)) // Other nodes were refused at the same moment.
}

// note records the outcome of a request, and reports whether to repeat it.
func (g *Gate) note(lane Lane, began time.Time, err error) (again bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case err == nil && lane != Prompt:
		g.servedAt = time.Now()
		g.failingSince = time.Time{}
		g.pause = 0
		g.window = min(g.window+0.5/g.window, MaxRequests)
		return false
	case !mayBeThrottling(err):
		return false
	case lane == Prompt:
		if time.Since(g.servedAt) >= downAfter {
			return false // This node's bulk requests are not the cause.
		}
		g.slowDown(began)
		return true
	}
	if g.failingSince.IsZero() {
		g.failingSince = time.Now()
	}
	g.slowDown(began)
	return !g.isDown()
}

// mayBeThrottling is false for a timeout, because the caller has to know that the request may still take effect.
func mayBeThrottling(err error) bool {
	others := []error{fs.ErrNotExist, fs.ErrPermission, errors.ErrUnsupported, context.DeadlineExceeded, context.Canceled}
	return err != nil && !slices.ContainsFunc(others, func(other error) bool { return errors.Is(err, other) })
}
