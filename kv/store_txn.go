package kv

import (
	"context"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/scan/inspect"
	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/internal/api/txscope/turns"
	"github.com/ledgerkv/ledgerkv/internal/host/hosted"
	"github.com/ledgerkv/ledgerkv/internal/serve/monitor"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// Txn executes a transaction atomically. A failed comparison is not an error: the result reports
// whether the comparisons held. A read-only transaction is served like any other read, at the
// [ReadLevel] in txn.Level.
//
// A transaction that appends many messages to streams may have to wait, because the store limits
// how many such transactions run at once. The store also indexes messages after they are appended.
// If indexing falls behind, each appending transaction waits for up to a second. If indexing falls
// further behind, appends fail with ErrBusy.
func (s *Store) Txn(ctx context.Context, txn Txn) (TxnResult, error) {
	ctx = once.Restore(ctx, &txn)
	switch {
	case txn.ReadOnly():
		return s.readInTurn(ctx, txn)
	case !once.Requested(ctx):
		return s.writeInTurn(ctx, txn)
	case s.group != nil && hosted.IsDropped(s.group): // Its session would only say that it is closed.
		return TxnResult{}, s.group.Serving()
	default:
		return s.implicit.Txn(ctx, txn) // It repeats writeInTurn until the outcome is known.
	}
}

// sessionStore is a Store as its implicit session uses it.
type sessionStore struct{ *Store }

// Txn makes one attempt at a write of the session.
func (s sessionStore) Txn(ctx context.Context, txn Txn) (TxnResult, error) {
	return s.writeInTurn(ctx, txn)
}

// readInTurn executes a read. An Update waits for its turn with a read, and gives it up with an empty one.
func (s *Store) readInTurn(ctx context.Context, txn Txn) (TxnResult, error) {
	switch ticket := turns.Take(ctx); {
	case ticket == 0:
	case len(txn.Success) == 0:
		s.turns.Leave(ticket)
	default:
		s.turns.Wait(ctx, ticket)
	}
	return s.observedTxn(ctx, txn)
}

// writeInTurn executes a write, or defers it if it is the commit of an Update whose turn has not come.
func (s *Store) writeInTurn(ctx context.Context, txn Txn) (result TxnResult, err error) {
	ticket := turns.Take(ctx)
	replacedByWrapper := txn.Reservation.ID == 0 || len(txn.Failure) > 0
	if ticket == 0 || replacedByWrapper {
		return s.observedTxn(ctx, txn)
	}
	hasTurn := s.turns.Begin(turns.Caller(ctx), ticket, &txn, func(key []byte) bool { return s.hasLocally(ctx, key) })
	if !hasTurn {
		s.meter.Transaction(monitor.Conflict) // The Update calls its function again.
		return turns.Deferral(Index(s.group.Applied())), nil
	}
	defer func() { s.turns.End(ticket, err == nil && !result.Succeeded) }()
	return s.observedTxn(ctx, txn)
}

// hasLocally reports whether this replica can find key. It only orders commits, so an error counts as a missing key.
func (s *Store) hasLocally(ctx context.Context, key []byte) bool {
	if model.ValidateKey(key) != nil { // The commit has not been validated yet.
		return false
	}
	result, err := read(ctx, nil, s.replica, func(m *kvmachine.Machine) (TxnResult, error) {
		return m.ReadTxn(ctx, model.If(model.Version(key).Greater(0)))
	})
	return err == nil && result.Succeeded
}

// observedTxn validates and executes a transaction, as one call in the metrics, traces and logs.
func (s *Store) observedTxn(ctx context.Context, txn Txn) (_ TxnResult, err error) {
	var c call
	if err = txn.Validate(); err != nil || txn.ReadOnly() {
		s.beginRead(ctx, &c, rpc.VerbTxn)
	} else {
		s.beginChange(ctx, &c, rpc.VerbTxn)
	}
	defer s.end(&c, firstKey(&txn), &err)
	if err != nil {
		return TxnResult{}, err
	}
	if s.sampling(&c) {
		s.sample(!txn.ReadOnly(), inspect.AppendTxn(nil, &txn)...)
	}
	return s.validTxn(ctx, &c, txn)
}

// firstKey returns a key that identifies a transaction in the slow log, or nil.
func firstKey(txn *Txn) []byte {
	switch {
	case len(txn.Compares) > 0:
		return txn.Compares[0].Key
	case len(txn.Success) > 0:
		return txn.Success[0].Key
	}
	return nil
}

func (s *Store) txn(ctx context.Context, c *call, txn Txn) (TxnResult, error) {
	if err := txn.Validate(); err != nil {
		return TxnResult{}, err
	}
	return s.validTxn(ctx, c, txn)
}

// validTxn executes a transaction, and notes its effects for the audit log.
func (s *Store) validTxn(ctx context.Context, c *call, txn Txn) (TxnResult, error) {
	result, err := s.executeTxn(ctx, c, txn)
	s.countCommit(c, &txn, result.Succeeded, err)
	if effects := c.record().Effects(); effects.Note(result.Revision, err) {
		known := &result
		if err != nil {
			known = nil
		}
		effects.AddTxn(&txn, known)
	}
	if err == nil {
		txscope.NoteTxn(ctx, s, &txn, &result)
	}
	return result, err
}

func (s *Store) executeTxn(ctx context.Context, c *call, txn Txn) (TxnResult, error) {
	if txn.ReadOnly() {
		if err := s.waitForReadLevelTimed(ctx, c, txn.Level); err != nil {
			return TxnResult{}, err
		}
		return read(ctx, c.hold, s.replica, func(m *kvmachine.Machine) (TxnResult, error) {
			return m.ReadTxn(ctx, txn)
		})
	}
	if c.hold != nil {
		_, err := read(ctx, c.hold, s.replica, func(m *kvmachine.Machine) (struct{}, error) {
			return struct{}{}, kvmachine.ChargeResults(m, c.hold, &txn)
		})
		if err != nil {
			return TxnResult{}, err
		}
	}
	if kvmachine.Trims(&txn) {
		located, err := s.locateTrims(ctx, c, txn)
		if err != nil {
			return TxnResult{}, err
		}
		txn = *located
	}
	result, err := s.proposeTxn(ctx, c, &txn)
	if err != nil {
		return TxnResult{}, err
	}
	carriedOut, ok := result.Data.(*TxnResult)
	if ok && matchesTxn(carriedOut, &txn) {
		if carriedOut.Succeeded {
			s.noteJoin(&txn, carriedOut.Revision)
		}
		return *carriedOut, nil
	}
	if c.session.ID != 0 {
		return TxnResult{}, &InvalidError{Field: "session", Err: kvop.ErrMalformed, Problem: fmt.Sprintf(
			"expected a sequence for each write, found %d used for another one before", c.session.Sequence)}
	}
	// Only the leader, on another node, can have produced such a result.
	return TxnResult{}, fmt.Errorf(
		"%w: the transaction was committed, but the leader returned an unexpected result (%T)",
		ErrUncertain, result.Data)
}

// proposeTxn commits the entry of a transaction.
func (s *Store) proposeTxn(ctx context.Context, c *call, txn *Txn) (statemachine.Result, error) {
	if err := c.record().CheckTxn(txn); err != nil {
		return statemachine.Result{}, err
	}
	b := newBody(kvmachine.TxnSize(txn))
	b.bytes = kvmachine.AppendTxn(b.bytes[:0], *txn)
	// The entry may fit without the reservation.
	if txn.Reservation.ID != 0 && len(b.bytes)+kvmachine.MaxStampBytes > s.replica.MaxBody() {
		txn.Reservation = model.Reservation{}
		b.bytes = kvmachine.AppendTxn(b.bytes[:0], *txn)
	}
	if err := s.checkEntrySize("transaction", len(b.bytes)); err != nil {
		return statemachine.Result{}, err
	}
	if kvmachine.Delays(txn) { // A lower format would accept the delay, and ignore it.
		if err := s.raiseFormat(ctx, kvmachine.FormatMoves); err != nil {
			return statemachine.Result{}, err
		}
	}
	if kvmachine.TxnFormat(txn) >= kvmachine.FormatStreams {
		admission, err := kvmachine.AdmitAppends(ctx, s.replica.Current(), txn)
		if err != nil {
			return statemachine.Result{}, err
		}
		defer admission.Release()
	}
	return s.proposePooled(ctx, c, b)
}

// matchesTxn reports whether r can be the result of txn, that is, has one result for each operation.
func matchesTxn(r *TxnResult, txn *Txn) bool {
	sameKind := func(r model.OpResult, op model.Op) bool { return r.Kind == op.Kind }
	return slices.EqualFunc(r.Results, kvop.Branch(txn, r.Succeeded), sameKind)
}
