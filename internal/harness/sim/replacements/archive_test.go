package replacements

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
)

// bucket holds the archive of a run.
type bucket struct {
	// delay is how long a request takes in each direction.
	delay time.Duration
	// overNFS makes each replica remember the names that it has found missing.
	overNFS bool
	// snapshotTime is how long the upload of a snapshot takes, in nanoseconds. copies counts those that have begun.
	snapshotTime, copies atomic.Int64
	// claimStands is set if the outage has kept a restore from withdrawing the claim that it had written.
	claimStands atomic.Bool

	mu    sync.Mutex
	files map[string]file
	// dirs has the directories that have ever had a file.
	dirs map[string]bool
	// All requests fail from outageBegins until outageEnds. Only the test's goroutine changes these.
	outageBegins, outageEnds time.Time
	// hangs makes those requests fail only when the outage ends.
	hangs bool
	// isLate, if set, selects the Puts and Deletes that time out. late has their effects, which are yet to come.
	isLate func(name string) bool
	late   []func()
}

type file struct {
	data    []byte
	written time.Time
}

// storage is one replica's archive.Storage.
type storage struct {
	*bucket
	user *replica
}

// operatorStorage returns the archive as a machine sees it that has not used it before.
func (r *run) operatorStorage() storage {
	return storage{r.bucket, &replica{side: new(side), lookups: lookupCache{}}}
}

func (b *bucket) outage() (fails, hangs bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	fails = !time.Now().Before(b.outageBegins) && time.Now().Before(b.outageEnds)
	return fails, fails && b.hangs
}

func (s storage) request(ctx context.Context, serve func()) error {
	if err := clock.Sleep(ctx, max(s.delay, time.Until(s.user.archiveResolvedAt))); err != nil {
		return err
	}
	outage, hangs := s.outage()
	for ; hangs; _, hangs = s.outage() {
		if err := clock.Sleep(ctx, time.Second); err != nil {
			return err
		}
	}
	if outage || s.user.killed.Load() || s.user.side.cutFromArchive.Load() {
		return errors.New("the storage is unavailable")
	}
	s.mu.Lock()
	serve()
	s.mu.Unlock()
	return clock.Sleep(ctx, s.delay)
}

// change is a request that may take effect after it has failed.
func (s storage) change(ctx context.Context, name string, apply func()) error {
	var timeout error
	err := s.request(ctx, func() {
		if s.isLate == nil || !s.isLate(name) {
			apply()
			return
		}
		s.late = append(s.late, apply)
		timeout = context.DeadlineExceeded
	})
	return errors.Join(err, timeout)
}

func (s storage) Put(ctx context.Context, name string, data []byte) error {
	if refused := s.user.side.refusedFiles.Load(); refused != nil && strings.Contains(name, *refused) {
		return fs.ErrPermission
	}
	if s.user.side.archiveFull.Load() {
		return errors.New("no space left")
	}
	if strings.HasSuffix(name, ".snapshot") {
		s.copies.Add(1)
		if err := clock.Sleep(ctx, time.Duration(s.snapshotTime.Load())); err != nil {
			return err
		}
	}
	if fails, _ := s.outage(); fails && strings.Contains(name, "claim-") && len(s.find(name, 0)) > 0 {
		s.claimStands.Store(true)
	}
	data = bytes.Clone(data)
	return s.change(ctx, name, func() {
		s.files[name] = file{data, time.Now()}
		for dir := path.Dir(name); dir != "."; dir = path.Dir(dir) {
			s.dirs[dir] = true
		}
		s.user.lookups.wrote(name)
		s.user.side.archiveWrites.Add(1)
	})
}

func (s storage) Delete(ctx context.Context, name string) error {
	return s.change(ctx, name, func() {
		delete(s.files, name)
		s.user.side.archiveWrites.Add(1)
	})
}

func (s storage) Get(ctx context.Context, name string) ([]byte, error) {
	_ = clock.Sleep(ctx, time.Duration(s.user.side.readTime.Load())) // The request reports an ended context.
	if onRead, ok := ctx.Value(onReadKey{}).(func()); ok && strings.Contains(name, "data/") {
		onRead()
	}
	var found bool
	var f file
	err := s.request(ctx, func() {
		if s.user.lookups.finds(s.bucket, name) {
			f, found = s.files[name]
		}
	})
	if err != nil {
		return nil, err
	}
	if !found {
		return nil, fs.ErrNotExist
	}
	if strings.Contains(name, "data/") {
		s.user.side.restoring.Store(true)
	}
	return bytes.Clone(f.data), nil
}

func (s storage) List(ctx context.Context, dir string) (names []string, err error) {
	_ = clock.Sleep(ctx, time.Duration(s.user.side.readTime.Load())) // The request reports an ended context.
	err = s.request(ctx, func() {
		dir = path.Clean(dir)
		if !s.user.lookups.finds(s.bucket, dir) {
			return
		}
		s.user.lookups.listed(dir)
		for name := range s.files {
			if isIn(dir, name) {
				names = append(names, name)
			}
		}
	})
	return names, err
}

// find returns the sorted names that contain a word, of the files that have reached an age.
func (b *bucket) find(word string, age time.Duration) (names []string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for name, f := range b.files {
		if strings.Contains(name, word) && time.Since(f.written) >= age {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

func (r *run) loseFiles(names []string) {
	r.bucket.mu.Lock()
	defer r.bucket.mu.Unlock()
	for _, name := range names {
		r.logf("the archive loses %s", name)
		delete(r.bucket.files, name)
	}
}

// beginOutage lets requests fail or hang from now on. Unlike maybeOutage, it extends no time bound.
func (r *run) beginOutage(length time.Duration) {
	r.ignoresOutage = true
	r.bucket.mu.Lock()
	defer r.bucket.mu.Unlock()
	r.bucket.outageBegins = time.Now()
	r.bucket.outageEnds = time.Now().Add(length)
	r.bucket.hangs = r.oneIn(3)
	r.logf("the archive fails for %v, requests hang: %t", length, r.bucket.hangs)
}

func (r *run) endOutage() {
	r.logf("the archive works")
	r.bucket.mu.Lock()
	defer r.bucket.mu.Unlock()
	r.bucket.outageEnds = time.Now()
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
