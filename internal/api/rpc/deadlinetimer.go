package rpc

import "time"

// minTimerWait is the shortest time between two calls of fire.
const minTimerWait = time.Millisecond

// deadlineTimer watches the deadlines of all calls of a connection with one timer. When the
// earliest has passed it calls fire, which ends those calls and sets the timer for the others. It
// is guarded by the lock of the calls.
type deadlineTimer struct {
	fire  func()
	timer *time.Timer
	// at is when the timer fires, zero if it is not set.
	at time.Time
	// minInterval is the shortest time until the next firing, since checking many calls takes long.
	minInterval time.Duration
}

// set makes the timer fire at t or earlier; zero means never.
func (a *deadlineTimer) set(t time.Time) {
	if t.IsZero() || (!a.at.IsZero() && !t.Before(a.at)) {
		return
	}
	a.at = t
	wait := max(time.Until(t), minTimerWait, a.minInterval)
	if a.timer == nil {
		a.timer = time.AfterFunc(wait, a.fire)
	} else {
		a.timer.Reset(wait)
	}
}

// fired must be called at the start of fire, with the number of calls to check.
func (a *deadlineTimer) fired(calls int) {
	a.at, a.minInterval = time.Time{}, 5*time.Duration(calls)*time.Microsecond
}

// stop stops the timer. It may be firing already.
func (a *deadlineTimer) stop() {
	if a.timer != nil {
		a.timer.Stop()
	}
}
