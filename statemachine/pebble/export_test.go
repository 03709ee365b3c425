package pebble

// ShrinkCaches gives a store without engines caches for about a hundred values and as many heads, which may grow.
func ShrinkCaches(s *Store) {
	s.cache = newCache(8<<10, newHeads(4<<10), &s.buffer.drained)
	s.cache.allowGrowth(56<<10, 28<<10)
}

// ValuesHaveGrown reports whether the values of ShrinkCaches have grown. The store must be closed.
func ValuesHaveGrown(s *Store) bool { return len(s.cache.shards[0].memory.words) > s.cache.firstWords }

// HeadsHaveGrown is ValuesHaveGrown for the heads.
func HeadsHaveGrown(s *Store) bool { return s.cache.heads.shards[0].parts > 1 }
