package streamread

import (
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/internal/store/streamindex"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// LocateTrims returns a copy of txn whose trims of streams are ready to be proposed. It fails as Page does.
func LocateTrims(r kvmachine.Replica, log streamindex.Log, txn model.Txn) (_ *model.Txn, err error) {
	txn.Success = slices.Clone(txn.Success)
	txn.Failure = slices.Clone(txn.Failure)
	for _, ops := range [...][]model.Op{txn.Success, txn.Failure} {
		for i := range ops {
			switch op := &ops[i]; op.Kind {
			case model.OpTxn:
				op.Txn, err = LocateTrims(r, log, *op.Txn)
			case model.OpTrimStream:
				*op, err = withView(r, op.Stream, 0, func(view kvmachine.StreamView) (model.Op, error) {
					return kvmachine.LocateTrim(&view, log, op.Offset)
				})
			}
			if err != nil {
				return nil, err
			}
		}
	}
	return &txn, nil
}
