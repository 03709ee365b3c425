package fault

import (
	"log/slog"
	"sync/atomic"
)

// ErrWrapperPanicked is wrapped by the error of a call in which the user's wrapper of a DB has panicked. It is
// permanent, even if it is also Uncertain, because the same call would panic again.
var ErrWrapperPanicked = Permanent("a wrapper of the DB has failed")

// Callback is a function of the user whose panic may reach no caller. Only its first panic is logged, because it may
// panic on each of many calls. It is safe for concurrent use.
type Callback struct {
	Name   string
	Log    *slog.Logger
	logged atomic.Bool
}

// Run calls f on this goroutine, and returns its panic as an error with the stack.
func (c *Callback) Run(f func()) (err error) {
	defer func() { err = c.Recovered(recover()) }()
	f()
	return nil
}

// Recovered returns the error for a result of recover, or nil for nil. The deferred function must call it, while the
// stack still shows the panic.
func (c *Callback) Recovered(value any) error {
	if value == nil {
		return nil
	}
	err := panicError(value)
	if !c.logged.Swap(true) {
		c.Log.Error("a function of the program has panicked; its further panics are not logged",
			"function", c.Name, "err", err)
	}
	return err
}
