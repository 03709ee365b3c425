package reload

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"sync/atomic"
	"time"
)

const (
	// interval is how often Watch reads the files.
	interval = 500 * time.Millisecond
	// maxFileBytes bounds each file.
	maxFileBytes = 4 << 20
)

// File is a file with its content.
type File struct {
	Path    string
	Content []byte
}

// Read reads files. An empty path stands for an empty file.
func Read(paths ...string) ([]File, error) {
	files := make([]File, len(paths))
	for i, path := range paths {
		if path == "" {
			continue
		}
		f, err := os.Open(path)
		if err != nil {
			return nil, err
		}
		content, err := io.ReadAll(io.LimitReader(f, maxFileBytes+1))
		f.Close()
		if err != nil {
			return nil, err
		}
		if len(content) > maxFileBytes {
			return nil, fmt.Errorf("%s is larger than %d bytes", path, maxFileBytes)
		}
		files[i] = File{path, content}
	}
	return files, nil
}

// HideName replaces an error from reading the file with a key or passwords that a setting names. People pass the
// content in place of the name, so the result has the name only if such a file exists. Errors about other files
// than path are returned as they are.
func HideName(err error, setting, path string) error {
	cause, ok := errors.AsType[*os.PathError](err)
	if !ok || cause.Path != path {
		return err
	}
	if _, err := os.Lstat(path); err != nil {
		cause = &os.PathError{Op: cause.Op, Path: "(name not shown, as it may be the secret itself)", Err: cause.Err}
	}
	return fmt.Errorf("%s: %w", setting, cause)
}

// Value is the result of parsing the last valid content of some files.
type Value[T any] struct {
	read    func() ([]File, error)
	parse   func([]File) (*T, error)
	current atomic.Pointer[T]

	// seen is what the last Poll found, and handled what was last applied or reported.
	seen, handled reading
}

// reading is the outcome of reading the files.
type reading struct {
	files   []File
	failure string
}

func (r reading) equal(other reading) bool {
	return r.failure == other.failure && slices.EqualFunc(r.files, other.files, func(a, b File) bool {
		return a.Path == b.Path && bytes.Equal(a.Content, b.Content)
	})
}

// Load reads and parses the files for the first time.
func Load[T any](read func() ([]File, error), parse func([]File) (*T, error)) (*Value[T], error) {
	files, err := read()
	if err != nil {
		return nil, err
	}
	first, err := parse(files)
	if err != nil {
		return nil, err
	}
	v := &Value[T]{read: read, parse: parse, seen: reading{files: files}, handled: reading{files: files}}
	v.current.Store(first)
	return v, nil
}

// Get returns the current value, which must not be modified.
func (v *Value[T]) Get() *T { return v.current.Load() }

// Poll reads the files, and reports whether the value has changed. A change counts once two calls in
// a row have found it, because a half-written file can be valid. If the files are invalid, the value
// stays, and the error is returned once.
func (v *Value[T]) Poll() (changed bool, err error) {
	files, err := v.read()
	now := reading{files: files}
	if err != nil {
		now = reading{failure: err.Error()}
	}
	settled := now.equal(v.seen)
	v.seen = now
	if !settled || now.equal(v.handled) {
		return false, nil
	}
	v.handled = now
	if err != nil {
		return false, err
	}
	next, err := v.parse(files)
	if err != nil {
		return false, err
	}
	v.current.Store(next)
	return true, nil
}

// Watch polls until ctx is done, and logs each outcome. what names the value, in the plural.
func (v *Value[T]) Watch(ctx context.Context, what string, log *slog.Logger) {
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		if changed, err := v.Poll(); err != nil {
			log.Error("the new "+what+" are invalid, so the previous ones stay in use", "err", err)
		} else if changed {
			log.Info("the " + what + " were reloaded")
		}
	}
}
