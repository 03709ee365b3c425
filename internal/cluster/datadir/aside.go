package datadir

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/base/fs/journal"
	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
)

const (
	// AsideDir holds the data that the node had before it last started over.
	AsideDir = "set-aside"
	// movingDir becomes AsideDir. While it exists, all of the node's entries beside it belong into it.
	movingDir = "set-aside.moving"
)

// SetAside moves a closed node's data to AsideDir. After a crash, FinishSetAside leaves either the whole node in
// dir or nothing of it. REQUIRES: dir is locked.
func SetAside(fsys fs.FS, dir string) error {
	if err := fsys.MkdirAll(path.Join(dir, movingDir)); err != nil {
		return fmt.Errorf("node: setting the data in %s aside: %w", dir, err)
	}
	_, err := FinishSetAside(fsys, dir)
	return err
}

// FinishSetAside completes an interrupted SetAside, and reports whether dir has an AsideDir.
// REQUIRES: dir is locked.
func FinishSetAside(fsys fs.FS, dir string) (found bool, _ error) {
	names, err := fsys.List(dir)
	if err != nil {
		return false, fmt.Errorf("node: listing %s: %w", dir, err)
	}
	switch {
	case slices.Contains(names, movingDir):
		err = moveAside(fsys, dir, nodeEntries(names))
	case !slices.Contains(names, AsideDir):
		return false, nil
	}
	if err == nil { // If a power cut brought movingDir back, the next node's files would be moved too.
		err = fsys.SyncDir(dir)
	}
	if err != nil {
		return false, fmt.Errorf("node: setting the data in %s aside: %w", dir, err)
	}
	return true, nil
}

// nodeEntries selects the node's own entries. NodeFile is first and GroupsDir last, because every release refuses
// a directory that has groups and no node file.
func nodeEntries(names []string) []string {
	own := []string{
		NodeFile, identity.FileName, JoinedFile, PromiseFile, RunsFile, SecondRunsFile, journal.Name,
		ArchivedFile, StagingDir, ReplacedDir, CatalogDir, EnginesDir,
	}
	for _, name := range names {
		if strings.HasPrefix(name, EnginesDir+".damaged-") {
			own = append(own, name)
		}
	}
	return slices.DeleteFunc(append(own, GroupsDir), func(name string) bool { return !slices.Contains(names, name) })
}

func moveAside(fsys fs.FS, dir string, names []string) error {
	moving := path.Join(dir, movingDir)
	// A killed process may have left its last step unsynced.
	if err := syncDirs(fsys, moving, dir); err != nil {
		return err
	}
	for _, name := range names {
		to := path.Join(moving, name)
		if err := fsys.RemoveAll(to); err != nil { // A power cut during a rename may leave both names.
			return err
		}
		if err := fsys.Rename(path.Join(dir, name), to); err != nil {
			return err
		}
		if err := syncDirs(fsys, moving, dir); err != nil {
			return err
		}
	}
	moved, err := fsys.List(moving)
	if err != nil {
		return err
	}
	// A node that never had a cluster has nothing to keep, and must not displace the data of one that had.
	if _, err := fsys.List(path.Join(dir, AsideDir)); err == nil && !slices.Contains(moved, identity.FileName) {
		return fsys.RemoveAll(moving)
	}
	if err := fsys.RemoveAll(path.Join(dir, AsideDir)); err != nil {
		return err
	}
	lock, err := fsys.Lock(path.Join(moving, LockFile)) // Tools that only read can't create the file.
	if err != nil {
		return err
	}
	if err := errors.Join(lock.Close(), syncDirs(fsys, moving, dir)); err != nil {
		return err
	}
	return fsys.Rename(moving, path.Join(dir, AsideDir))
}

func syncDirs(fsys fs.FS, first, second string) error {
	if err := fsys.SyncDir(first); err != nil {
		return err
	}
	return fsys.SyncDir(second)
}
