package archiver

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/throttle"
	"github.com/ledgerkv/ledgerkv/kv/archive"
)

// storageTimeout limits each request, so that one that hangs is retried.
const storageTimeout = 5 * time.Minute

// urgentTimeout is the limit while the node refuses writes until a backup has ended.
const urgentTimeout = 20 * time.Second

// A listing of data files takes a request for each page. The built-in storages report each, and the limit then begins
// again. With another storage, a long listing looks like one that hangs. So it gets listingGrowth times as long as the
// last one of its directory has taken, finished or not, up to maxListingTimeout.
const (
	listingGrowth     = 4
	maxListingTimeout = 24 * time.Hour
)

// timedStorage applies those limits.
type timedStorage struct {
	storage archive.Storage
	// givesUp, unless nil, reports whether to end a call that has taken urgentTimeout.
	givesUp func() bool
	// listings has the limits that are above storageTimeout, by directory.
	listings sync.Map
}

func (s *timedStorage) limit(ctx context.Context) (context.Context, context.CancelFunc) {
	return s.limitIfUrgent(context.WithTimeout(ctx, storageTimeout))
}

func (s *timedStorage) limitIfUrgent(
	ctx context.Context, cancel context.CancelFunc,
) (context.Context, context.CancelFunc) {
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
	return timedListing(ctx, s, dir, s.storage.List)
}

func (s *timedStorage) Sizes(ctx context.Context, dir string) (map[string]int64, error) {
	sizer, ok := s.storage.(archive.Sizer)
	if !ok {
		return nil, errors.ErrUnsupported
	}
	return timedListing(ctx, s, dir, sizer.Sizes)
}

func timedListing[T any](
	ctx context.Context, s *timedStorage, dir string, list func(context.Context, string) (T, error),
) (T, error) {
	if !isData(dir) {
		ctx, cancel := s.limit(ctx)
		defer cancel()
		return list(ctx, dir)
	}
	limit := storageTimeout
	if longer, ok := s.listings.Load(dir); ok {
		limit = longer.(time.Duration)
	}
	ctx, cancel := s.limitIfUrgent(context.WithCancel(ctx))
	defer cancel()
	timer := time.AfterFunc(limit, cancel)
	defer timer.Stop()
	var progressAt atomic.Pointer[time.Time]
	progressAt.Store(new(time.Now()))
	result, err := list(throttle.OnProgress(ctx, func() {
		progressAt.Store(new(time.Now()))
		timer.Reset(limit)
	}), dir)
	silence := time.Since(*progressAt.Load())
	if next := min(listingGrowth*silence, maxListingTimeout); next > storageTimeout {
		s.listings.Store(dir, next)
	} else if err == nil {
		s.listings.Delete(dir)
	}
	if err != nil && silence >= limit {
		err = fmt.Errorf("the storage has not answered for %v, and the next attempt waits longer: %w",
			limit, context.DeadlineExceeded)
	}
	return result, err
}

func (s *timedStorage) Delete(ctx context.Context, name string) error {
	ctx, cancel := s.limit(ctx)
	defer cancel()
	return s.storage.Delete(ctx, name)
}
