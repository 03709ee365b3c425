package restores

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"strings"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
)

// The states of a node's way to the archive.
const (
	working int32 = iota
	// unreachable fails all requests. The other states concern only the reads of archived data.
	unreachable
	failingReads
	slowReads
	damagedReads
)

const (
	requestTime  = 5 * time.Millisecond
	slowReadTime = 3 * time.Second
)

var errUnavailable = errors.New("the storage is unavailable")

// bucket holds the archive of a run.
type bucket struct {
	mu    sync.Mutex
	files map[string][]byte
}

// storage is one node's archive.Storage.
type storage struct {
	run  *run
	user *machine
}

func isData(name string) bool { return strings.HasPrefix(name, "data/") }

func (s storage) request(ctx context.Context, serve func(files map[string][]byte)) error {
	if err := clock.Sleep(ctx, requestTime); err != nil {
		return err
	}
	if s.user.archive.Load() == unreachable {
		return errUnavailable
	}
	b := &s.run.bucket
	b.mu.Lock()
	serve(b.files)
	b.mu.Unlock()
	return clock.Sleep(ctx, requestTime)
}

func (s storage) Put(ctx context.Context, name string, data []byte) error {
	s.run.observeUpload(s.user, name)
	return s.request(ctx, func(files map[string][]byte) { files[name] = bytes.Clone(data) })
}

func (s storage) Delete(ctx context.Context, name string) error {
	if isData(name) && s.run.round.Load() != nil {
		s.run.reach(prunedMeanwhile)
	}
	return s.request(ctx, func(files map[string][]byte) { delete(files, name) })
}

func (s storage) Get(ctx context.Context, name string) (data []byte, _ error) {
	if isData(name) {
		s.run.observeDownload(ctx, s.user)
	}
	var found bool
	err := s.request(ctx, func(files map[string][]byte) { data, found = files[name] })
	switch {
	case err != nil:
		return nil, err
	case !found:
		return nil, fs.ErrNotExist
	}
	data = bytes.Clone(data)
	if !isData(name) {
		return data, nil
	}
	switch s.user.archive.Load() {
	case failingReads:
		return nil, errUnavailable
	case slowReads:
		return data, clock.Sleep(ctx, slowReadTime)
	case damagedReads:
		data[len(data)/2] ^= 1
	}
	return data, nil
}

func (s storage) List(ctx context.Context, dir string) (names []string, _ error) {
	err := s.request(ctx, func(files map[string][]byte) {
		for name := range files {
			if strings.HasPrefix(name, strings.TrimSuffix(dir, "/")+"/") {
				names = append(names, name)
			}
		}
	})
	return names, err
}
