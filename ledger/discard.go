package ledger

import (
	"errors"
	"path"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/vfs"
)

// Discard deletes everything in the directory of a closed ledger, and leaves one file with the name mark. The mark is
// durable before anything is deleted, and needs no free block, so Discard works on a full disk. Call it again after an
// error or a crash. It does nothing if dir does not exist.
func Discard(fsys vfs.FS, dir, mark string) error {
	names, err := fsys.List(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	group := layout{dir}.group()
	if err == nil && slices.Contains(names, path.Base(group)) {
		err = fsys.Rename(group, path.Join(dir, mark))
	}
	if err != nil {
		return err
	}
	if err := fsys.SyncDir(dir); err != nil {
		return err
	}
	for _, name := range names {
		if name != path.Base(group) && name != mark {
			err = errors.Join(err, fsys.RemoveAll(path.Join(dir, name)))
		}
	}
	return err
}
