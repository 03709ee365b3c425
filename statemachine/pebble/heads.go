package pebble

import (
	"cmp"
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
	headWays  = 8
	// maxHeadParts is how many times its first size a shard of heads may have.
	maxHeadParts = 8
)

// head holds the fields of a key's latest version that the next write needs.
type head struct {
	// name identifies the key by 88 bits of an unpredictable hash, of which up to 3 also select its set.
	// A collision is as unlikely as damage that no checksum detects.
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

	mu sync.Mutex
	// shards are used only under the mutex, because their memory is freed when they grow, and with the struct.
	shards []headShard
	// firstSets is the size of a shard that has not grown.
	firstSets int
	// growthBytes is how much more the shards may grow together, as long as budget has that much.
	growthBytes int64
	budget      *growthBudget
}

// headShard is a part of the table that grows on its own, which keeps the pause and the second copy small.
type headShard struct {
	// sets has parts adjacent sets for each one that the shard has started with. parts is a power of two.
	sets    [][headWays]head
	parts   int
	release func()
	// evicted counts the heads of live keys that were evicted since the shard has last grown.
	evicted uint
}

func newHeads(bytes int64) *heads {
	h := &heads{shards: make([]headShard, max(bytes/shardBytes, 1))}
	h.firstSets = int(max(bytes/int64(len(h.shards))/(headBytes*headWays), 1))
	for i := range h.shards {
		h.shards[i] = h.newShard(1)
	}
	_, _ = rand.Read(h.salt[:]) // never fails
	return h
}

func (h *heads) newShard(parts int) headShard {
	sets, release := allocate[[headWays]head](h, parts*h.firstSets)
	return headShard{sets: sets, parts: parts, release: release}
}

// headKey is the name of an engine's key, and where its head may be.
type headKey struct {
	name  [11]byte
	shard uint32
	// homes are two sets of a shard that has not grown. With a single set, the table would evict keys while much
	// of it is free.
	homes [2]int
}

func (h *heads) keyOf(scope uint32, key []byte, scratch *[]byte) headKey {
	b := binary.LittleEndian.AppendUint32(append((*scratch)[:0], h.salt[:]...), scope)
	*scratch = append(b, key...)
	sum := sha256.Sum256(*scratch)
	k := headKey{name: [11]byte(sum[:]), shard: binary.LittleEndian.Uint32(sum[12:]) % uint32(len(h.shards))}
	for i := range k.homes {
		k.homes[i] = int(binary.LittleEndian.Uint64(sum[16+8*i:]) % uint64(h.firstSets))
	}
	return k
}

// setOf returns the part of a home that a name belongs to.
func (s *headShard) setOf(home int, name [11]byte) *[headWays]head {
	return &s.sets[home*s.parts+int(name[0])&(s.parts-1)]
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
		second := head{create: statemachine.Revision(ev.Item.Lease), mod: s.mod, version: s.version}
		h.set(leaseScope(scope), key, second, scratch)
	}
}

// leaseScope returns the scope of an engine's second heads, which have the lease in place of create. It is no
// engine's own, because those count up from 1.
func leaseScope(scope uint32) uint32 { return ^scope }

func (h *heads) get(scope uint32, key []byte, scratch *[]byte) (_ head, ok bool) {
	k := h.keyOf(scope, key, scratch)
	h.mu.Lock()
	defer h.mu.Unlock()
	if s := h.shards[k.shard].find(k); s != nil {
		return *s, true
	}
	return head{}, false
}

func (h *heads) set(scope uint32, key []byte, s head, scratch *[]byte) {
	k := h.keyOf(scope, key, scratch)
	s.name = k.name
	h.mu.Lock()
	defer h.mu.Unlock()
	shard := &h.shards[k.shard]
	slot := shard.find(k)
	if slot == nil {
		slot = shard.vacate(k)
	}
	*slot = s
	// A few keys find both sets full long before the shard is. At this count, it is about four fifths full.
	if shard.evicted > uint(len(shard.sets)/64) {
		h.grow(shard)
	}
}

// find returns the head of a key, or nil.
func (s *headShard) find(k headKey) *head {
	sets := [...]*[headWays]head{s.setOf(k.homes[0], k.name), s.setOf(k.homes[1], k.name)}
	for i := range headWays { // Alternating between the sets overlaps their waits for memory.
		for _, set := range sets {
			if set[i].name == k.name && set[i].mod != 0 {
				return &set[i]
			}
		}
	}
	return nil
}

// vacate returns the slot for a key that has none: a free one in the emptier set, or else that of a deleted key, or
// else any. So keys that come and go, as in a queue, don't make the shard grow.
func (s *headShard) vacate(k headKey) *head {
	var best, deleted *head
	mostFree := 0
	for _, home := range k.homes {
		set := s.setOf(home, k.name)
		free := 0
		for i := range set {
			switch slot := &set[i]; {
			case slot.mod == 0:
				free++
				if free > mostFree {
					mostFree = free
					best = slot
				}
			case slot.version == 0:
				deleted = slot
			}
		}
	}
	if slot := cmp.Or(best, deleted); slot != nil {
		return slot
	}
	s.evicted++
	return &s.setOf(k.homes[s.evicted%2], k.name)[s.evicted/2%headWays]
}

// grow doubles a shard if there is memory for that. Each set splits in two, so no head is lost. REQUIRES: the mutex.
func (h *heads) grow(s *headShard) {
	bytes := int64(len(s.sets)) * headWays * headBytes
	if s.parts == maxHeadParts || bytes > h.growthBytes {
		return
	}
	if !h.budget.take(bytes) {
		return
	}
	h.growthBytes -= bytes
	grown := h.newShard(2 * s.parts)
	for i := range s.sets {
		for way, moved := range &s.sets[i] {
			if moved.mod != 0 { // A free slot's name belongs to no particular set.
				grown.setOf(i/s.parts, moved.name)[way] = moved
			}
		}
	}
	s.release()
	*s = grown
}
