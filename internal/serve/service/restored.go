package service

import "errors"

// replaysBackup reports whether the users' store of a restored cluster has yet to apply the restore's own entries.
// Those may replace the users, so until then its state says nothing about who may get in. Requests wait for the store
// to catch up anyway; this is for the callers that never wait.
func (s *Service) replaysBackup() bool {
	switch {
	case s.opts.Users == "", s.opts.Monitor.CaughtUp(s.opts.Users), !s.authView().Restored:
		return false
	case usersRecord(s.recorded.Load()) == usersNone: // The node has been past those entries before.
		return false
	}
	users := s.Users()
	if !users.serving() {
		return !errors.Is(users.Err, ErrAbsent)
	}
	// The restore's entries have the timeline's term, and every leader has a higher one.
	term, err := users.Replica.Ledger().TermAt(users.Replica.Applied())
	return err != nil || term <= s.opts.Node().Timeline()
}
