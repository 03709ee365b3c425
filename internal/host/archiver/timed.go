package archiver

import (
	"context"
	"errors"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/kv/archive"
)

// storageTimeout limits each call, so that one that hangs is retried.
const storageTimeout = 5 * time.Minute

// urgentTimeout is the limit while the node refuses writes until a backup has ended.
const urgentTimeout = 20 * time.Second

// timedStorage applies those limits.
type timedStorage struct {
	storage archive.Storage
	// givesUp, unless nil, reports whether to end a call that has taken urgentTimeout.
	givesUp func() bool
}

func (s *timedStorage) limit(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(ctx, storageTimeout)
	if s.givesUp == nil {
		return ctx, cancel
	}
	timer := time.AfterFunc(urgentTimeout, func() {
		for !s.givesUp() && clock.Sleep(ctx, time.Second) == nil {
		}
		cancel()
	})
	return ctx, func() {
		timer.Stop()
		cancel()
	}
}

func (s *timedStorage) Put(ctx context.Context, name string, data []byte) error {
	ctx, cancel := s.limit(ctx)
	defer cancel()
	return s.storage.Put(ctx, name, data)
}

func (s *timedStorage) Get(ctx context.Context, name string) ([]byte, error) {
	ctx, cancel := s.limit(ctx)
	defer cancel()
	return s.storage.Get(ctx, name)
}

func (s *timedStorage) List(ctx context.Context, dir string) ([]string, error) {
	ctx, cancel := s.limit(ctx)
	defer cancel()
	return s.storage.List(ctx, dir)
}

func (s *timedStorage) Sizes(ctx context.Context, dir string) (map[string]int64, error) {
	sizer, ok := s.storage.(archive.Sizer)
	if !ok {
		return nil, errors.ErrUnsupported
	}
	ctx, cancel := s.limit(ctx)
	defer cancel()
	return sizer.Sizes(ctx, dir)
}

func (s *timedStorage) Delete(ctx context.Context, name string) error {
	ctx, cancel := s.limit(ctx)
	defer cancel()
	return s.storage.Delete(ctx, name)
}
