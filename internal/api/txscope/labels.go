package txscope

import (
	"runtime/pprof"
	"unsafe"
)

// A consumer's handler may wait for a goroutine that it has started without its context. Profiler labels are the only
// state that a goroutine inherits, so they tell such a goroutine from those of other callers. As in stack.go, no
// committed result may depend on the answer.

// goroutineLabels returns the caller's set of labels, which is only compared. Package pprof has no getter, but the
// runtime keeps this one for other modules (go.dev/issue/67401).
//
//go:linkname goroutineLabels runtime/pprof.runtime_getProfLabel
func goroutineLabels() unsafe.Pointer

// Label gives the caller's goroutine, and those that it starts from now on, a set of labels that is unique to a.
func (a *Attempt) Label() {
	pprof.SetGoroutineLabels(pprof.WithLabels(a.Context, pprof.Labels("ledgerkv", "handler")))
	a.labels = goroutineLabels()
}

// Unlabel gives the caller's goroutine the labels of a.Context, as the end of pprof.Do does.
func (a *Attempt) Unlabel() { pprof.SetGoroutineLabels(a.Context) }

// IsCaller reports whether the caller is the function of a, even in a nested Update, or a goroutine that this has
// started. REQUIRES: a.Label has returned.
func (a *Attempt) IsCaller() bool {
	if goroutineLabels() == a.labels {
		return true
	}
	// The function may have set labels of its own.
	return running.innermost(func(other *Attempt) bool { return other == a }) != nil
}
