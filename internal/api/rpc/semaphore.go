package rpc

import (
	"slices"
	"sync"
)

// semaphore limits the bytes that a client queues. take waits while too few are left. Groups then take turns, so
// that one group's backlog doesn't hold up the others, and each group's claims are served in order of arrival.
type semaphore struct {
	mu      sync.Mutex
	size    int
	left    int
	waiting []*claim
}

type claim struct {
	n     int
	group string
	// round orders the waiting claims. A group has one claim in each round.
	round int
	ready chan struct{}
}

func newSemaphore(size int) *semaphore { return &semaphore{size: size, left: size} }

// try is take without waiting.
func (b *semaphore) try(n int) (int, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.grab(min(n, b.size))
}

// grab takes n bytes if they are available and there are no waiters. REQUIRES: mu.
func (b *semaphore) grab(n int) (int, bool) {
	if len(b.waiting) > 0 || b.left < n {
		return 0, false
	}
	b.left -= n
	return n, true
}

// take waits for n bytes, at most the whole size, and takes them. It returns their number, for
// give, or false once stop or cancel is closed; either may be nil.
func (b *semaphore) take(n int, group string, stop, cancel <-chan struct{}) (int, bool) {
	n = min(n, b.size)
	b.mu.Lock()
	if took, ok := b.grab(n); ok {
		b.mu.Unlock()
		return took, true
	}
	c := &claim{n: n, group: group, ready: make(chan struct{})}
	b.enqueue(c)
	b.mu.Unlock()
	select {
	case <-c.ready:
		return n, true
	case <-stop:
	case <-cancel:
	}
	b.withdraw(c)
	return 0, false
}

// enqueue adds a claim to the first round after those of its group. It never joins the round that is being served,
// or that round might never end. REQUIRES: mu.
func (b *semaphore) enqueue(c *claim) {
	for _, earlier := range slices.Backward(b.waiting) {
		c.round = earlier.round + 1
		if earlier.group == c.group {
			break
		}
	}
	at, _ := slices.BinarySearchFunc(b.waiting, c.round+1, func(c *claim, round int) int { return c.round - round })
	b.waiting = slices.Insert(b.waiting, at, c)
}

// withdraw removes a claim, granted or not.
func (b *semaphore) withdraw(c *claim) {
	b.mu.Lock()
	defer b.mu.Unlock()
	select {
	case <-c.ready:
		b.left += c.n
	default:
		for i, w := range b.waiting {
			if w == c {
				b.waiting = append(b.waiting[:i], b.waiting[i+1:]...)
				break
			}
		}
	}
	b.grant()
}

// give releases n bytes.
func (b *semaphore) give(n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.left += n
	b.grant()
}

func (b *semaphore) grant() {
	for len(b.waiting) > 0 && b.waiting[0].n <= b.left {
		c := b.waiting[0]
		b.waiting = b.waiting[1:]
		b.left -= c.n
		close(c.ready)
	}
}
