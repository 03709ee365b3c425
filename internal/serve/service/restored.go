package service

import (
	"errors"
	"sort"

	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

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
	log, timeline := users.Replica.Ledger(), s.opts.Node().Timeline()
	term, err := log.TermAt(users.Replica.Applied())
	switch {
	case err == nil && term > timeline:
		return false
	case s.connected(users), !kvmachine.AccessOf(users.Replica).AuthEnabled():
		return true
	}
	// After a crash, a node stays at the backup's snapshot until it has a leader, and its operator needs the pages most
	// then. If the restore has kept the users, that snapshot is as good as any other.
	return !restoreKeptUsers(log, timeline)
}

// restoreKeptUsers reports whether a store's log has all entries of a restore, and their first command but for puts is
// the one that raises the revision. A restore replaces the users before that.
func restoreKeptUsers(log *ledger.Ledger, timeline raft.Term) bool {
	first, last := log.BaseID(), log.Last()
	if first.Term >= timeline || last.Term <= timeline {
		return false
	}
	begin := sort.Search(int(last.Index-first.Index), func(i int) bool {
		term, err := log.TermAt(first.Index + raft.Index(i))
		return err == nil && term >= timeline
	})
	for i := first.Index + raft.Index(begin); ; i++ {
		record, err := log.Record(i)
		switch {
		case err != nil, record.ID.Term > timeline:
			return false
		case record.Kind == raft.KindData && kvmachine.AsTxn(record.Body) == nil: // The puts of a pack may come first.
			return kvmachine.RaisesTo(record.Body) != 0
		}
	}
}
