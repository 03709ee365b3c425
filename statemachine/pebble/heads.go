package pebble

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"math"
	"sync"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

const (
	// headBytes is the size of a head in memory, and headWays the number of heads in a set.
	headBytes = 32
	headWays  = 4
)

// head holds the fields of a key's latest version that the next write needs.
type head struct {
	// name identifies the key by 88 bits of an unpredictable hash. A collision is as unlikely as
	// damage that no checksum detects.
	name [11]byte
	// leased is set if the key has a lease. That takes a second head, so that other keys pay nothing for it.
	leased      bool
	version     uint32 // 0: the key was deleted
	create, mod statemachine.Revision
}

// heads remember the revisions of written keys that the cache has evicted, for all engines of a
// store. Without them a write searches the tables on disk for its key, which takes ten times as long
// as the rest of it. A head is outdated while its key is in the cache.
type heads struct {
	salt [16]byte

	mu   sync.Mutex
	sets [][headWays]head // used only under the mutex, because its memory is freed with the struct
	next uint             // counts the evicted heads
}

func newHeads(bytes int64) *heads {
	h := &heads{}
	h.sets, _ = allocate[[headWays]head](h, int(max(bytes/(headBytes*headWays), 1)))
	_, _ = rand.Read(h.salt[:]) // never fails
	return h
}

// name returns the name of an engine's key, and the two sets that it may be in. With a single set,
// the table would evict keys while a fifth of it is free.
func (h *heads) name(scope uint32, key []byte, scratch *[]byte) (name [11]byte, sets [2]*[headWays]head) {
	b := binary.LittleEndian.AppendUint32(append((*scratch)[:0], h.salt[:]...), scope)
	*scratch = append(b, key...)
	sum := sha256.Sum256(*scratch)
	for i := range sets {
		sets[i] = &h.sets[binary.LittleEndian.Uint64(sum[16+8*i:])%uint64(len(h.sets))]
	}
	return [11]byte(sum[:]), sets
}

// find returns the newest version of a key without its value, if it is known.
func (h *heads) find(scope uint32, key []byte, scratch *[]byte) (ev statemachine.Event, ok bool) {
	s, ok := h.get(scope, key, scratch)
	if ok && s.leased {
		var second head
		second, ok = h.get(leaseScope(scope), key, scratch)
		ok = ok && second.mod == s.mod
		ev.Item.Lease = uint64(second.create)
	}
	if !ok {
		return statemachine.Event{}, false
	}
	ev.Item.Create, ev.Item.Mod, ev.Item.Version = s.create, s.mod, uint64(s.version)
	ev.Deleted = s.version == 0
	return ev, true
}

// keep remembers the latest version of a key.
func (h *heads) keep(scope uint32, key []byte, ev *statemachine.Event, scratch *[]byte) {
	s := head{create: ev.Item.Create, mod: ev.Item.Mod, version: uint32(ev.Item.Version), leased: ev.Item.Lease != 0}
	if ev.Item.Version > math.MaxUint32 {
		s = head{}
	}
	h.set(scope, key, s, scratch)
	if s.leased {
		h.set(leaseScope(scope), key, head{create: statemachine.Revision(ev.Item.Lease), mod: s.mod}, scratch)
	}
}

// leaseScope returns the scope of an engine's second heads, which have the lease in place of create. It is no
// engine's own, because those count up from 1.
func leaseScope(scope uint32) uint32 { return ^scope }

func (h *heads) get(scope uint32, key []byte, scratch *[]byte) (_ head, ok bool) {
	name, sets := h.name(scope, key, scratch)
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, set := range sets {
		for i := range set {
			if s := &set[i]; s.mod != 0 && s.name == name {
				return *s, true
			}
		}
	}
	return head{}, false
}

func (h *heads) set(scope uint32, key []byte, s head, scratch *[]byte) {
	name, sets := h.name(scope, key, scratch)
	s.name = name
	h.mu.Lock()
	defer h.mu.Unlock()
	*h.place(sets, name) = s
}

// place returns the slot for a name: its existing one, or a free one in the emptier set, or else
// one to evict. REQUIRES: the mutex.
func (h *heads) place(sets [2]*[headWays]head, name [11]byte) *head {
	var free [2]*head
	var most, at int
	for n, set := range sets {
		count := 0
		for i := range set {
			if s := &set[i]; s.mod == 0 {
				free[n] = s
				count++
			} else if s.name == name {
				return s
			}
		}
		if count > most {
			most, at = count, n
		}
	}
	if most > 0 {
		return free[at]
	}
	h.next++
	return &sets[h.next%2][h.next/2%headWays]
}
