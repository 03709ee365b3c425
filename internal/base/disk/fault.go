package disk

import (
	iofs "io/fs"
	"path"
	"slices"
	"strings"
	"syscall"
)

// Fault makes operations fail. A failed operation has no effect, except for Datasync (see Evict).
// After a failed SyncDir the names are still unsynced, and the next SyncDir syncs them.
type Fault struct {
	// Ops says which operations fail; none means all of them.
	Ops []OpKind
	// Path selects the files: a path.Match pattern without a leading slash. It is matched against
	// the whole path if it contains a slash, and against the base name otherwise. Empty means all.
	Path string
	// Skip is the number of matching operations that succeed first.
	Skip int
	// Count is how many fail then. 0 means all.
	Count int
	// Err is what they fail with; nil means ErrIO. The caller finds it by errors.Is.
	Err error
	// Evict, for a Datasync: the kernel drops what it could not write, and reads show what is on the
	// disk. Otherwise it goes on showing what was written. In both cases the file counts as clean: the
	// next Datasync succeeds and makes nothing of it durable (the lying kernel, assumption 4 of
	// docs/internals/format.md).
	Evict bool
}

// fault is an injected Fault and what is left of it.
type fault struct {
	Fault
	skip, count int
}

func (f *fault) err() error {
	if f.Err != nil {
		return f.Err
	}
	return ErrIO
}

// Inject adds a fault, and returns a function that removes it. If several match an operation, the
// first injected one applies. It panics on a malformed pattern.
func (d *Disk) Inject(f Fault) (remove func()) {
	if _, err := path.Match(f.Path, ""); err != nil {
		panic("disk: fault with the path pattern " + f.Path + ": " + err.Error())
	}
	injected := &fault{Fault: f, skip: f.Skip, count: f.Count}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.faults = append(d.faults, injected)
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.faults = slices.DeleteFunc(d.faults, func(g *fault) bool { return g == injected })
	}
}

// ClearFaults removes all faults, the crash point and any pending misplacement.
func (d *Disk) ClearFaults() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.faults, d.misplaced, d.crashAt = nil, nil, 0
}

// Peek runs f with faults and the hook disabled, for reads by the test rather than by the system
// under test. f must not change anything.
func (d *Disk) Peek(f func()) {
	d.setPeeking(true)
	defer d.setPeeking(false)
	f()
}

func (d *Disk) setPeeking(on bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.peeking = on
}

// fault finds the fault that fails an operation, and counts it down. The lock is held.
func (d *Disk) fault(op Op) *fault {
	for i, f := range d.faults {
		if !f.fits(op) {
			continue
		}
		if f.skip > 0 {
			f.skip--
			continue
		}
		if f.count == 1 {
			d.faults = slices.Delete(slices.Clone(d.faults), i, i+1)
		}
		f.count--
		return f
	}
	return nil
}

func (f *fault) fits(op Op) bool {
	if len(f.Ops) > 0 && !slices.Contains(f.Ops, op.Kind) {
		return false
	}
	if f.Path == "" {
		return true
	}
	name := op.Path
	if !strings.Contains(f.Path, "/") {
		name = path.Base(name)
	}
	ok, _ := path.Match(f.Path, name)
	return ok
}

// Flip inverts the bits of mask in the byte at off of a file, in what the kernel shows and on the
// disk alike: bit rot. It is not an operation and needs no sync. It fails when there is no such
// file or byte.
func (d *Disk) Flip(name string, off int64, mask byte) error {
	op := Op{Kind: OpWrite, Path: clean(name), Off: off, Len: 1}
	d.mu.Lock()
	defer d.mu.Unlock()
	n, err := d.lookup(op.Path)
	switch {
	case err != nil:
		return pathError(op, err)
	case n.isDir():
		return pathError(op, syscall.EISDIR)
	case off < 0 || off >= n.content.size:
		return pathError(op, syscall.EINVAL)
	}
	before := n.content.allocated
	n.content.flip(off, mask)
	d.used += n.content.allocated - before
	return nil
}

// LoseName removes the name of a file or directory, both in what the kernel shows and on the disk,
// as if its directory entry were corrupted. It is not an operation and needs no sync. It fails when
// there is no such name.
func (d *Disk) LoseName(name string) error {
	op := Op{Kind: OpRemove, Path: clean(name)}
	d.mu.Lock()
	defer d.mu.Unlock()
	dir, base, err := d.parent(op.Path)
	if err != nil {
		return pathError(op, err)
	}
	n := dir.entries[base]
	if n == nil {
		return pathError(op, iofs.ErrNotExist)
	}
	dir.sync() // what was pending of other names may have become durable at any moment
	delete(dir.entries, base)
	delete(dir.durable, base)
	if !n.isDir() {
		d.drop(n)
	}
	return nil
}

// flip inverts bits in every version of the sector.
func (c *content) flip(off int64, mask byte) {
	at, in := int(off/SectorSize), int(off%SectorSize)
	rot := func(s *sector) *sector {
		rotten := new(sector)
		if s != nil {
			*rotten = *s
		}
		rotten[in] ^= mask
		return rotten
	}
	c.syncs++
	c.own(sectors(c.size))
	c.now[at] = rot(c.now[at])
	if off < c.syncedSize {
		c.ownSynced(at + 1)
		c.synced[at] = rot(c.synced[at])
	}
	for _, versions := range []*[]version{&c.dirty, &c.lost} {
		*versions = slices.Clone(*versions)
		for i, v := range *versions {
			if v.at == at {
				(*versions)[i].data = rot(v.data)
			}
		}
	}
	c.recount()
}
