package replay

import (
	"context"
	"errors"
	"fmt"
	iofs "io/fs"
	"maps"
	"os"
	"path/filepath"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
)

// whileStopped calls read, and fails if a node has used dir before it returns. It does not hold the
// directory's lock meanwhile, because a long read would keep the service from starting.
func whileStopped(ctx context.Context, dir string, read func() error) error {
	if err := checkUnlocked(ctx, dir); err != nil {
		return err
	}
	before := versionsIn(dir)
	err := read()
	// These come first, as a running node's files can look damaged.
	if err := checkUnlocked(ctx, dir); err != nil {
		return err
	}
	if !maps.Equal(before, versionsIn(dir)) {
		return errors.New("it was changed while it was being read; stop its node, and try again")
	}
	return err
}

// Another reader holds the lock for an instant too, so one failure does not prove that a node runs.
const (
	lockAttempts = 10
	lockPause    = 10 * time.Millisecond
)

// checkUnlocked fails if a node is running in dir.
func checkUnlocked(ctx context.Context, dir string) error {
	for attempt := 1; ; attempt++ {
		lock, err := fs.ReadOnly.Lock(filepath.Join(dir, datadir.LockFile))
		switch {
		case err == nil:
			return lock.Close()
		case errors.Is(err, fs.ErrNotExist): // a copy that left the file out
			return nil
		case !errors.Is(err, fs.ErrLocked):
			return err
		case attempt == lockAttempts:
			return fmt.Errorf("it is in use by a running node; "+
				"stop that first, or read through its client port: %w", err)
		}
		if err := clock.Sleep(ctx, lockPause); err != nil {
			return err
		}
	}
}

// fileVersion changes when a file is written.
type fileVersion struct{ size, modified int64 }

// versionsIn returns the versions of the groups' files. It leaves out what it can't list, which
// fails the read if it is needed.
func versionsIn(dir string) map[string]fileVersion {
	versions := map[string]fileVersion{}
	groups := os.DirFS(filepath.Join(dir, datadir.GroupsDir))
	_ = iofs.WalkDir(groups, ".", func(name string, _ iofs.DirEntry, _ error) error {
		if info, err := iofs.Stat(groups, name); err == nil {
			versions[name] = fileVersion{info.Size(), info.ModTime().UnixNano()}
		}
		return nil
	})
	return versions
}
