package archive

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	iofs "io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/base/throttle"
)

// Dir returns a Storage that keeps its files in the directory dir. The first Put creates the
// directory if necessary. On Unix, only the owner can read the files. What root writes
// goes to the user who owns the archive, or the directory in which it is created.
//
// A call returns within half a second of the end of its context, even if the file system hangs.
// A Put or Delete may then still take effect, but not after a later one of this process.
func Dir(dir string) Storage { return directory{fs.OS, fs.Resolve(nil, dir)} }

type directory struct {
	fs   fs.FS
	root string
}

func (d directory) path(ctx context.Context, name string) (string, error) {
	if d.root == "" {
		return "", errors.New("archive: the directory's name is empty")
	}
	if !iofs.ValidPath(name) || !filepath.IsLocal(name) {
		return "", fmt.Errorf("archive: %q is not a valid file name", name)
	}
	// Package path would turn \\host\share into a local directory.
	return filepath.Join(d.root, name), ctx.Err()
}

// locationTimeout limits CheckLocation, for which a closing node waits.
const locationTimeout = 3 * time.Second

// CheckLocation returns a warning if backups in this directory may be gone when they are needed. nodeDir is the
// data directory that they protect, or empty.
func (d directory) CheckLocation(nodeDir string) error {
	switch {
	case strings.Contains(d.root, "://"):
		return errors.New("archive.Dir was given a URL, so backups go to a local directory of that name; use remote.Open")
	case nodeDir != "" && isInside(d.root, nodeDir):
		return fmt.Errorf("the archive %s is inside the data directory, and would be lost with it", d.root)
	}
	ctx, cancel := context.WithTimeout(context.Background(), locationTimeout)
	defer cancel()
	// The directory may not exist yet, and Put reports other failures.
	warning, _ := abandonable(ctx, d, ".", func(root string) (warning, err error) {
		err = d.fs.SyncDir(root)
		return fs.MissingDirSync(d.fs, root), err
	})
	return warning
}

func isInside(dir, parent string) bool {
	dir, dirErr := filepath.Abs(dir)
	parent, parentErr := filepath.Abs(parent)
	relative, err := filepath.Rel(parent, dir)
	return errors.Join(dirErr, parentErr, err) == nil && filepath.IsLocal(relative)
}

func (d directory) Put(ctx context.Context, name string, data []byte) error {
	data = bytes.Clone(data) // An abandoned call still reads it.
	_, err := abandonable(ctx, d, name, func(file string) (any, error) { return nil, d.put(ctx, name, file, data) })
	return err
}

func (d directory) put(ctx context.Context, name, file string, data []byte) error {
	err := d.write(ctx, file, data)
	if errors.Is(err, iofs.ErrNotExist) { // A Delete has removed the empty directory, or NFS hides a new one.
		d.revalidate(filepath.Dir(file))
		err = d.write(ctx, file, data)
	}
	if !strings.HasPrefix(name, dataDir+"/") { // Those directories are large, and Prune cleans them.
		d.removeTemporaries(filepath.Dir(file))
	}
	return err
}

// temporaryFor returns a random name, because another process may write the same file.
func temporaryFor(file string) string { return file + "." + rand.Text()[:8] + ".tmp" }

var temporaryName = regexp.MustCompile(`\.[A-Z2-7]{8}\.tmp$`)

// removeTemporaries removes what crashed writers have left in a directory. The next Put tries again after a failure.
func (d directory) removeTemporaries(dir string) {
	names, _ := d.fs.List(dir)
	for _, name := range names {
		if !temporaryName.MatchString(name) {
			continue
		}
		file := filepath.Join(dir, name)
		if info, err := os.Stat(file); err == nil && time.Since(info.ModTime()) > 2*maxRun {
			_ = d.remove(file)
		}
	}
}

// revalidate makes NFS forget which names were missing in a directory. It caches a failed lookup for up to a minute,
// unless it sees that the parent has changed, and a listing checks that (lookupcache in nfs(5)).
func (d directory) revalidate(dir string) {
	if _, err := d.fs.List(dir); errors.Is(err, iofs.ErrNotExist) && filepath.Dir(dir) != dir {
		d.revalidate(filepath.Dir(dir))
		_, _ = d.fs.List(dir)
	}
}

// badNetPath is Windows' error for an unreachable server. Only there does it match ErrNotExist.
const badNetPath = syscall.Errno(53)

// checkReachable returns nil if a name in dir, for which a call has returned notFound, is really absent: its nearest
// existing ancestor is a directory. ErrNotExist also results from a link to an unmounted disk, and on Windows from a
// path through a regular file, a missing drive or an unreachable server. Such an archive must not count as empty, so
// the error never wraps ErrNotExist.
func (d directory) checkReachable(dir string, notFound error) error {
	if errors.Is(notFound, badNetPath) { // The server may be back already, so a second look proves nothing.
		return fmt.Errorf("archive: the share can't be reached: %v", notFound)
	}
	info, err := os.Stat(dir)
	switch {
	case err == nil && !info.IsDir():
		return fmt.Errorf("archive: %s is not a directory", dir)
	case !errors.Is(err, iofs.ErrNotExist):
		return err
	case filepath.Dir(dir) == dir:
		return fmt.Errorf("archive: the drive or share %s can't be reached: %v", dir, err)
	}
	// Files behind a dangling link within the archive count as lost, so that the next backup replaces them.
	if target, err := os.Readlink(dir); err == nil && isInside(d.root, dir) {
		return fmt.Errorf("archive: %s is a link to %s, which does not exist; mount or create it", dir, target)
	}
	return d.checkReachable(filepath.Dir(dir), err)
}

