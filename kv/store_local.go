package kv

import (
	"context"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/scan/inspect"
	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
)

// localReads is a Store as the queries of tables use it.
type localReads struct{ *Store }

// serveLocalReads lets txscope find localReads. A copy of a Store has to call it again.
func (s *Store) serveLocalReads() { s.embeddedDB = txscope.NewEmbedded(s, localReads{s}) }

// EntryLimit implements txscope.Local.
func (s localReads) EntryLimit() int { return s.replica.MaxBody() }

// ReadInto implements txscope.Local.
func (s localReads) ReadInto(ctx context.Context, r *txscope.Read, at GetOptions) (err error) {
	switch {
	case len(r.Keys) == 0:
		r.Result, err = s.rangeInto(ctx, r, r.RangeAt(at))
		return err
	case len(r.Keys) == 1, budget.From(ctx) != nil: // A get usually needs no view, and charges a port's request.
		r.Reset()
		return r.SetFirst(s.GetInto(ctx, r.Spare(), r.Keys[0], at))
	default:
		return s.getLeading(ctx, r, at)
	}
}

// getLeading reads several keys. It counts as a transaction of gets, which is what a client sends.
func (s localReads) getLeading(ctx context.Context, r *txscope.Read, at GetOptions) (err error) {
	var c call
	s.beginRead(ctx, &c, rpc.VerbTxn)
	defer s.end(&c, r.Keys[0], &err)
	if s.sampling(&c) {
		accesses := make([]inspect.Access, len(r.Keys))
		for i, key := range r.Keys {
			accesses[i] = inspect.NewAccess(key, rpc.OneKey, false)
		}
		s.sample(false, accesses...)
	}
	if err := s.waitForReadLevelTimed(ctx, &c, at.Level); kvmachine.StopsRead(err, at.Level, at.Revision) {
		return err
	}
	_, err = kvmachine.ReadContext(ctx, s.replica, func(m *kvmachine.Machine) (struct{}, error) {
		return struct{}{}, kvmachine.GetLeading(m, r, at.Revision)
	})
	return err
}
