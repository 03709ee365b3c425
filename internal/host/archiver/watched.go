package archiver

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/kv/archive"
)

// stuckAfter is how long a call may take before the archive counts as stuck.
const stuckAfter = 5 * time.Second

// watchedStorage tells an archive that is stuck from a backup that is only slow.
type watchedStorage struct {
	storage archive.Storage
	// stuck counts the running calls that have taken longer than stuckAfter.
	stuck atomic.Int32
}

func (s *watchedStorage) isStuck() bool { return s.stuck.Load() > 0 }

// watch begins a call, and returns the function that ends it.
func (s *watchedStorage) watch() (end func()) {
	timer := time.AfterFunc(stuckAfter, func() { s.stuck.Add(1) })
	return func() {
		if !timer.Stop() {
			s.stuck.Add(-1)
		}
	}
}

func (s *watchedStorage) Put(ctx context.Context, name string, data []byte) error {
	defer s.watch()()
	return s.storage.Put(ctx, name, data)
}

func (s *watchedStorage) Get(ctx context.Context, name string) ([]byte, error) {
	defer s.watch()()
	return s.storage.Get(ctx, name)
}

func (s *watchedStorage) List(ctx context.Context, dir string) ([]string, error) {
	defer s.watch()()
	return s.storage.List(ctx, dir)
}

func (s *watchedStorage) Sizes(ctx context.Context, dir string) (map[string]int64, error) {
	sizer, ok := s.storage.(archive.Sizer)
	if !ok {
		return nil, errors.ErrUnsupported
	}
	defer s.watch()()
	return sizer.Sizes(ctx, dir)
}

func (s *watchedStorage) Delete(ctx context.Context, name string) error {
	defer s.watch()()
	return s.storage.Delete(ctx, name)
}
