package archiver

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/kv/archive"
)

const (
	// stuckAfter is how long a call may take before the archive counts as stuck.
	stuckAfter = 5 * time.Second
	// storageTimeout limits each call, so that one that hangs is retried.
	storageTimeout = 5 * time.Minute
)

// timedStorage limits each call, and tells an archive that is stuck from a backup that is only slow.
type timedStorage struct {
	storage archive.Storage
	// stuck counts the running calls that have taken longer than stuckAfter.
	stuck atomic.Int32
}

func (s *timedStorage) isStuck() bool { return s.stuck.Load() > 0 }

// begin starts a call, and returns its context and the function that ends it.
func (s *timedStorage) begin(ctx context.Context) (_ context.Context, end func()) {
	ctx, cancel := context.WithTimeout(ctx, storageTimeout)
	timer := time.AfterFunc(stuckAfter, func() { s.stuck.Add(1) })
	return ctx, func() {
		cancel()
		if !timer.Stop() {
			s.stuck.Add(-1)
		}
	}
}

func (s *timedStorage) Put(ctx context.Context, name string, data []byte) error {
	ctx, end := s.begin(ctx)
	defer end()
	return s.storage.Put(ctx, name, data)
}

func (s *timedStorage) Get(ctx context.Context, name string) ([]byte, error) {
	ctx, end := s.begin(ctx)
	defer end()
	return s.storage.Get(ctx, name)
}

func (s *timedStorage) List(ctx context.Context, dir string) ([]string, error) {
	ctx, end := s.begin(ctx)
	defer end()
	return s.storage.List(ctx, dir)
}

func (s *timedStorage) Sizes(ctx context.Context, dir string) (map[string]int64, error) {
	sizer, ok := s.storage.(archive.Sizer)
	if !ok {
		return nil, errors.ErrUnsupported
	}
	ctx, end := s.begin(ctx)
	defer end()
	return sizer.Sizes(ctx, dir)
}

func (s *timedStorage) Delete(ctx context.Context, name string) error {
	ctx, end := s.begin(ctx)
	defer end()
	return s.storage.Delete(ctx, name)
}
