package fault

import (
	"context"
	"sync"
	"time"
)

// Alarm shares one periodic check among any number of waiting calls, which cost nothing while it
// succeeds. It has no timer while nobody waits. It is safe for concurrent use.
type Alarm struct {
	interval time.Duration
	check    func() error

	mu        sync.Mutex
	listeners map[*listener]struct{}
	timer     *time.Timer
}

type listener struct {
	notify func(error)
	// from is when the listener has waited for one interval.
	from time.Time
}

// NewAlarm returns an alarm for a check that does not block.
func NewAlarm(interval time.Duration, check func() error) *Alarm {
	return &Alarm{interval: interval, check: check, listeners: map[*listener]struct{}{}}
}

// Listen passes the error of each failed check to notify, from one interval after the call until stop
// is called. notify must neither block nor use the alarm.
func (a *Alarm) Listen(notify func(error)) (stop func()) {
	l := &listener{notify, time.Now().Add(a.interval)}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.listeners[l] = struct{}{}
	if len(a.listeners) == 1 {
		a.timer = time.AfterFunc(a.interval, a.ring)
	}
	return func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		delete(a.listeners, l)
		if len(a.listeners) == 0 {
			a.timer.Stop()
		}
	}
}

func (a *Alarm) ring() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.listeners) == 0 {
		return
	}
	a.timer.Reset(a.interval)
	err := a.check()
	if err == nil {
		return
	}
	now := time.Now()
	for l := range a.listeners {
		if !now.Before(l.from) {
			l.notify(err)
		}
	}
}

// Guard is like the function [Guard], with the alarm's check.
func (a *Alarm) Guard(ctx context.Context, do func(context.Context) error) error {
	guarded, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer a.Listen(cancel)()
	defer time.AfterFunc(a.interval, func() { // The shared check can come up to an interval later.
		if reason := a.check(); reason != nil {
			cancel(reason)
		}
	}).Stop()
	return runGuarded(ctx, guarded, do)
}
