package loop

import (
	"slices"
	"sync"
)

// Mailbox is a queue from any goroutine to one loop.
type Mailbox[T any] struct {
	mu           sync.Mutex
	items, spare []T
}

// Push adds an item. It does not wake the loop.
func (q *Mailbox[T]) Push(item T) {
	q.mu.Lock()
	q.items = append(q.items, item)
	q.mu.Unlock()
}

// PushBelow drops the item if the mailbox has reached the limit.
func (q *Mailbox[T]) PushBelow(limit int, item T) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.items) < limit {
		q.items = append(q.items, item)
	}
}

// Take empties the mailbox. The result is valid until the next Take.
func (q *Mailbox[T]) Take() []T {
	q.mu.Lock()
	defer q.mu.Unlock()
	clear(q.spare)
	q.items, q.spare = q.spare[:0], q.items
	return q.spare
}

// Len returns the number of queued items.
func (q *Mailbox[T]) Len() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.items)
}

// PutBack returns items that were taken, ahead of those that have come since.
func (q *Mailbox[T]) PutBack(items []T) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.items = slices.Concat(items, q.items)
}
