package archive

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
)

// A system call can't be interrupted, and on NFS it blocks for as long as the server is silent. So each call of a
// directory runs on a goroutine of its own, which its caller may abandon.

const (
	// maxDirCalls limits the threads and buffers that a silent server can hold for one archive.
	maxDirCalls = 64
	// abandonAfter lets a canceled call finish on a working disk, so that nothing writes there after a Close.
	abandonAfter = 500 * time.Millisecond
	slotPoll     = 20 * time.Millisecond
)

// dirCalls counts the running calls by directory, and fileChanges the renames and removals by file. They are not
// fields, because two results of Dir for one path must be equal (kv.Host.Reload compares them) and share the limits.
var dirCalls, fileChanges slots

// slots is a semaphore for each path. It polls, since callers in different synctest bubbles can't share a channel.
type slots struct {
	mu    sync.Mutex
	taken map[string]int
}

func (s *slots) take(ctx context.Context, path string, limit int) error {
	for !s.tryTake(path, limit) {
		if err := clock.Sleep(ctx, slotPoll); err != nil {
			return fmt.Errorf("archive: earlier calls on %s have not returned: %w", path, err)
		}
	}
	return nil
}

func (s *slots) tryTake(path string, limit int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.taken[path] >= limit {
		return false
	}
	if s.taken == nil {
		s.taken = map[string]int{}
	}
	s.taken[path]++
	return true
}

func (s *slots) release(path string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.taken[path]--
	if s.taken[path] == 0 {
		delete(s.taken, path)
	}
}

// abandonable passes the path of a name to call. It returns soon after ctx ends, even if call does not.
func abandonable[T any](ctx context.Context, d directory, name string, call func(string) (T, error)) (T, error) {
	var none, result T
	file, err := d.path(ctx, name)
	if err != nil {
		return none, err
	}
	if err := dirCalls.take(ctx, d.root, maxDirCalls); err != nil {
		return none, err
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer dirCalls.release(d.root)
		result, err = call(file)
		err = explainDenial(file, err)
	}()
	select {
	case <-done:
		return result, err
	case <-ctx.Done():
	}
	select {
	case <-done:
		return result, err
	case <-time.After(abandonAfter):
		return none, fmt.Errorf("archive: the file system of %s does not respond: %w", d.root, ctx.Err())
	}
}

// inOrder runs the step that replaces or removes a file. An abandoned call must not undo a later one, so either it
// never begins that step, or the later call waits for it.
func inOrder(ctx context.Context, file string, change func() error) error {
	if err := fileChanges.take(ctx, file, 1); err != nil {
		return err
	}
	defer fileChanges.release(file)
	if err := ctx.Err(); err != nil {
		return err
	}
	return change()
}
