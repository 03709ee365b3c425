package sim

import (
	"bytes"
	"maps"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/base/fs/journal"
)

const journalFile = "data/" + journal.Name

// journaled holds the writes that a node would replay from its journal after a power cut, by file name.
type journaled struct {
	version disk.Version
	writes  map[string][]journal.Write
	// reader has read them from left, the disk as a power cut would have left it.
	reader journal.Reader
	left   *disk.Disk
}

// journaled returns the writes to a file that are durable in the host's journal.
func (l *host) journaled(name string) []journal.Write {
	known := &l.journal
	version, _ := l.disk.Synced(journalFile)
	if known.version == version {
		return known.writes[name]
	}
	left := l.disk.Crash(disk.Cut{Keep: disk.Nothing, Only: journalFile})
	if known.left == nil || !left.SharesPrefix(known.left, journalFile, known.reader.End()) {
		*known = journaled{writes: map[string][]journal.Write{}}
	}
	known.version, known.left = version, left
	writes, err := known.reader.Read(left, "data", l.directory)
	if err != nil {
		*known = journaled{version: version}
		return nil // a node that starts on this disk gets the error
	}
	for _, w := range writes {
		at := "data/" + w.Path
		known.writes[at] = append(known.writes[at], w)
	}
	return known.writes[name]
}

// durableBytes returns bytes of a file as they would be after a power cut now and a restart. It
// returns false if they depend on what the power cut leaves.
func (l *host) durableBytes(name string, off, n int64) ([]byte, bool) {
	var writes []journal.Write
	for _, w := range l.journaled(name) {
		if w.Off < off+n && off < w.Off+int64(len(w.Data)) {
			writes = append(writes, w)
		}
	}
	if len(writes) == 0 {
		return l.disk.Durable(name, off, n)
	}
	// The journal writes whole sectors. Each sector comes from the last journaled write to it, or
	// else from the file.
	b, ok := make([]byte, n), true
	for at := off; at < off+n; {
		end := min(at&^(disk.SectorSize-1)+disk.SectorSize, off+n)
		var piece []byte
		for _, w := range writes {
			if w.Off <= at && end <= w.Off+int64(len(w.Data)) {
				piece = w.Data[at-w.Off : end-w.Off]
			}
		}
		if piece == nil {
			var known bool
			piece, known = l.disk.Durable(name, at, end-at)
			ok = ok && known
		}
		copy(b[at-off:], piece)
		at = end
	}
	return b, ok
}

// replay applies the host's journal to a file on d, as the node does when it starts.
func (l *host) replay(d *disk.Disk, name string) error {
	writes := l.journaled(name)
	if len(writes) == 0 {
		return nil
	}
	f, err := d.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	for _, w := range writes {
		if _, err := f.WriteAt(w.Data, w.Off); err != nil {
			return err
		}
	}
	return nil
}

// lagsJournal reports whether a file lacks a write that is in the journal.
func (l *host) lagsJournal() bool {
	l.journaled("")
	if len(l.journal.writes) == 0 {
		return false
	}
	for _, name := range slices.Sorted(maps.Keys(l.journal.writes)) {
		var b []byte
		l.disk.Peek(func() { b, _ = fs.ReadFile(l.disk, name) })
		last := slices.Clone(b)
		for _, w := range l.journal.writes[name] {
			if w.Off < int64(len(last)) {
				copy(last[w.Off:], w.Data)
			}
		}
		if !bytes.Equal(b, last) {
			return true
		}
	}
	return false
}
