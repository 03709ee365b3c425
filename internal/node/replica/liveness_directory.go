package replica

import (
	"errors"
	"fmt"
	"os"
	"path"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
)

const (
	// directoryInterval is how often the directory is checked.
	directoryInterval = 500 * time.Millisecond
	// groupsPerCheck bounds the groups whose directories one check looks for.
	groupsPerCheck = 16
)

// directoryWatch detects that the node's directory was removed, unmounted or replaced. Writes to the
// open files would still succeed, and the node would acknowledge entries that no restart can find. It
// works only on the operating system's file system.
type directoryWatch struct {
	// dir and lock identify the directory and its lock file as Open found them; nil if nothing is watched.
	dir, lock os.FileInfo
	// due asks the provisioner for a check.
	due atomic.Bool

	// The rest belongs to the provisioner. nextGroup is where the next check of groups begins.
	// suspect is set if the last check failed. Only two failures in a row count, as a file that is
	// being replaced may be missing for a moment on some systems.
	nextGroup int
	suspect   bool
}

func (w *directoryWatch) begin(opts *config.Options) {
	if opts.FS == fs.OS {
		w.dir, w.lock = identifyFile(opts.Dir), identifyFile(path.Join(opts.Dir, datadir.LockFile))
	}
}

// identifyFile returns nil if the file can't be identified.
func identifyFile(name string) os.FileInfo {
	info, err := os.Stat(name)
	if err != nil || !os.SameFile(info, info) { // Windows reads a file's ID at the first comparison
		return nil
	}
	return info
}

// tick has the provisioner check the directory when that is due. Ticker.
func (w *directoryWatch) tick(n *Runtime, now uint64) {
	if w.dir != nil && now%uint64(max(1, directoryInterval/n.Opts.TickInterval)) == 0 {
		w.due.Store(true)
		n.provisioner.loop.Notify()
	}
}

// checkIfDue stops the replicas whose files are gone. Provisioner.
func (w *directoryWatch) checkIfDue(n *Runtime) {
	if !w.due.Swap(false) {
		return
	}
	if n.DirectoryLost() == nil {
		problem := w.problem(n.Opts.Dir)
		if problem != "" && w.suspect {
			err := fmt.Errorf("node: the directory %s %s while the node was running; "+
				"put it back and restart the node, "+
				`or see docs/operations/recovery.md, "A node lost its disk"`, n.Opts.Dir, problem)
			n.Opts.Logger.Error("the node's directory is gone; all its replicas stop", "err", err)
			n.LoseDirectory(err)
		}
		w.suspect = problem != ""
	}
	replicas := n.Replicas()
	if err := n.DirectoryLost(); err != nil {
		for _, r := range replicas {
			r.fail(err)
		}
	}
	if w.suspect {
		return
	}
	for range min(len(replicas), groupsPerCheck) {
		w.nextGroup = (w.nextGroup + 1) % len(replicas)
		r := replicas[w.nextGroup]
		if dir := n.GroupDir(r.opts.ID); isMissing(dir) {
			r.fail(fmt.Errorf("its directory %s was removed while the node was running", dir))
		}
	}
}

// problem describes what has happened to the directory, or returns "". It ignores errors other than
// a missing file, which the writes that hit them will report.
func (w *directoryWatch) problem(dir string) string {
	replaced := func(name string, was os.FileInfo) bool {
		now := identifyFile(name)
		return was != nil && now != nil && !os.SameFile(was, now)
	}
	switch {
	case isMissing(path.Join(dir, datadir.NodeFile)):
		return "was removed or lost its NODE file"
	case replaced(dir, w.dir) || replaced(path.Join(dir, datadir.LockFile), w.lock):
		return "was replaced"
	}
	return ""
}

func isMissing(name string) bool {
	_, err := os.Stat(name)
	return errors.Is(err, os.ErrNotExist)
}
