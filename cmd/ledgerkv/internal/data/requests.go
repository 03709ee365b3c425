package data

import (
	"bytes"
	"context"
	"sync"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// reportingDB reports the progress of a library call that takes many steps, and has no callback for them.
type reportingDB struct {
	model.DB
	work *connect.Work

	mu    sync.Mutex
	steps int
	// from is the highest start of a page so far.
	from []byte
}

// Range counts a page of a scan that moves forward. Other reads may be those of an attempt that is repeated forever.
func (db *reportingDB) Range(ctx context.Context, opts model.RangeOptions) (model.RangeResult, error) {
	page, err := db.DB.Range(ctx, opts)
	db.mu.Lock()
	defer db.mu.Unlock()
	if page.More && bytes.Compare(opts.From, db.from) > 0 {
		db.from = bytes.Clone(opts.From)
		db.step()
	}
	return page, err
}

// Txn counts a transaction that has written.
func (db *reportingDB) Txn(ctx context.Context, txn model.Txn) (model.TxnResult, error) {
	result, err := db.DB.Txn(ctx, txn)
	db.mu.Lock()
	defer db.mu.Unlock()
	if result.Succeeded && !txn.ReadOnly() {
		db.step()
	}
	return result, err
}

// step reports one more step. REQUIRES: mu.
func (db *reportingDB) step() {
	db.steps++
	db.work.Progress("completed %d steps", db.steps)
}
