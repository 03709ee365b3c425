package topics

// AgeFiles has the index treat its files as too old to be kept in memory.
func (x *Index) AgeFiles() {
	x.mu.RLock()
	defer x.mu.RUnlock()
	for _, p := range x.parts {
		p.recent.Store(nil)
	}
}
