package service

import (
	"bytes"
	"context"
	"errors"
	"path"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// protectCompactTables refuses the requests by which an older client's undo or restore would write to a compact table.
// Those tools take the table for plain keys, and would leave its indexes wrong.
func (s *Service) protectCompactTables(ctx context.Context, r *Request, g Group) error {
	if !r.PredatesCompactTables {
		return nil
	}
	txn, _ := r.Txn.(*StoreTxn)
	if r.Op == OpPut {
		txn = &StoreTxn{Success: []model.Op{model.Put(r.Key, r.Value)}}
	}
	if txn == nil {
		return nil
	}
	read, err := refuseCompactWrites(ctx, g.Store, txn.Success)
	if err != nil {
		return err
	}
	for _, c := range txn.Compares {
		revision, isCatalog := read[string(c.Key)]
		if !isCatalog || c.Target != model.TargetMod || kv.Revision(c.Number) <= revision {
			continue
		}
		// The client has seen a catalog that this replica has yet to apply.
		if err := s.WaitForReadLevel(ctx, r, g, kv.Linearizable); err != nil {
			return err
		}
		_, err := refuseCompactWrites(ctx, g.Store, txn.Success)
		return err
	}
	return nil
}

// refuseCompactWrites fails if an operation puts or deletes a key of a table that is compact on this replica, or would
// become so. It returns the revision at which it has read each catalog.
func refuseCompactWrites(ctx context.Context, store *kv.Store, ops []model.Op) (map[string]kv.Revision, error) {
	read := map[string]kv.Revision{}
	for i := range ops {
		op := &ops[i]
		catalog := tablecatalog.CatalogOf(op.Key)
		if catalog == nil || (op.Kind != model.OpPut && op.Kind != model.OpDelete) {
			continue
		}
		if bytes.Equal(op.Key, catalog) && tablecatalog.IsCompact(op.Value) {
			return nil, compactTableError(catalog)
		}
		if _, done := read[string(catalog)]; done {
			continue
		}
		stored, err := store.GetWith(ctx, catalog, kv.GetOptions{Level: kv.Local})
		if err != nil && !errors.Is(err, kv.ErrNotFound) {
			return nil, err
		}
		if tablecatalog.IsCompact(stored.Item.Value) {
			return nil, compactTableError(catalog)
		}
		read[string(catalog)] = stored.Revision
	}
	return read, nil
}

func compactTableError(catalog []byte) error {
	return rpc.BadRequest("table",
		"%s is a compact table, which this program's release can't write; upgrade the program", path.Dir(string(catalog)))
}
