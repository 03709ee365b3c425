package pebble

import "encoding/binary"

// headWays is the number of heads in a set.
const headWays = 8

type headSet [headWays]head

// headShard is a part of the heads that grows on its own, which keeps the pause and the second copy small. It is a
// cuckoo hash table: a head is in one of two sets, and can move to the other.
type headShard struct {
	// sets has parts adjacent sets for each home. The shard starts with one part, and the homes never change.
	sets         []headSet
	homes, parts int
	release      func()
	// lost counts the heads of live keys that were dropped. Until then, the shard has all that were added.
	lost uint
}

// otherHome returns the second home of a name for its first, and the first for its second.
func (s *headShard) otherHome(home int, name *headName) int {
	other := int(uint64(binary.LittleEndian.Uint32(name[2:]))*uint64(s.homes)>>32) - home
	if other < 0 {
		other += s.homes
	}
	return other
}

// setOf returns the part of a home that a name belongs to.
func (s *headShard) setOf(home int, name *headName) *headSet {
	return &s.sets[home*s.parts+int(binary.LittleEndian.Uint16(name[:]))*s.parts>>16]
}

func (s *headShard) setsOf(k *headKey) [2]*headSet {
	return [...]*headSet{s.setOf(k.home, &k.name), s.setOf(s.otherHome(k.home, &k.name), &k.name)}
}

// find returns the head of a key, or nil.
func (s *headShard) find(k *headKey) *head {
	sets := s.setsOf(k)
	for i := range headWays { // Alternating between the sets overlaps their waits for memory.
		for _, set := range sets {
			if h := &set[i]; h.name[0] == k.name[0] && h.name == k.name && h.body[0] != freeHead {
				return h
			}
		}
	}
	return nil
}

// vacancy returns a slot whose first byte is at most dispensable, which is freeHead or deletedHead, and the number of
// such slots. It prefers a free one.
func (set *headSet) vacancy(dispensable byte) (best *head, count int) {
	for i := range set {
		if h := &set[i]; h.body[0] <= dispensable {
			count++
			if best == nil || h.body[0] < best.body[0] {
				best = h
			}
		}
	}
	return best, count
}

// vacate returns a slot for a key that has none, or nil: a vacancy in the emptier set, or else the slot of a head that
// it moves to its other set. The first nil comes when the shard is about nine tenths full.
func (s *headShard) vacate(k *headKey, dispensable byte) *head {
	sets := s.setsOf(k)
	first, inFirst := sets[0].vacancy(dispensable)
	second, inSecond := sets[1].vacancy(dispensable)
	switch {
	case inSecond > inFirst:
		return second
	case inFirst > 0:
		return first
	case s.lost > 0:
		return nil // The shard is full, so the search would rarely pay.
	}
	for i, home := range [...]int{k.home, s.otherHome(k.home, &k.name)} {
		for way := range sets[i] {
			h := &sets[i][way]
			if target, _ := s.setOf(s.otherHome(home, &h.name), &h.name).vacancy(dispensable); target != nil {
				*target = *h
				return h
			}
		}
	}
	return nil
}

// evict returns any slot for a key whose sets are full.
func (s *headShard) evict(k *headKey) *head {
	s.lost++
	return &s.setsOf(k)[s.lost%2][s.lost/2%headWays]
}

func (s *headShard) freeDeleted() {
	for i := range s.sets {
		for way := range s.sets[i] {
			if h := &s.sets[i][way]; h.body[0] == deletedHead {
				*h = head{}
			}
		}
	}
}

// takeOver adds the heads of a smaller shard.
func (s *headShard) takeOver(old *headShard) {
	for i := range old.sets {
		for _, h := range &old.sets[i] {
			if h.body[0] == freeHead {
				continue
			}
			k := headKey{name: h.name, home: i / old.parts}
			slot := s.vacate(&k, freeHead)
			if slot == nil {
				slot = s.evict(&k)
			}
			*slot = h
		}
	}
	s.lost += old.lost
}
