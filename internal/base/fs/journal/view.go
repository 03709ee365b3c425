package journal

import (
	"path"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
)

// View returns the file system as Open would leave it, without changing anything. It is meant for
// reading a directory that no process has open. The errors are those of Read.
func View(under fs.FS, dir string, id ID) (fs.FS, error) {
	writes, err := Read(under, dir, id)
	if err != nil {
		return nil, err
	}
	v := view{FS: under, writes: map[string][]Write{}}
	for _, w := range writes {
		name := path.Join(dir, w.Path)
		v.writes[name] = append(v.writes[name], w)
	}
	return v, nil
}

type view struct {
	fs.FS
	writes map[string][]Write
}

// Open implements fs.FS.
func (v view) Open(name string) (fs.File, error) {
	f, err := v.FS.Open(name)
	if writes := v.writes[path.Clean(name)]; err == nil && len(writes) > 0 {
		return viewed{f, writes}, nil
	}
	return f, err
}

type viewed struct {
	fs.File
	writes []Write
}

// ReadAt implements io.ReaderAt.
func (f viewed) ReadAt(p []byte, off int64) (int, error) {
	n, err := f.File.ReadAt(p, off)
	for _, w := range f.writes {
		if from, to := max(off, w.Off), min(off+int64(n), w.Off+int64(len(w.Data))); from < to {
			copy(p[from-off:to-off], w.Data[from-w.Off:])
		}
	}
	return n, err
}
