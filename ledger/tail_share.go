package ledger

// tailShare is the size of the tail's cache, and its part of an allowance that many ledgers share. It is guarded by
// the ledger's mutex.
type tailShare struct {
	// limit is the most that the tail keeps of durable records. isDefault is set if Options.TailBytes was 0.
	limit     int
	isDefault bool
	// add is nil unless the cache is shared. reported is the sum of its arguments.
	add      func(bytes int64)
	reported int
}

// ShareTail limits the cache of the newest records to the given number of bytes, and makes it a part of a pool. It
// gives join a function that empties the cache, and reports each change of the cache's size to the function that join
// returns. It does nothing if Options.TailBytes was set, or if it was called before. It is safe for concurrent use.
func (l *Ledger) ShareTail(bytes int, join func(release func(keep int64)) (add func(bytes int64))) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if s := &l.tailShare; s.isDefault && s.add == nil {
		s.limit = bytes
		s.add = join(l.releaseTail)
	}
}

// releaseTail frees all durable records, however many may be kept, since their readers can use the disk.
func (l *Ledger) releaseTail(int64) {
	l.mu.Lock()
	l.idx.tail.evict(0)
	l.idx.tail.spare = nil
	l.unlockAndReportTail(false)
}

// unlockAndReportTail unlocks the mutex, and tells the pool how the cache has changed. Only a report of a flush may
// have the pool call releaseTail. Any other reports no growth, because it may come from that call.
func (l *Ledger) unlockAndReportTail(flushed bool) {
	s, t := &l.tailShare, &l.idx.tail
	size := min(t.capacity, s.limit) // The rest is not durable, and has a limit of its own.
	for _, c := range t.spare {
		size += cap(c.buf)
	}
	if l.closed.Load() {
		size = 0
	}
	add, change := s.add, size-s.reported
	if add == nil || (!flushed && change >= 0) {
		l.mu.Unlock()
		return
	}
	s.reported = size
	l.mu.Unlock()
	add(int64(change))
}
