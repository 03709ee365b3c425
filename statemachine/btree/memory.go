package btree

import "unsafe"

// Memory estimates the heap that an engine takes, in bytes.
//
// Memory is exported for LedgerKV's own packages. Applications don't need it.
type Memory struct {
	// Live is for the current keys and the attributes.
	Live int64
	// History is for the replaced and deleted versions that are not freed yet.
	History int64
	// Retired is the sum of all that has been added to History, freed or not.
	Retired int64
}

// Memory returns the engine's use of the heap. Unlike Size, it includes the indexes and the allocator's
// rounding. Call Memory from the goroutine that writes to the engine.
//
// Memory is exported for LedgerKV's own packages. Applications don't need it.
func (e *Engine) Memory() Memory {
	m := e.memory
	m.Live += int64(e.attributes.tree.Len())*attributeOverhead + int64(e.attributes.bytes)
	m.History += e.heldBySnapshots()
	return m
}

// release accounts for a reclaimed version of a size.
func (e *Engine) release(size int) {
	e.memory.History -= versionMemory(size)
	e.dropped = e.heldBySnapshots()
	if e.snapshots.Load() > 0 {
		e.dropped += versionMemory(size)
	}
}

// heldBySnapshots returns an upper bound on the reclaimed versions that snapshots keep in memory.
func (e *Engine) heldBySnapshots() int64 { return min(e.dropped, e.collected.Load()) }

// Footprint returns what a key and its value of the given lengths add to Memory.Live.
//
// Footprint is exported for LedgerKV's own packages. Applications don't need it.
func Footprint(keyBytes, valueBytes int) int64 {
	return versionMemory(headerBytes+keyBytes+valueBytes) + indexMemory(keyBytes)
}

const (
	// attributeOverhead is an attribute's memory besides its key and value. Ascending keys leave the tree half full.
	attributeOverhead = 2 * int64(unsafe.Sizeof(attribute{}))
	// heapPage is the unit in which Go allocates large objects.
	heapPage = 8 << 10
)

// versionMemory returns the memory of a version of a size, with its event. 0 means no version.
func versionMemory(size int) int64 {
	if size == 0 {
		return 0
	}
	class, allocated := classOf(size)
	if class == unpooled {
		allocated = (size + heapPage - 1) / heapPage * heapPage
	}
	return int64(allocated) + int64(unsafe.Sizeof(event{}))
}

// indexMemory returns a key's average share of the table and the order.
func indexMemory(keyBytes int) int64 { return 48 + int64(keyBytes)*3/2 }

// replace accounts for v becoming the newest version of its key. was is the one before, or nil.
func (m *Memory) replace(was, v *version) {
	var retired int64
	if was.live() {
		retired = versionMemory(was.size())
		m.Live -= retired + indexMemory(int(was.keyBytes))
	}
	if v.deleted() {
		retired += versionMemory(v.size())
	} else {
		m.Live += versionMemory(v.size()) + indexMemory(int(v.keyBytes))
	}
	m.History += retired
	m.Retired += retired
}
