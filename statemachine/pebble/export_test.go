package pebble

// ShrinkCaches replaces the caches of a store without engines. The values may grow to a small part of the suite's
// keys, and the heads to most of them. So writes use heads that were moved by a growth.
func ShrinkCaches(s *Store) {
	s.cache = newCache(8<<10, newHeads(16<<10))
	s.cache.allowGrowth(24<<10+112<<10, 112<<10)
	s.cache.mostWords = 32 << 10 / 8
}

// ValuesHaveGrown reports whether the values of ShrinkCaches have grown. The store must be closed.
func ValuesHaveGrown(s *Store) bool { return len(s.cache.shards[0].memory.words) > s.cache.firstWords }

// HeadsHaveGrown is ValuesHaveGrown for the heads.
func HeadsHaveGrown(s *Store) bool { return s.cache.heads.shards[0].parts > 1 }

var ErrInUse, ErrNotEmpty = errInUse, errNotEmpty

func (o Options) Validate() error { return o.validate() }
