package archiver

import (
	"context"
	"errors"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/base/throttle"
	"github.com/ledgerkv/ledgerkv/kv/archive"
)

// dataDir has the snapshots and logs, and is the only directory that grows with them.
const dataDir = "data"

// Throttled returns a storage whose requests share one limit, or nil for nil. A node uses it for its backups, upkeep
// and restores.
func Throttled(storage archive.Storage) archive.Storage {
	if storage == nil {
		return nil
	}
	return &throttledStorage{storage: storage}
}

// Unthrottled reverses Throttled.
func Unthrottled(storage archive.Storage) archive.Storage {
	if s, ok := storage.(*throttledStorage); ok {
		return s.storage
	}
	return storage
}

// throttledStorage passes requests through a gate. Only those for data files queue there, so manifests, records
// and questions never wait behind them.
type throttledStorage struct {
	storage archive.Storage
	gate    throttle.Gate
}

func isData(name string) bool { return name == dataDir || strings.HasPrefix(name, dataDir+"/") }

func laneOf(name string) throttle.Lane {
	if isData(name) {
		return throttle.Transfer
	}
	return throttle.Prompt
}

// do makes a request. A panic of the user's storage is like any other failure, after which a put may have happened.
func (s *throttledStorage) do(ctx context.Context, lane throttle.Lane, request func(context.Context) error) error {
	return s.gate.Do(ctx, lane, func(ctx context.Context) error {
		return fault.Call(func() error { return request(ctx) })
	})
}

func (s *throttledStorage) Put(ctx context.Context, name string, data []byte) error {
	return s.do(ctx, laneOf(name), func(ctx context.Context) error {
		return s.storage.Put(ctx, name, data)
	})
}

func (s *throttledStorage) Get(ctx context.Context, name string) (data []byte, err error) {
	err = s.do(ctx, laneOf(name), func(ctx context.Context) (err error) {
		data, err = s.storage.Get(ctx, name)
		return err
	})
	return data, err
}

func (s *throttledStorage) Delete(ctx context.Context, name string) error {
	if !isData(name) { // Nothing depends on such a delete, so no backup should wait while it is repeated.
		return fault.Call(func() error { return s.storage.Delete(ctx, name) })
	}
	return s.do(ctx, throttle.Delete, func(ctx context.Context) error {
		return s.storage.Delete(ctx, name)
	})
}

// List takes no place in a lane, because it could keep that for minutes.
func (s *throttledStorage) List(ctx context.Context, dir string) (names []string, err error) {
	list := func(ctx context.Context) (err error) {
		names, err = s.storage.List(ctx, dir)
		return err
	}
	if dir == "." { // A storage may always fail this one.
		err = fault.Call(func() error { return list(ctx) })
	} else {
		err = s.do(ctx, throttle.Prompt, list)
	}
	return names, err
}

func (s *throttledStorage) Sizes(ctx context.Context, dir string) (sizes map[string]int64, err error) {
	sizer, ok := s.storage.(archive.Sizer)
	if !ok {
		return nil, errors.ErrUnsupported
	}
	err = s.do(ctx, throttle.Prompt, func(ctx context.Context) (err error) {
		sizes, err = sizer.Sizes(ctx, dir)
		return err
	})
	return sizes, err
}
