package pebble

// Waits returns an error that wraps ErrNoSpace if commits are blocked, or would block, for lack of
// disk space or another resource. Otherwise it returns nil, even if a slow disk is blocking
// commits. Waits itself does not block.
func (s *Store) Waits() error {
	h := s.health
	if h.retryingReads.Load() > 0 || (h.failing.Load() && h.stopsCommits()) {
		return h.lastShortage()
	}
	return nil
}
