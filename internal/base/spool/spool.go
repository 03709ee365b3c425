package spool

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"path"
	"path/filepath"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
)

// Spool is a directory of downloaded files. It is safe for concurrent use. A nil *Spool keeps nothing.
type Spool struct {
	fs       fs.FS
	dir      string
	sealed   atomic.Bool
	lastPass atomic.Bool
}

type contextKey struct{}

// Begin returns a context whose downloads are kept in dir. The function end removes that directory, and the empty
// parents that it has needed.
func Begin(ctx context.Context, fsys fs.FS, dir string) (_ context.Context, end func()) {
	var created []string
	for parent := filepath.Dir(dir); parent != filepath.Dir(parent); parent = filepath.Dir(parent) {
		if _, err := fsys.List(filepath.ToSlash(parent)); !errors.Is(err, fs.ErrNotExist) {
			break
		}
		created = append(created, filepath.ToSlash(parent))
	}
	_ = fsys.RemoveAll(dir) // A crash may have left it.
	_ = fsys.MkdirAll(dir)
	return context.WithValue(ctx, contextKey{}, &Spool{fs: fsys, dir: dir}), func() {
		_ = fsys.RemoveAll(dir)
		for _, parent := range created {
			_ = fsys.Remove(parent)
		}
	}
}

// From returns a context's spool, or nil.
func From(ctx context.Context) *Spool {
	s, _ := ctx.Value(contextKey{}).(*Spool)
	return s
}

// Seal makes Put keep no more files.
func (s *Spool) Seal() {
	if s != nil {
		s.sealed.Store(true)
	}
}

// BeginLastPass makes Get remove each file, so that the operation's output can use the space.
func (s *Spool) BeginLastPass() {
	if s != nil {
		s.lastPass.Store(true)
	}
}

func (s *Spool) path(name string) string {
	return path.Join(s.dir, fmt.Sprintf("%x", sha256.Sum256([]byte(name))))
}

// Put keeps a file if it can.
func (s *Spool) Put(name string, data []byte) {
	if s == nil || s.sealed.Load() || s.lastPass.Load() {
		return
	}
	f, err := s.fs.Create(s.path(name))
	if err != nil {
		return
	}
	_, err = f.WriteAt(data, 0)
	if errors.Join(err, f.Close()) != nil {
		_ = s.fs.RemoveAll(s.dir) // The disk may be full, and the output needs it more. Later calls keep nothing.
	}
}

// Get returns a file that was kept.
func (s *Spool) Get(name string) (data []byte, ok bool) {
	if s == nil {
		return nil, false
	}
	data, err := fs.ReadFile(s.fs, s.path(name))
	if s.lastPass.Load() {
		_ = s.fs.Remove(s.path(name))
	}
	return data, err == nil
}
