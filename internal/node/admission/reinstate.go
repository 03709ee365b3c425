package admission

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/vfs"
)

// Reinstate lets a stopped node serve again that a peer has superseded, stopped or fenced. It records that peer's
// cluster or timeline as overruled, so that the same one can't stop the node a second time.
func Reinstate(fsys vfs.FS, dir string) (err error) {
	fsys = cmp.Or(fsys, fs.OS)
	if _, err := ReadIdentity(fsys, dir); err != nil {
		return err
	}
	lock, err := datadir.LockStopped(fsys, dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	id, err := ReadIdentity(fsys, dir)
	if err != nil {
		return err
	}
	f, err := identity.Load(fsys, dir, id.Directory)
	if err != nil {
		return fmt.Errorf("node: %w", err)
	}
	if f.Stopped == "" && id.SupersededBy == 0 {
		return fmt.Errorf("node: no peer has stopped the node in %s; nothing was changed", dir)
	}
	if f.Stopped != "" {
		f.Ignored = append(f.Ignored, f.StoppedBy)
		f.Stopped = ""
	}
	f.IgnoredTimeline = max(f.IgnoredTimeline, id.SupersededBy)
	if err := f.Save(fsys, dir); err != nil {
		return err
	}
	// The node file comes last, so that the node stays stopped until the cluster file has the decision.
	id.SupersededBy = 0
	return id.Save(fsys, dir)
}
