package replacements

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

// bucket holds the archive of a run.
type bucket struct {
	// delay is how long a request takes in each direction.
	delay time.Duration

	mu    sync.Mutex
	files map[string][]byte
	// All requests fail from outageBegins until outageEnds. Only the test's goroutine changes these.
	outageBegins, outageEnds time.Time
}

// storage is one replica's archive.Storage.
type storage struct {
	*bucket
	user *replica
}

func (s storage) request(ctx context.Context, serve func()) error {
	if err := clock.Sleep(ctx, max(s.delay, time.Until(s.user.archiveResolvedAt))); err != nil {
		return err
	}
	s.mu.Lock()
	outage := !time.Now().Before(s.outageBegins) && time.Now().Before(s.outageEnds)
	if outage || s.user.killed.Load() || s.user.side.cutFromArchive.Load() {
		s.mu.Unlock()
		return errors.New("the storage is unavailable")
	}
	serve()
	s.mu.Unlock()
	return clock.Sleep(ctx, s.delay)
}

func (s storage) Put(ctx context.Context, name string, data []byte) error {
	if refused := s.user.side.refusedFiles.Load(); refused != nil && strings.Contains(name, *refused) {
		return fs.ErrPermission
	}
	if s.user.side.archiveFull.Load() {
		return errors.New("no space left")
	}
	if strings.HasSuffix(name, ".snapshot") {
		if err := clock.Sleep(ctx, s.user.side.snapshotTime); err != nil {
			return err
		}
	}
	return s.request(ctx, func() {
		s.files[name] = bytes.Clone(data)
		s.user.side.archiveWrites.Add(1)
	})
}

func (s storage) Delete(ctx context.Context, name string) error {
	return s.request(ctx, func() {
		delete(s.files, name)
		s.user.side.archiveWrites.Add(1)
	})
}

func (s storage) Get(ctx context.Context, name string) (data []byte, err error) {
	_ = clock.Sleep(ctx, time.Duration(s.user.side.readTime.Load())) // The request reports an ended context.
	var found bool
	if err := s.request(ctx, func() { data, found = s.files[name] }); err != nil {
		return nil, err
	}
	if !found {
		return nil, fs.ErrNotExist
	}
	if strings.Contains(name, "data/") {
		s.user.side.restoring.Store(true)
	}
	return bytes.Clone(data), nil
}

func (s storage) List(ctx context.Context, dir string) (names []string, err error) {
	_ = clock.Sleep(ctx, time.Duration(s.user.side.readTime.Load())) // The request reports an ended context.
	err = s.request(ctx, func() {
		for name := range s.files {
			if dir == "" || strings.HasPrefix(name, dir+"/") {
				names = append(names, name)
			}
		}
	})
	return names, err
}

// maybeOutage lets the archive fail soon, in a quarter of the runs.
func (r *run) maybeOutage() {
	if r.bucket == nil || !r.oneIn(4) {
		return
	}
	wait, length := r.upTo(25*time.Second), r.upTo(30*time.Second)
	r.logf("in %v, the archive will fail for %v", wait, length)
	r.bucket.mu.Lock()
	defer r.bucket.mu.Unlock()
	r.bucket.outageBegins = time.Now().Add(wait)
	r.bucket.outageEnds = time.Now().Add(wait + length)
}

// failedSince reports whether there has been an outage between then and now.
func (b *bucket) failedSince(then time.Time) bool {
	return b != nil && b.outageEnds.After(then) && b.outageBegins.Before(time.Now())
}
