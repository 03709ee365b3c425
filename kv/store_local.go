package kv

import (
	"context"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/scan/inspect"
	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
)

// lender is a Store as the queries of tables use it.
type lender struct {
	*Store
	// original is the store itself, or the one of which it is a copy.
	original *Store
}

// lendViews lets txscope find the store's lender. A copy of a Store has to call it again.
func (s *Store) lendViews(original *Store) {
	s.embeddedDB = txscope.NewEmbedded(s, &lender{s, original})
}

// EntryLimit implements txscope.Local.
func (s *lender) EntryLimit() int { return s.replica.MaxBody() }

// Replica implements txscope.Local.
func (s *lender) Replica() DB { return s.original }

// Lend implements txscope.Local. It counts as one range.
func (s *lender) Lend(ctx context.Context, loan *txscope.Loan, at GetOptions) (err error) {
	if budget.From(ctx) != nil { // A port's request has to be charged for its memory.
		return txscope.ErrNoView
	}
	var c call
	s.beginRead(ctx, &c, rpc.VerbRange)
	first := loan.Range.From
	if first == nil {
		first = loan.Key
	}
	defer s.end(&c, first, &err)
	if s.sampling(&c) {
		defer func() { s.sample(false, accessesOf(loan)...) }() // The keys of rows are known only afterwards.
	}
	if err := at.Level.Validate(); err != nil {
		return err
	}
	if err := s.waitForReadLevelTimed(ctx, &c, at.Level); kvmachine.StopsRead(err, at.Level, at.Revision) {
		return err
	}
	_, err = kvmachine.ReadContext(ctx, s.replica, func(m *kvmachine.Machine) (struct{}, error) {
		return struct{}{}, kvmachine.Lend(m, loan, at.Revision)
	})
	if err != nil {
		return err
	}
	if m := s.maintainer.Load(); m != nil {
		loan.Range.Revision = at.Revision
		m.NotePage(&loan.Range, &loan.Result)
	}
	return nil
}

func accessesOf(loan *txscope.Loan) (accesses []inspect.Access) {
	if loan.Range.From != nil {
		accesses = append(accesses, inspect.NewAccess(loan.Range.From, rpc.KeyRange, false))
	}
	if loan.Key != nil {
		accesses = append(accesses, inspect.NewAccess(loan.Key, rpc.OneKey, false))
	}
	for _, key := range loan.Keys {
		accesses = append(accesses, inspect.NewAccess(key, rpc.OneKey, false))
	}
	return accesses
}
