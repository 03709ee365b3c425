package loop

import (
	"sync/atomic"
)

// Watermark is a progress mark that only rises. It is safe for concurrent use.
type Watermark struct{ v atomic.Uint64 }

// Load returns the highest value so far.
func (w *Watermark) Load() uint64 { return w.v.Load() }

// Raise stores v and reports whether that was progress.
func (w *Watermark) Raise(v uint64) bool {
	for old := w.v.Load(); old < v; old = w.v.Load() {
		if w.v.CompareAndSwap(old, v) {
			return true
		}
	}
	return false
}
