package history

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"path"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/scan/inspect"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// The history file (docs/internals/format/directory.md, "History file").
const (
	fileName     = "HISTORY"
	historyMagic = "LKVHIS\x00\x01"
	// The time between two saves is a quarter of the time since the start, within these bounds.
	minHistorySave = 5 * time.Second
	maxHistorySave = time.Minute
	// Once a store has not changed for maxHistorySave, the next save waits until that time has grown by idleGrowth.
	// A crash then forgets up to three quarters of it, which only makes the history last longer.
	idleGrowth = 4
)

// File keeps the ages of a store's revisions, and its last large delete, across restarts.
// Without it, a store that restarts more often than its history expires would never be compacted.
type File struct {
	maintainer *Maintainer
	fs         fs.FS
	dir        string

	// lock guards the other fields. It is held during a write, and a wait for a mutex would stop virtual time.
	lock        chan struct{}
	writer      fs.Rewriter
	opened, due time.Time
	// deleted is deleteWatch.revision at the last save.
	deleted model.Revision
	// newest and overridden are the store's revision and Maintainer.expectsOverride since changedAt.
	newest     model.Revision
	overridden bool
	changedAt  time.Time
	// savedAt is the time of the last save that has succeeded.
	savedAt time.Time
	// postponed is set while a save is due, but waits because the store has not changed.
	postponed bool
}

// OpenFile loads the store's history file from the node's directory, and takes a first sample. It ignores a file
// that is missing or damaged. A nil fsys is the operating system's. The maintainer must have a logger.
func (k *Maintainer) OpenFile(fsys fs.FS, nodeDir string) *File {
	f := &File{maintainer: k, fs: cmp.Or(fsys, fs.OS), opened: time.Now(), due: time.Now().Add(minHistorySave)}
	f.lock = make(chan struct{}, 1)
	f.dir = datadir.Replica(nodeDir, k.group.ID())
	if b, err := fs.ReadFile(f.fs, path.Join(f.dir, fileName)); err == nil {
		f.deleted = k.load(b)
	}
	f.update()
	k.file.Store(f)
	return f
}

// Ages returns the ages of the store's revisions, which [Maintainer.Record] keeps up to date.
func (f *File) Ages() *inspect.Ages { return &f.maintainer.ages }

// Ages returns a short history file for another replica, or nil. The node calls it.
func (k *Maintainer) Ages() []byte {
	ages := k.ages.Summary(uint64(kvmachine.Of(k.group).Compacted())).Append(nil)
	if ages == nil {
		return nil
	}
	return k.encode(ages)
}

// InheritAges adds the result of another replica's Ages. The node calls it.
func (k *Maintainer) InheritAges(encoded []byte) { k.load(encoded) }

// load adds the content of a history file, and returns its last large delete.
func (k *Maintainer) load(b []byte) (deleted model.Revision) {
	const header = len(historyMagic) + 9
	end := len(b) - 8
	if end < header || !bytes.HasPrefix(b, []byte(historyMagic)) ||
		binary.LittleEndian.Uint64(b[end:]) != fs.Checksum(0, b[:end]) {
		return 0
	}
	deleted = model.Revision(binary.LittleEndian.Uint64(b[len(historyMagic):]))
	k.ages.Load(b[header:end])
	k.mu.Lock()
	defer k.mu.Unlock()
	k.inherited.Load(b[header:end])
	k.expectsOverride = k.expectsOverride || b[header-1] != 0
	k.deletes.revision = max(k.deletes.revision, deleted)
	return deleted
}

// encode returns a history file with the output of inspect.Ages.Append.
func (k *Maintainer) encode(ages []byte) []byte {
	k.mu.Lock()
	defer k.mu.Unlock()
	var overridden byte
	if k.expectsOverride {
		overridden = 1
	}
	b := binary.LittleEndian.AppendUint64([]byte(historyMagic), uint64(k.deletes.revision))
	b = append(append(b, overridden), ages...)
	return binary.LittleEndian.AppendUint64(b, fs.Checksum(0, b))
}

// update samples the store, and saves the file if that is due.
func (f *File) update() {
	k := f.maintainer
	compacted, newest := kvmachine.Revisions(k.group)
	k.ages.Note(uint64(newest))
	if newest <= compacted || k.group.Serving() != nil {
		return
	}
	k.mu.Lock()
	k.deletes.observe(kvmachine.StatsOf(kvmachine.Of(k.group)), k.group.Ledger().SegmentSize())
	deleted, overridden := k.deletes.revision, k.expectsOverride
	k.mu.Unlock()

	f.lock <- struct{}{}
	defer func() { <-f.lock }()
	if newest != f.newest || overridden != f.overridden {
		f.newest = newest
		f.overridden = overridden
		f.changedAt = time.Now()
	}
	switch idle := time.Since(f.changedAt); {
	case deleted != f.deleted:
		f.deleted = deleted
		f.save()
	case time.Now().Before(f.due):
	case idle >= maxHistorySave && idle < idleGrowth*f.savedAt.Sub(f.changedAt):
		f.postponed = true
	default:
		f.save()
	}
}

// save writes the file. REQUIRES: lock.
func (f *File) save() {
	k := f.maintainer
	f.postponed = false
	f.due = time.Now().Add(min(max(time.Since(f.opened)/4, minHistorySave), maxHistorySave))
	b := k.encode(k.ages.Append(nil))
	if err := f.writer.Write(f.fs, f.dir, path.Join(f.dir, fileName), b); err != nil {
		k.log.Debug("the history file will be saved later", "err", err) // The node reports a full or failing disk.
		return
	}
	f.savedAt = time.Now()
}

// SavePostponed saves the history file of an idle store, so that a clean restart keeps its ages. Call it before the
// node closes.
func (k *Maintainer) SavePostponed() {
	f := k.file.Load()
	if f == nil || k.group.Serving() != nil {
		return
	}
	f.lock <- struct{}{}
	defer func() { <-f.lock }()
	if f.postponed {
		f.save()
	}
}
