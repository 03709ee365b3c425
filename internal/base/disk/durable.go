package disk

import (
	"bytes"
	"slices"
	"strings"
)

// Durable returns bytes of a file as every power cut at this moment would leave them. ok is false
// if some power cut could leave something else there, because the bytes, the length, or a name in
// the file's path has not been synced. It does not count as an operation, and works on a stopped
// disk. The caller owns the result.
func (d *Disk) Durable(name string, off, n int64) (b []byte, ok bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	at := d.root
	for part := range strings.SplitSeq(clean(name), "/") {
		next := at.durable[part]
		if next == nil || at.entries[part] != next || at.unsettled(part) {
			return nil, false
		}
		at = next
	}
	if at.isDir() {
		return nil, false
	}
	return at.content.durable(off, n)
}

// Version identifies the durable content of a file: while it stays the same, so do the bytes. The
// zero value stands for no file.
type Version struct {
	file  *inode
	count uint64
}

// Synced returns the version of a file after a power cut that loses all unsynced data. clean is
// true if every power cut would leave that version, and the kernel shows it too. It does not count
// as an operation, and works on a stopped disk.
func (d *Disk) Synced(name string) (v Version, clean bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	at, clean := d.root, true
	for part := range strings.SplitSeq(name, "/") {
		next := at.durable[part]
		if next == nil {
			return Version{}, false
		}
		clean = clean && at.entries[part] == next && !at.unsettled(part)
		at = next
	}
	if at.isDir() {
		return Version{}, false
	}
	c := at.content
	return Version{at, c.syncs}, clean && len(c.dirty)+len(c.sizes)+len(c.lost)+len(c.lostSizes) == 0
}

// SharesPrefix reports whether the first n durable bytes of a file stem from the same writes on
// both disks, which is cheaper than comparing them. Equal bytes that were written twice are not
// shared. It is not an operation.
func (d *Disk) SharesPrefix(other *Disk, name string, n int64) bool {
	a, b := d.syncedPrefix(name, n), other.syncedPrefix(name, n)
	return a != nil && b != nil && slices.Equal(a, b)
}

// syncedPrefix returns the sectors with the first n durable bytes of a file, or nil if it has fewer.
func (d *Disk) syncedPrefix(name string, n int64) []*sector {
	v, _ := d.Synced(name)
	d.mu.Lock()
	defer d.mu.Unlock()
	if v.file == nil || v.file.content.syncedSize < n || len(v.file.content.synced) < sectors(n) {
		return nil
	}
	return v.file.content.shareSynced()[:sectors(n)]
}

// unsettled reports whether a pending change affects a name in the directory.
func (n *inode) unsettled(name string) bool {
	for _, c := range n.pending {
		if c.set == name || c.unset == name {
			return true
		}
	}
	return false
}

// durable is Disk.Durable for a file.
func (c *content) durable(off, n int64) ([]byte, bool) {
	least := c.syncedSize
	for _, sizes := range [...][]int64{c.sizes, c.lostSizes} {
		for _, size := range sizes {
			least = min(least, size)
		}
	}
	if off < 0 || n < 0 || off+n > least {
		return nil, false
	}
	b := make([]byte, n)
	first, end := int(off/SectorSize), sectors(off+n)
	for i := first; i < end && i < len(c.synced); i++ {
		if s := c.synced[i]; s != nil {
			from, to, at := overlap(i, off, n)
			copy(b[at:], s[from:to])
		}
	}
	for _, versions := range [...][]version{c.dirty, c.lost} {
		for _, v := range versions {
			if v.at < first || v.at >= end {
				continue
			}
			from, to, at := overlap(v.at, off, n)
			data := zeroed
			if v.data != nil {
				data = v.data
			}
			if !bytes.Equal(data[from:to], b[at:at+to-from]) {
				return nil, false
			}
		}
	}
	return b, true
}

// overlap returns the part of a sector that [off, off+n) covers, and where in that range it begins.
func overlap(sector int, off, n int64) (from, to, at int64) {
	begin := int64(sector) * SectorSize
	from, to = max(off-begin, 0), min(off+n-begin, SectorSize)
	return from, to, begin + from - off
}
