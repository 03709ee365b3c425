package pebble

import (
	"errors"
	"fmt"
	iofs "io/fs"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
)

// asideSuffix and a number are appended to the name of a directory that is set aside.
const asideSuffix = ".damaged-"

// SetAside durably renames dir, the directory of a damaged Pebble database, by appending
// ".damaged-N" to its name. N is the lowest unused number, starting at 1. The next [Open] of dir
// creates an empty database. Close the database before you call SetAside. SetAside does nothing if
// the directory does not exist.
func SetAside(dir string, opts Options) error {
	fs := opts.withDefaults().FS
	for n := 1; ; n++ {
		aside := fs.PathJoin(fs.PathDir(dir), fmt.Sprint(fs.PathBase(dir), asideSuffix, n))
		_, err := fs.Stat(aside)
		if err == nil {
			continue
		}
		if errors.Is(err, iofs.ErrNotExist) {
			err = fs.Rename(dir, aside)
		}
		if err != nil && !errors.Is(err, iofs.ErrNotExist) {
			return fmt.Errorf("statemachine/pebble: setting %s aside: %w", dir, err)
		}
		return syncParent(fs, dir)
	}
}

func syncParent(disk vfs.FS, dir string) error {
	name := disk.PathDir(dir)
	parent, err := disk.OpenDir(name)
	if err != nil {
		return err
	}
	return errors.Join(fs.DirSynced(name, parent.Sync()), parent.Close())
}

// RemoveAside deletes the damaged databases that [SetAside] moved away from dir. Their directories
// are named like dir, with the suffix ".damaged-N".
func RemoveAside(dir string, opts Options) error {
	fs := opts.withDefaults().FS
	names, err := listAside(fs, dir)
	for _, name := range names {
		err = errors.Join(err, fs.RemoveAll(fs.PathJoin(fs.PathDir(dir), name)))
	}
	return err
}

// HasAside reports whether [RemoveAside] would find anything to delete.
func HasAside(dir string, opts Options) bool {
	names, _ := listAside(opts.withDefaults().FS, dir)
	return len(names) > 0
}

func listAside(disk vfs.FS, dir string) ([]string, error) {
	names, err := disk.List(disk.PathDir(dir))
	prefix := disk.PathBase(dir) + asideSuffix
	return slices.DeleteFunc(names, func(name string) bool { return !strings.HasPrefix(name, prefix) }), err
}
