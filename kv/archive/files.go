package archive

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"math/rand/v2"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/base/memlimit"
	"github.com/ledgerkv/ledgerkv/internal/base/spool"
	"github.com/ledgerkv/ledgerkv/raft"
)

const dataDir = "data"

var errChecksum = errors.New("its checksum does not match")

// missing is the error of a file that should exist.
type missing struct{}

func (missing) Error() string { return "it is missing" }
func (missing) Unwrap() error { return fs.ErrNotExist }

func isDamage(err error) bool {
	_, ok := errors.AsType[*DamageError](err)
	return ok
}

func (a *Archive) get(ctx context.Context, name string) ([]byte, error) {
	var data []byte
	err := fault.Call(func() (err error) { // Like puts, gets also run on goroutines of the archive.
		data, err = a.storage.Get(ctx, name)
		return err
	})
	if errors.Is(err, fs.ErrNotExist) {
		return nil, &DamageError{name, missing{}}
	} else if err != nil {
		return nil, fmt.Errorf("archive: reading %s: %w", name, err)
	}
	return data, nil
}

func (a *Archive) put(ctx context.Context, name string, data []byte) error {
	if len(data) > MaxFileBytes {
		return fmt.Errorf("archive: %s would have %d bytes, and the limit is %d", name, len(data), MaxFileBytes)
	}
	if err := fault.Call(func() error { return a.storage.Put(ctx, name, data) }); err != nil {
		return fmt.Errorf("archive: writing %s: %w", name, err)
	}
	return nil
}

func (a *Archive) remove(ctx context.Context, name string) error {
	return fault.Call(func() error { return a.storage.Delete(ctx, name) })
}

func checksum(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:])
}

func (f file) wrongSize(size int64) error {
	return &DamageError{f.Name, fmt.Errorf("it has %d bytes instead of %d", size, f.Size)}
}

// download returns the verified content of a file, as it is stored.
func (a *Archive) download(ctx context.Context, f file) ([]byte, error) {
	if data, ok := spool.From(ctx).Get(f.Name); ok && checksum(data) == f.SHA256 {
		return data, ctx.Err()
	}
	data, err := a.get(ctx, f.Name)
	switch {
	case err != nil:
		return nil, err
	case int64(len(data)) != f.Size:
		return nil, f.wrongSize(int64(len(data)))
	case checksum(data) != f.SHA256:
		return nil, &DamageError{f.Name, errChecksum}
	}
	spool.From(ctx).Put(f.Name, data)
	return data, nil
}

// read returns the verified and decrypted content of a file. It returns ErrEncrypted only for an
// intact one.
func (a *Archive) read(ctx context.Context, f file) ([]byte, error) {
	data, err := a.download(ctx, f)
	switch {
	case err != nil:
		return nil, err
	case !f.Encrypted:
		return data, nil
	case a.opts.Decrypt == nil:
		return nil, ErrEncrypted
	}
	if data, err = convert(a.opts.Decrypt, data); err != nil {
		return nil, fmt.Errorf("archive: decrypting %s: %w", f.Name, err)
	}
	return data, nil
}

// convert calls the program's Encrypt or Decrypt. A host does that in the background, where a panic would end the
// process.
func convert(f func([]byte) ([]byte, error), data []byte) ([]byte, error) {
	var err error
	fault.Catch(&err, func() (err error) { // A backup calls Encrypt on its caller's goroutine.
		data, err = f(data)
		return err
	})
	return data, err
}

func (a *Archive) readIndex(ctx context.Context, f file, into any) error {
	data, err := a.read(ctx, f)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(data, into); err != nil {
		return &DamageError{f.Name, err}
	}
	return nil
}

// walk yields the parts of a log that have entries after an index, in order. It yields an index file
// before the parts that it lists, or with an error if it can't be read.
func (a *Archive) walk(ctx context.Context, parts []part, after raft.Index) iter.Seq2[part, error] {
	return a.walkExcept(ctx, parts, after, func(part) bool { return false })
}

// walkExcept is like walk, but yields some index files without reading them.
func (a *Archive) walkExcept(
	ctx context.Context, parts []part, after raft.Index, unread func(part) bool,
) iter.Seq2[part, error] {
	return func(yield func(part, error) bool) {
		for _, p := range parts {
			if p.End.Index <= after {
				continue
			}
			var children []part
			var err error
			if p.Level > 0 && !unread(p) {
				err = a.readIndex(ctx, p.File, &children)
			}
			if !yield(p, err) {
				return
			}
			for child, err := range a.walkExcept(ctx, children, after, unread) {
				if !yield(child, err) {
					return
				}
			}
		}
	}
}

