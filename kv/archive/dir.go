package archive

import (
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
)

// Dir returns a Storage that keeps its files in the directory dir. The first Put creates the
// directory if necessary. On Unix, only the owner can read the files.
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

// CheckLocation returns a warning if backups in this directory may be gone when they are needed. nodeDir is the
// data directory that they protect, or empty.
func (d directory) CheckLocation(nodeDir string) error {
	switch {
	case strings.Contains(d.root, "://"):
		return errors.New("archive.Dir was given a URL, so backups go to a local directory of that name; use remote.Open")
	case nodeDir != "" && isInside(d.root, nodeDir):
		return fmt.Errorf("the archive %s is inside the data directory, and would be lost with it", d.root)
	}
	_ = d.fs.SyncDir(d.root) // The directory may not exist yet, and Put reports other failures.
	return fs.MissingDirSync(d.fs, d.root)
}

func isInside(dir, parent string) bool {
	dir, dirErr := filepath.Abs(dir)
	parent, parentErr := filepath.Abs(parent)
	relative, err := filepath.Rel(parent, dir)
	return errors.Join(dirErr, parentErr, err) == nil && filepath.IsLocal(relative)
}

func (d directory) Put(ctx context.Context, name string, data []byte) error {
	file, err := d.path(ctx, name)
	if err != nil {
		return err
	}
	err = d.write(file, data)
	if errors.Is(err, iofs.ErrNotExist) { // A Delete has removed the empty directory, or NFS hides a new one.
		d.revalidate(filepath.Dir(file))
		err = d.write(file, data)
	}
	if !strings.HasPrefix(name, dataDir+"/") { // Those directories are large, and Prune cleans them.
		d.removeTemporaries(filepath.Dir(file))
	}
	return err
}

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
			_ = d.fs.Remove(file)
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

func (d directory) write(file string, data []byte) error {
	if err := d.fs.MkdirAll(filepath.Dir(file)); err != nil {
		return err
	}
	temporary := file + "." + rand.Text()[:8] + ".tmp" // another process may write the same name
	f, err := d.fs.Create(temporary)
	if err != nil {
		return err
	}
	if _, err = f.WriteAt(data, 0); err == nil {
		err = f.Datasync()
		f.DropCache()
	}
	if err = errors.Join(err, f.Close()); err == nil {
		err = d.fs.Rename(temporary, file)
	}
	if err != nil {
		return errors.Join(err, d.fs.Remove(temporary))
	}
	return d.fs.SyncDir(filepath.Dir(file))
}

func (d directory) Get(ctx context.Context, name string) ([]byte, error) {
	file, err := d.path(ctx, name)
	if err != nil {
		return nil, err
	}
	f, err := fs.OpenFile(file, os.O_RDONLY) // read-only, as the archive may be
	if errors.Is(err, iofs.ErrNotExist) {
		d.revalidate(filepath.Dir(file))
		f, err = fs.OpenFile(file, os.O_RDONLY)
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

func (d directory) List(ctx context.Context, dir string) (names []string, err error) {
	top, err := d.path(ctx, dir)
	if err != nil {
		return nil, err
	}
	if _, err := os.Stat(top); errors.Is(err, iofs.ErrNotExist) {
		d.revalidate(filepath.Dir(top))
	}
	err = iofs.WalkDir(os.DirFS(d.root), dir, func(name string, entry iofs.DirEntry, err error) error {
		switch {
		case errors.Is(err, iofs.ErrNotExist):
			return nil
		case err != nil:
			return fmt.Errorf("listing %s: %w", d.root, err)
		case !entry.IsDir() && !fs.IsDesktopFile(entry.Name()):
			names = append(names, name)
		}
		return ctx.Err()
	})
	return names, err
}

func (d directory) Sizes(ctx context.Context, dir string) (map[string]int64, error) {
	names, err := d.List(ctx, dir)
	if err != nil {
		return nil, err
	}
	sizes := map[string]int64{}
	for _, name := range names {
		file, err := d.path(ctx, name)
		if err != nil {
			return nil, err
		}
		if info, err := os.Stat(file); err == nil {
			sizes[name] = info.Size()
		} else if !errors.Is(err, iofs.ErrNotExist) {
			return nil, err
		}
	}
	return sizes, nil
}

func (d directory) Delete(ctx context.Context, name string) error {
	file, err := d.path(ctx, name)
	if err != nil {
		return err
	}
	if err := d.fs.Remove(file); err != nil && !errors.Is(err, iofs.ErrNotExist) {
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
