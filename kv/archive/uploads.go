package archive

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/memlimit"
)

// An object store takes long for each request, so a backup goes on to the next group while small files are stored.
// Only Storage.Put runs on other goroutines. The Source, Encrypt and Progress need not be safe for that.

// maxUploads is the usual value of Archive.uploadFiles.
const maxUploads = 32

// upload is a file that is being stored.
type upload struct {
	writer      *writer
	group, name string
	size        int
	// err is valid once ended is set.
	ended bool
	err   error
}

// uploader stores files side by side. It belongs to the goroutine that has called Backup.
type uploader struct {
	*Archive
	// beside, if set, updates the logs while the uploader waits.
	beside *copier
	ended  chan *upload
	// files and bytes count the running uploads.
	files, bytes, maxBytes int
	// failed is set once an upload has failed.
	failed bool
}

func (a *Archive) newUploader() *uploader {
	u := &uploader{Archive: a, ended: make(chan *upload, a.uploadFiles+1), maxBytes: a.partBytes}
	if heap := memlimit.Find(0).Heap(); heap > 0 {
		u.maxBytes = int(min(int64(u.maxBytes), heap/16))
	}
	return u
}

// start begins to store a file once there is room for a copy of it. It waits for a file that is too large to copy.
func (u *uploader) start(ctx context.Context, w *writer, name string, data []byte) *upload {
	f := &upload{writer: w, group: w.meter.Group, name: name, size: len(data)}
	background := u.uploadFiles > 0 && f.size < u.maxBytes
	for u.files > 0 && (u.files >= u.uploadFiles || u.bytes+f.size > u.maxBytes) {
		u.awaitNext(ctx)
	}
	if background {
		data = bytes.Clone(data)
	}
	u.files++
	u.bytes += f.size
	go func() {
		f.err = u.put(ctx, name, data)
		u.ended <- f
	}()
	if !background {
		u.awaitAll(ctx)
	}
	return f
}

// awaitNext waits until an upload ends, and runs the updates that become due meanwhile.
func (u *uploader) awaitNext(ctx context.Context) {
	for {
		var due <-chan time.Time
		if c := u.beside; c != nil && c.Interval > 0 && len(u.ended) == 0 {
			due = time.After(c.Interval - time.Since(c.updatedAt))
		}
		select {
		case f := <-u.ended:
			u.finish(f)
			return
		case <-due:
			u.beside.interrupt(ctx, u.beside.advance(ctx))
		}
	}
}

func (u *uploader) finish(f *upload) {
	f.ended = true
	u.files--
	u.bytes -= f.size
	if f.err != nil {
		u.failed = true
		return
	}
	f.writer.stored = append(f.writer.stored, f.name)
	f.writer.meter.addTo(f.group, int64(f.size))
}

func (u *uploader) awaitAll(ctx context.Context) {
	for u.files > 0 {
		u.awaitNext(ctx)
	}
}

// uploads are files that no manifest may list before all of them are stored.
type uploads []*upload

func (us uploads) running() bool {
	return slices.ContainsFunc(us, func(f *upload) bool { return !f.ended })
}

// failure returns the first error of those that have ended.
func (us uploads) failure() (err error) {
	for _, f := range us {
		if f.ended {
			err = cmp.Or(err, f.err)
		}
	}
	return err
}
