package archiver

import (
	"context"
	"errors"
	"time"

	"github.com/ledgerkv/ledgerkv/kv/archive"
)

// storageTimeout limits each call, so that one that hangs is retried.
const storageTimeout = 5 * time.Minute

// timedStorage applies storageTimeout.
type timedStorage struct{ storage archive.Storage }

func (s *timedStorage) Put(ctx context.Context, name string, data []byte) error {
	ctx, cancel := context.WithTimeout(ctx, storageTimeout)
	defer cancel()
	return s.storage.Put(ctx, name, data)
}

func (s *timedStorage) Get(ctx context.Context, name string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, storageTimeout)
	defer cancel()
	return s.storage.Get(ctx, name)
}

func (s *timedStorage) List(ctx context.Context, dir string) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, storageTimeout)
	defer cancel()
	return s.storage.List(ctx, dir)
}

func (s *timedStorage) Sizes(ctx context.Context, dir string) (map[string]int64, error) {
	sizer, ok := s.storage.(archive.Sizer)
	if !ok {
		return nil, errors.ErrUnsupported
	}
	ctx, cancel := context.WithTimeout(ctx, storageTimeout)
	defer cancel()
	return sizer.Sizes(ctx, dir)
}

func (s *timedStorage) Delete(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, storageTimeout)
	defer cancel()
	return s.storage.Delete(ctx, name)
}
