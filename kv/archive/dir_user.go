package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
)

const rootUser = 0

// userTree is another user's archive, as root changes it. Only a file's owner can read it, so new files and
// directories go to that user. The user can replace any name with a link at any time, so root works through open
// directories, and changes the owner only of open files.
type userTree struct {
	// top is the archive's directory, or else its nearest parent that exists.
	top      string
	uid, gid int
	// inUse is set if the user has more than the directory: backups, or the records of nodes.
	inUse bool
}

// userTree returns nil unless this process is root's and the archive is not.
func (d directory) userTree() *userTree {
	if os.Geteuid() != rootUser {
		return nil
	}
	// The directory itself may be root's and open to all, as a volume often is.
	for _, name := range []string{manifestDir, "members"} {
		if info, err := os.Lstat(filepath.Join(d.root, name)); err == nil {
			if uid, gid := userOf(info); uid != rootUser {
				return &userTree{top: filepath.Clean(d.root), uid: uid, gid: gid, inUse: true}
			}
		}
	}
	if top, info := nearest(filepath.Clean(d.root)); info != nil {
		if uid, gid := userOf(info); uid != rootUser {
			return &userTree{top: top, uid: uid, gid: gid}
		}
	}
	return nil
}

// nearest returns the first of a file and its parents that this process can see. The info is nil if there is none.
func nearest(file string) (string, os.FileInfo) {
	info, err := os.Stat(file)
	if err != nil && filepath.Dir(file) != file {
		return nearest(filepath.Dir(file))
	}
	return file, info
}

func (t *userTree) write(ctx context.Context, file string, data []byte) error {
	dir, err := t.open(filepath.Dir(file), true)
	if err != nil {
		return err
	}
	defer dir.Close()
	name := filepath.Base(file)
	temporary := temporaryFor(name)
	f, err := dir.OpenFile(temporary, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err = errors.Join(err, t.give(f), f.Sync(), f.Close()); err == nil {
		err = inOrder(ctx, file, func() error { return dir.Rename(temporary, name) })
	}
	if err != nil {
		return errors.Join(err, dir.Remove(temporary))
	}
	return fs.OS.SyncDir(filepath.Dir(file))
}

// open opens t.top or a directory below it.
func (t *userTree) open(path string, create bool) (*os.Root, error) {
	if path == t.top || path == filepath.Dir(path) {
		return os.OpenRoot(path)
	}
	parent, err := t.open(filepath.Dir(path), create)
	if err != nil {
		return nil, err
	}
	defer parent.Close()
	if create {
		if err := parent.Mkdir(filepath.Base(path), 0o700); err != nil && !errors.Is(err, os.ErrExist) {
			return nil, err
		}
		if err := fs.SyncName(path); err != nil {
			return nil, err
		}
	}
	entry, err := parent.Lstat(filepath.Base(path))
	if err != nil {
		return nil, err
	}
	dir, err := os.OpenRoot(path)
	if err != nil {
		return nil, err
	}
	if err := t.admit(dir, entry); err != nil {
		return nil, errors.Join(err, dir.Close())
	}
	return dir, nil
}

// admit checks an open directory against its entry in the parent, and gives it to the user if it is new.
func (t *userTree) admit(dir *os.Root, entry os.FileInfo) error {
	f, err := dir.Open(".")
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if uid, _ := userOf(info); uid == t.uid {
		return nil // Even behind a link, root does nothing here that the user could not.
	}
	if !os.SameFile(entry, info) {
		if creator, _ := userOf(entry); creator == rootUser && entry.Mode().Type() == os.ModeSymlink {
			return nil // Root has chosen the target.
		}
		return fmt.Errorf("archive: %s links to a directory that does not belong to user %d; run as that user",
			dir.Name(), t.uid)
	}
	if _, err := f.Readdirnames(1); err != io.EOF {
		return err // Root may have files in it that are not for the user.
	}
	return t.give(f)
}

func (t *userTree) give(f *os.File) error {
	err := f.Chown(t.uid, t.gid)
	if err == nil || !t.inUse { // Where root has no privileges, it can still start an archive of its own.
		return nil
	}
	if info, statErr := f.Stat(); statErr == nil {
		if uid, _ := userOf(info); uid == t.uid { // The file system maps root to the user.
			return nil
		}
	}
	return err
}

// explainDenial adds the likely cause to an error about permissions.
func explainDenial(file string, err error) error {
	if !errors.Is(err, os.ErrPermission) {
		return err
	}
	file, info := nearest(file)
	if info == nil {
		return err
	}
	switch uid, _ := userOf(info); {
	case info.IsDir() && info.Mode().Perm() == 0:
		return fmt.Errorf("%w; %s is closed to all users: if it is a mount point, mount the share", err, file)
	case uid == os.Geteuid():
		return err
	case os.Geteuid() == rootUser:
		return fmt.Errorf("%w; %s belongs to user %d, and root has no privileges there, as with root_squash on NFS: "+
			"run as that user", err, file, uid)
	default:
		return fmt.Errorf("%w; %s belongs to user %d, but this process runs as user %d: the archive and all that "+
			"use it need the same numeric user ID", err, file, uid, os.Geteuid())
	}
}
