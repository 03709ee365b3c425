package pebble

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"sync"
	"sync/atomic"
)

// maxHeadParts is how many times its first size a shard of heads may have.
const maxHeadParts = 8

// heads remember the revisions of keys that are not in the cache, for all engines of a store. Without them a write
// searches the tables on disk for its key, which takes ten times as long as the rest of it. A head may be outdated
// while its key is in the cache.
type heads struct {
	salt [16]byte
	// homes is headShard.homes.
	homes int
	// used is set before the first head is added.
	used atomic.Bool

	mu sync.Mutex
	// shards are used only under the mutex, because their memory is freed when they grow, and with the struct.
	shards []headShard
	// loading is set during Engine.loadHeads.
	loading bool
	// growthBytes is how much more the shards may grow together, as long as budget has that much.
	growthBytes int64
	budget      *growthBudget
}

const headSetBytes = int64(headWays * headBytes)

func newHeads(bytes int64) *heads {
	h := &heads{shards: make([]headShard, max(bytes/shardBytes, 1))}
	h.homes = int(max(bytes/int64(len(h.shards))/headSetBytes, 1))
	for i := range h.shards {
		h.shards[i] = h.newShard(1)
	}
	_, _ = rand.Read(h.salt[:]) // never fails
	return h
}

func (h *heads) newShard(parts int) headShard {
	sets, release := allocate[headSet](h, parts*h.homes)
	return headShard{sets: sets, homes: h.homes, parts: parts, release: release}
}

// headKey is the name of an engine's key, and where its head may be.
type headKey struct {
	name  headName
	shard uint32
	home  int
}

func (h *heads) keyOf(scope uint32, key []byte, scratch *[]byte) headKey {
	b := binary.LittleEndian.AppendUint32(append((*scratch)[:0], h.salt[:]...), scope)
	*scratch = append(b, key...)
	sum := sha256.Sum256(*scratch)
	return headKey{
		name:  headName(sum[:]),
		shard: binary.LittleEndian.Uint32(sum[12:]) % uint32(len(h.shards)),
		home:  int(binary.LittleEndian.Uint32(sum[16:]) % uint32(h.homes)),
	}
}

// second returns the key of the second head, which is in the same shard.
func (k headKey) second() *headKey {
	for i := range k.name {
		k.name[i] ^= 0x55
	}
	return &k
}

// find sets *latest to a key's head, if it has one. Otherwise absent reports that the key's shard has dropped no live
// key.
func (h *heads) find(k *headKey, latest *keyHead) (found, absent bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	s := &h.shards[k.shard]
	first := s.find(k)
	if first == nil {
		return false, s.lost == 0
	}
	*latest, found = readHeadBody(first.body[:])
	if found {
		return true, false
	}
	if second := s.find(k.second()); second != nil { // It is as new as the first, because store writes both.
		var joined [joinedBodyBytes]byte
		copy(joined[copy(joined[:], first.body[:]):], second.body[1:])
		*latest, found = readHeadBody(joined[:])
	}
	return found, false
}

// keep remembers the latest version of a key.
func (h *heads) keep(k *headKey, latest *keyHead) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.store(k, latest)
}

// store is keep. REQUIRES: mu.
func (h *heads) store(k *headKey, latest *keyHead) {
	if !h.used.Load() {
		h.used.Store(true)
	}
	s := &h.shards[k.shard]
	var buf [5 * binary.MaxVarintLen64]byte
	size := len(appendHeadBody(buf[:0], latest))
	first := s.find(k)
	if first != nil && first.continues() {
		if second := s.find(k.second()); second != nil {
			*second = head{}
		}
	}
	if first == nil {
		first = h.vacate(k)
	}
	*first = head{k.name, [headBodyBytes]byte(buf[:])}
	if size <= headBodyBytes {
		return
	}
	k = k.second()
	second := s.find(k) // It may have outlasted an evicted first head.
	if second == nil {
		second = h.vacate(k)
	}
	*second = head{k.name, [headBodyBytes]byte(buf[headBodyBytes-1:])} // If the end is cut off, find notices that.
	second.body[0] = secondHead
}

// vacate returns a slot for a key that has none. It drops the head of a deleted key before it grows the shard, so keys
// that come and go, as in a queue, take no memory. It drops that of a live key last. REQUIRES: mu.
func (h *heads) vacate(k *headKey) *head {
	s := &h.shards[k.shard]
	dispensable := byte(deletedHead)
	if h.loading {
		dispensable = freeHead // The load may have read the version before the delete, and would add that.
	}
	for {
		if slot := s.vacate(k, dispensable); slot != nil {
			return slot
		}
		if !h.grow(s) {
			return s.evict(k)
		}
	}
}

// grow adds a part to a shard, and reports whether there was memory for that. REQUIRES: mu.
func (h *heads) grow(s *headShard) bool {
	bytes := int64(h.homes) * headSetBytes
	if s.parts == maxHeadParts || bytes > h.growthBytes {
		return false
	}
	if !h.budget.take(bytes) {
		return false
	}
	h.growthBytes -= bytes
	grown := h.newShard(s.parts + 1)
	grown.takeOver(s)
	s.release()
	*s = grown
	return true
}