func (d directory) write(ctx context.Context, file string, data []byte) error {
	if tree := d.userTree(); tree != nil {
		return tree.write(ctx, file, data)
	}
	if err := d.fs.MkdirAll(filepath.Dir(file)); err != nil {
		return err
	}
	temporary := temporaryFor(file)
	f, err := d.fs.Create(temporary)
	if err != nil {
		return err
	}
	if _, err = f.WriteAt(data, 0); err == nil {
		err = f.Datasync()
		f.DropCache()
	}
	if err = errors.Join(err, f.Close()); err == nil {
		err = inOrder(ctx, file, func() error { return d.fs.Rename(temporary, file) })
	}
	if err != nil {
		return errors.Join(err, d.fs.Remove(temporary))
	}
	return d.fs.SyncDir(filepath.Dir(file))
}

func (d directory) Get(ctx context.Context, name string) ([]byte, error) {
	return abandonable(ctx, d, name, d.read)
}

func (d directory) read(file string) ([]byte, error) {
	f, err := fs.OpenFile(file, os.O_RDONLY) // read-only, as the archive may be
	if errors.Is(err, iofs.ErrNotExist) {
		d.revalidate(filepath.Dir(file))
		f, err = fs.OpenFile(file, os.O_RDONLY)
	}
	if errors.Is(err, iofs.ErrNotExist) {
		return nil, cmp.Or(d.checkReachable(filepath.Dir(file), err), err)
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	data := make([]byte, min(info.Size(), MaxFileBytes+1))
	if _, err = io.ReadFull(f, data); err != nil {
		return nil, fmt.Errorf("reading %s: %w", file, err)
	}
	return data, nil
}

func (d directory) List(ctx context.Context, dir string) ([]string, error) {
	return abandonable(ctx, d, dir, func(top string) ([]string, error) { return d.list(ctx, dir, top) })
}

func (d directory) list(ctx context.Context, dir, top string) (names []string, err error) {
	if _, err := os.Stat(top); errors.Is(err, iofs.ErrNotExist) {
		d.revalidate(filepath.Dir(top))
	}
	err = iofs.WalkDir(os.DirFS(d.root), dir, func(name string, entry iofs.DirEntry, err error) error {
		switch {
		case errors.Is(err, iofs.ErrNotExist):
			return d.checkReachable(filepath.Join(d.root, name), err)
		case err != nil:
			return fmt.Errorf("listing %s: %w", d.root, err)
		case !entry.IsDir() && !fs.IsDesktopFile(entry.Name()):
			names = append(names, name)
		}
		throttle.Progress(ctx)
		return ctx.Err()
	})
	return names, err
}

func (d directory) Sizes(ctx context.Context, dir string) (map[string]int64, error) {
	return abandonable(ctx, d, dir, func(top string) (map[string]int64, error) { return d.sizes(ctx, dir, top) })
}

func (d directory) sizes(ctx context.Context, dir, top string) (map[string]int64, error) {
	names, err := d.list(ctx, dir, top)
	if err != nil {
		return nil, err
	}
	sizes := map[string]int64{}
	for _, name := range names {
		file, err := d.path(ctx, name)
		if err != nil {
			return nil, err
		}
		throttle.Progress(ctx)
		if info, err := os.Stat(file); err == nil {
			sizes[name] = info.Size()
		} else if !errors.Is(err, iofs.ErrNotExist) {
			return nil, err
		} else if err := d.checkReachable(filepath.Dir(file), err); err != nil {
			return nil, err
		}
	}
	return sizes, nil
}

func (d directory) Delete(ctx context.Context, name string) error {
	_, err := abandonable(ctx, d, name, func(file string) (any, error) { return nil, d.delete(ctx, name, file) })
	return err
}

func (d directory) delete(ctx context.Context, name, file string) error {
	err := inOrder(ctx, file, func() error { return d.remove(file) })
	if errors.Is(err, iofs.ErrNotExist) {
		err = d.checkReachable(filepath.Dir(file), err)
	}
	if err != nil {
		return err
	}
	// Directories below the first level are for one day or one cluster, and would pile up. Unlike Remove, Rmdir
	// leaves a symbolic link alone.
	for dir := path.Dir(name); strings.Contains(dir, "/"); dir = path.Dir(dir) {
		if syscall.Rmdir(filepath.Join(d.root, dir)) != nil {
			break
		}
	}
	return nil
}

func (d directory) remove(file string) error {
	tree := d.userTree()
	if tree == nil {
		return d.fs.Remove(file)
	}
	dir, err := tree.open(filepath.Dir(file), false)
	if err != nil {
		return err
	}
	defer dir.Close()
	return dir.Remove(filepath.Base(file))
}