// Files are read ahead, as an object store takes long for each and continuous archiving leaves many.
const (
	readAheadFiles = 16
	readAheadBytes = 32 << 20
)

// content is a part of level 0 with the result of reading its file.
type content struct {
	part
	data []byte
	err  error
}

// readAhead yields the content of the parts of level 0, and every error, in order.
func (a *Archive) readAhead(ctx context.Context, parts iter.Seq2[part, error]) iter.Seq[content] {
	return func(yield func(content) bool) {
		ctx, cancel := context.WithCancel(ctx)
		var queue []chan content
		var queued int64
		most := int64(readAheadBytes)
		if heap := memlimit.Find(0).Heap(); heap > 0 {
			most = min(most, heap/16)
		}
		defer func() {
			cancel()
			for _, done := range queue {
				<-done
			}
		}()
		deliver := func() bool {
			c := <-queue[0]
			queue, queued = queue[1:], queued-c.File.Size
			return yield(c)
		}
		for p, err := range parts {
			if p.Level > 0 && err == nil {
				continue
			}
			done := make(chan content, 1)
			queue, queued = append(queue, done), queued+p.File.Size
			go func() {
				c := content{part: p, err: err}
				if err == nil {
					c.data, c.err = a.read(ctx, p.File)
				}
				done <- c
			}()
			for len(queue) >= readAheadFiles || (len(queue) > 0 && queued >= most) {
				if !deliver() {
					return
				}
			}
		}
		for len(queue) > 0 && deliver() {
		}
	}
}

// asParts lets readAhead read the files of a snapshot.
func asParts(files []file) iter.Seq2[part, error] {
	return func(yield func(part, error) bool) {
		for _, f := range files {
			if !yield(part{File: f}, nil) {
				return
			}
		}
	}
}

// writer names and stores the data files of one run.
type writer struct {
	*Archive
	started time.Time
	// run begins with the time, from which Prune knows whether the run can still be in progress.
	run   string
	files int
	meter *meter
	// stored are the names of the files that were written.
	stored []string
	// pending are the files that write has left to the uploader.
	pending  uploads
	uploader *uploader
}

// newWriter returns a writer that waits for each file.
func (a *Archive) newWriter(meter *meter) *writer {
	now := time.Now()
	return &writer{
		Archive: a, started: now, meter: meter, uploader: &uploader{Archive: a, ended: make(chan *upload, 1)},
		run: fmt.Sprintf("%016x-%08x", max(now.UnixNano(), 0), rand.Uint32()),
	}
}

// appendToFile appends data to the content of a file that is closed at fileBytes. Once that is no longer
// small, it allocates the whole file, because append would copy it about five times.
func appendToFile(content, data []byte, fileBytes int) []byte {
	if size := len(content) + len(data); size > cap(content) && size > fileBytes/16 {
		content = append(make([]byte, 0, max(size, fileBytes+fileBytes/4)), content...)
	}
	return append(content, data...)
}

// write stores a file of a kind, which becomes its extension. The file may still be pending when it returns.
func (w *writer) write(ctx context.Context, kind string, data []byte) (f file, err error) {
	if err := cmp.Or(ctx.Err(), w.pending.failure()); err != nil {
		return f, err
	}
	w.files++
	f.Name = fmt.Sprintf("%s/%s/%s-%06d.%s", dataDir, w.started.UTC().Format(time.DateOnly), w.run, w.files, kind)
	if f.Encrypted = w.opts.Encrypt != nil && kind != "index"; f.Encrypted {
		if data, err = convert(w.opts.Encrypt, data); err != nil {
			return f, fmt.Errorf("archive: encrypting %s: %w", f.Name, err)
		}
	}
	f.Size, f.SHA256 = int64(len(data)), checksum(data)
	started := w.uploader.start(ctx, w, f.Name, data)
	if started.ended {
		return f, started.err
	}
	w.pending = append(w.pending, started)
	return f, nil
}

// flush waits for the pending files.
func (w *writer) flush(ctx context.Context) error {
	for w.pending.running() {
		w.uploader.awaitNext(ctx)
	}
	return w.takePending().failure()
}

func (w *writer) takePending() uploads {
	pending := w.pending
	w.pending = nil
	return pending
}

// discard removes the files of the run, so that failed attempts don't fill the storage.
// No manifest may list them.
func (w *writer) discard(ctx context.Context) {
	// A file that has failed needs no removal, and Prune removes those that stay.
	_ = w.flush(ctx)
	_, _ = w.removeAll(ctx, w.stored)
	w.stored = nil
}

func (w *writer) writeIndex(ctx context.Context, index any) (file, error) {
	data, err := json.Marshal(index)
	if err != nil {
		return file{}, err
	}
	return w.write(ctx, "index", data)
}
