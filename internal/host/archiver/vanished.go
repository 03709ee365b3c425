package archiver

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	iofs "io/fs"
	"path"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/kv/archive"
)

// This file keeps a node from beginning a new archive in the place of one that has vanished. That place is usually
// the bare mount point of a volume, where no restore would look.

// anewFile is the file with which an operator allows that. It is in the archive, so it needs no port, no restart and no
// key, reaches all nodes, and holds only for the place that the operator has seen.
const anewFile = "begin-anew"

const anewAdvice = `create an empty file named "` + anewFile + `" in the archive`

var (
	errVanished = errors.New("the archive has vanished: it had backups of this cluster, and now has none; mount its " +
		"volume or put its files back, or, to begin anew, " + anewAdvice)
	// anewFile alone does not end errManifestLost. One that was left behind would give up backups unasked.
	errManifestLost = errors.New("no copy of the manifest is intact; put one back or, to give up the earlier backups, " +
		`move "data", "latest" and "manifests" out, and ` + anewAdvice)
)

// checkEmpty is called for an archive without backups. It returns nil if the node may take the first one.
func (a *Archiver) checkEmpty(ctx context.Context) error {
	if !a.presence.archived.Load() {
		return nil
	}
	// A writer creates this file just before its first manifest, so somebody has begun anew.
	_, err := a.storage.Get(ctx, "latest")
	if !errors.Is(err, iofs.ErrNotExist) {
		return err
	}
	_, err = a.storage.Get(ctx, anewFile)
	if err == nil {
		a.beginsAnew.Store(true)
	}
	if !errors.Is(err, iofs.ErrNotExist) {
		return err
	}
	a.vanished.Store(true)
	return errVanished
}

// removeAnewFile follows a backup, so that the file does not hide a later loss. After a failure, the next call tries
// again.
func (a *Archiver) removeAnewFile(ctx context.Context, result archive.Result) {
	if len(result.Groups) > 0 && a.beginsAnew.Load() && a.storage.Delete(ctx, anewFile) == nil {
		a.beginsAnew.Store(false)
	}
}

// archivedMark returns the content of datadir.ArchivedFile for this cluster and destination. It returns "" if the
// storage has no location, because a restart with an empty archive may then be a move.
func (a *Archiver) archivedMark() string {
	storage, ok := Unthrottled(a.opts.Storage).(interface{ Location() string })
	id := keyOf(a.host.Node).id
	if !ok || id == "" {
		return ""
	}
	return fmt.Sprintf("%s %x\n", id, sha256.Sum256([]byte(storage.Location())))
}

func (a *Archiver) archivedFile() (fsys fs.FS, name string) {
	return cmp.Or(a.host.Settings.FS, fs.OS), path.Join(a.host.Settings.Dir, datadir.ArchivedFile)
}

// recallArchived finds out whether an earlier run has seen a backup at this destination. A file that can't be read
// must not stop a restart, and is replaced after the next backup.
func (a *Archiver) recallArchived() {
	stored, err := fs.ReadFile(a.archivedFile())
	if mark := a.archivedMark(); err == nil && mark != "" && string(stored) == mark {
		a.presence.archived.Store(true)
		a.marked = true
	}
}

// markArchived lets the next run know that there has been a backup. After a failure, the next call tries again.
func (a *Archiver) markArchived() {
	if a.marked || !a.presence.archived.Load() {
		return
	}
	mark := a.archivedMark()
	if mark == "" {
		return
	}
	fsys, name := a.archivedFile()
	err := fs.WriteFileAtomic(fsys, a.host.Settings.Dir, name, []byte(mark))
	if err != nil {
		a.log.Debug("the node's directory does not show yet that the archive has a backup", "err", err)
	}
	a.marked = err == nil
}
