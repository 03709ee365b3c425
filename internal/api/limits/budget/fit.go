package budget

import (
	"math"
	"time"
)

const (
	// fitInterval is how often a budget that is in use looks at the free memory.
	fitInterval = time.Second
	// leastFree is what the pools are sized for even if less is free. It lets a full store return its largest value.
	leastFree = 12 << 20
	// requestShare is the part of the free memory that requests get. It is small, because the log and the engine
	// make further copies of a write.
	requestShare  = 6
	leastRequests = 4 << 20
)

// FitTo keeps the pools of requests and answers within the bytes that free returns, where 0 means no limit.
// REQUIRES: b is not in use yet.
func (b *Budget) FitTo(free func() int64) { b.measure = free }

// fit resizes the pools if that is due. It runs for each request, so that an idle node has no timer for it.
func (b *Budget) fit() {
	if b.measure == nil {
		return
	}
	last := b.fittedAt.Load()
	if last != nil && time.Since(*last) < fitInterval {
		return
	}
	if !b.fittedAt.CompareAndSwap(last, new(time.Now())) {
		return
	}
	free := b.measure()
	b.mu.Lock()
	defer b.mu.Unlock()
	b.free = math.MaxInt
	if free > 0 {
		b.free = int(min(max(free, leastFree), math.MaxInt))
	}
	b.sizePools()
}
