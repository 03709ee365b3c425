package pebble

import (
	"bytes"

	"github.com/ledgerkv/ledgerkv/internal/store/keyset"
)

// heldKeys has the keys of the held versions, in order.
type heldKeys struct {
	// sets have a number from 1 for each key. The cache remembers it, so that most writes need no search here.
	sets [heldTables]*keyset.Set[uint32]
	// latest has, by that number, 1 more than the number of the key's latest version.
	latest []uint64
	free   []uint32
	// bytes is about the memory of all this.
	bytes int64
}

// keyOverhead is about the memory of a held key besides its bytes.
const keyOverhead = 48

// add returns the number of a key, and assigns one if necessary.
func (k *heldKeys) add(table heldTable, key []byte) uint32 {
	if k.sets[table] == nil {
		k.sets[table] = keyset.New[uint32]()
	}
	if len(k.free) == 0 {
		k.free = append(k.free, uint32(max(len(k.latest), 1)))
		k.latest = append(k.latest, make([]uint64, int(k.free[0])+1-len(k.latest))...)
	}
	unused := k.free[len(k.free)-1]
	number := k.sets[table].Add(key, unused)
	if number == unused {
		k.free = k.free[:len(k.free)-1]
		k.bytes += keyOverhead + int64(len(key))
	}
	return number
}

// find returns a key's newest version within a bound, if that is held.
func (h *held) find(key []byte, b heldBound) (_ heldVersion, held bool) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	set := h.keys.sets[heldVersions]
	if set == nil {
		return heldVersion{}, false
	}
	number, _ := set.Get(key) // The number 0 has no version.
	return h.versions.visible(h.keys.latest[number], b)
}

// heldKey is a key with its version. The key's memory never changes.
type heldKey struct {
	key []byte
	heldVersion
}

// A range takes firstHeldKeys keys at first, because many need few. It doubles that up to maxHeldKeys, which bounds
// the time for which it holds the lock.
const firstHeldKeys, maxHeldKeys = 16, 256

// collect looks at the first keys of a range, or in reverse the last, and appends those that have a version within
// the bound. If there are more than most, next is the first that it has left out.
func (h *held) collect(
	keys []heldKey, table heldTable, r keyRange, reverse bool, b heldBound, most int,
) (_ []heldKey, next []byte) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	set := h.keys.sets[table]
	if set == nil {
		return keys, nil
	}
	first := len(keys)
	latest := make([]uint64, 0, maxHeldKeys)
	visit := func(key []byte, number uint32) bool {
		switch {
		case reverse && bytes.Compare(key, r.from) < 0, !reverse && r.endsBy(key):
			return false
		case len(latest) == most:
			next = key
			return false
		}
		keys = append(keys, heldKey{key: key})
		latest = append(latest, h.keys.latest[number])
		return true
	}
	if reverse {
		set.Descend(r.to, visit)
	} else {
		set.Ascend(r.from, visit)
	}
	// The versions lie in the order of writing. A loop of their own lets the processor wait for several at once.
	found := keys[:first]
	for i, k := range keys[first:] {
		if v, held := h.versions.visible(latest[i], b); held {
			found = append(found, heldKey{k.key, v})
		}
	}
	return found, next
}

// pruneStep is how many keys pruneKeys looks at without releasing the lock.
const pruneStep = 512

// pruneKeys removes the keys that have no held version left. Only a fold calls it.
func (h *held) pruneKeys() {
	var unused [][]byte
	for table := range heldTables {
		for from := []byte{}; from != nil; {
			unused, from = h.pruneFrom(table, from, unused[:0])
		}
	}
}

// pruneFrom is one step of pruneKeys. It returns the keys that it has removed, and where to continue, or nil.
func (h *held) pruneFrom(table heldTable, from []byte, unused [][]byte) (_ [][]byte, next []byte) {
	h.mu.Lock()
	defer h.mu.Unlock()
	defer h.recharge()
	k := &h.keys
	if k.sets[table] == nil {
		return unused, nil
	}
	left := pruneStep
	k.sets[table].Ascend(from, func(key []byte, number uint32) bool {
		if left == 0 {
			next = key
			return false
		}
		left--
		if k.latest[number] <= h.versions.first {
			unused = append(unused, key)
			k.free = append(k.free, number)
			k.bytes -= keyOverhead + int64(len(key))
		}
		return true
	})
	for _, key := range unused {
		k.sets[table].Remove(key)
	}
	return unused, next
}
