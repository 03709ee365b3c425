package monitor

import (
	"context"
	"sync"
)

// sharedCall lets scrapes share a call that may wait for the disk, so that a stalled disk holds only
// one goroutine. The zero value is ready.
//
// The call is not one of the monitor's jobs: a host closes its monitor before it hands over its
// leadership, which must not wait for the disk.
type sharedCall[T any] struct {
	mu     sync.Mutex
	latest *call[T]
}

// call is one run of a sharedCall. The other fields are valid once done is closed.
type call[T any] struct {
	done   chan struct{}
	result T
	err    error
}

// start runs f in the background, or returns the call that is still running.
func (s *sharedCall[T]) start(f func() (T, error)) *call[T] {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.latest == nil || s.latest.finished() {
		c := &call[T]{done: make(chan struct{})}
		s.latest = c
		go func() {
			defer close(c.done)
			c.result, c.err = f()
		}()
	}
	return s.latest
}

func (c *call[T]) finished() bool {
	select {
	case <-c.done:
		return true
	default:
		return false
	}
}

// await returns the result, or nil if c is nil, has failed or is still running when ctx ends.
func (c *call[T]) await(ctx context.Context) *T {
	if c == nil {
		return nil
	}
	select {
	case <-c.done:
	case <-ctx.Done():
	}
	if !c.finished() || c.err != nil {
		return nil
	}
	return &c.result
}
