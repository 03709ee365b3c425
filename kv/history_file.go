package kv

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"path"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/inspect"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
)

// The history file (docs/internals/format/directory.md, "History file").
const (
	historyFileName = "HISTORY"
	historyMagic    = "LKVHIS\x00\x01"
	// The time between two saves is a quarter of the time since the start, within these bounds.
	minHistorySave = 5 * time.Second
	maxHistorySave = time.Minute
)

// historyFile keeps the ages of a store's revisions, and its last large delete, across restarts.
// Without it, a store that restarts more often than its history expires would never be compacted.
type historyFile struct {
	store *Store
	fs    fs.FS
	dir   string
	ages  inspect.Ages

	writer      fs.Rewriter
	opened, due time.Time
	// deleted is deleteWatch.revision at the last save.
	deleted Revision
}

// openHistoryFile passes the file's content to the store's maintainer. It ignores a file that is
// missing or damaged.
func openHistoryFile(s *Store) *historyFile {
	opts := &s.host.opts.Node
	f := &historyFile{store: s, fs: cmp.Or(opts.FS, fs.OS), opened: time.Now(), due: time.Now().Add(minHistorySave)}
	f.dir = datadir.Replica(opts.Dir, s.group.ID())
	b, err := fs.ReadFile(f.fs, path.Join(f.dir, historyFileName))
	const header = len(historyMagic) + 9
	end := len(b) - 8
	if err != nil || end < header || !bytes.HasPrefix(b, []byte(historyMagic)) ||
		binary.LittleEndian.Uint64(b[end:]) != fs.Checksum(0, b[:end]) {
		return f
	}
	f.deleted = Revision(binary.LittleEndian.Uint64(b[len(historyMagic):]))
	f.ages.Load(b[header:end])
	k := s.maintainer
	k.mu.Lock()
	defer k.mu.Unlock()
	k.inherited.Load(b[header:end])
	k.expectsOverride = k.expectsOverride || b[header-1] != 0
	k.deletes.revision = max(k.deletes.revision, f.deleted)
	return f
}

// update samples the store, and saves the file if that is due.
func (f *historyFile) update() {
	k := f.store.maintainer
	compacted, newest := kvmachine.Revisions(k.group)
	f.ages.Note(uint64(newest))
	if newest <= compacted || k.group.Serving() != nil {
		return
	}
	k.mu.Lock()
	k.deletes.observe(kvmachine.StatsOf(kvmachine.Of(k.group)), k.group.Ledger().SegmentSize())
	deleted := k.deletes.revision
	var overridden byte
	if k.expectsOverride {
		overridden = 1
	}
	k.mu.Unlock()
	if deleted == f.deleted && time.Now().Before(f.due) {
		return
	}
	f.deleted = deleted
	f.due = time.Now().Add(min(max(time.Since(f.opened)/4, minHistorySave), maxHistorySave))
	b := binary.LittleEndian.AppendUint64([]byte(historyMagic), uint64(deleted))
	b = f.ages.Append(append(b, overridden))
	b = binary.LittleEndian.AppendUint64(b, fs.Checksum(0, b))
	if err := f.writer.Write(f.fs, f.dir, path.Join(f.dir, historyFileName), b); err != nil {
		k.log.Debug("the history file will be saved later", "err", err) // The node reports a full or failing disk.
	}
}
