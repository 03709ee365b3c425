package tablecatalog

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// CheckOlderClient refuses a transaction by which the Guard of release 0.4 or 0.5 would write to a compact table.
// That Guard takes the table for plain keys, and so would leave its indexes wrong.
//
// Such a transaction requires one revision of the catalog of each table that it writes. So the result does not depend
// on concurrent writes, and a resent transaction is never refused after it has taken effect.
func CheckOlderClient(ctx context.Context, db model.DB, txn model.Txn) error {
	unchecked := writesByTable(txn.Success)
	for _, c := range txn.Compares {
		k := splitKey(c.Key)
		writes := unchecked[k.table]
		if writes == nil || !k.isCatalog() || c.Interval || c.Target != model.TargetMod || c.Operator != model.Equal {
			continue
		}
		delete(unchecked, k.table)
		catalog, err := getIfUnchanged(ctx, db, c.Key, model.Revision(c.Number))
		if err != nil {
			return err
		}
		if isCompact(catalog) || slices.ContainsFunc(writes, keyWrite.putsCompactCatalog) {
			return &model.InvalidError{Field: "table", Problem: fmt.Sprintf(
				"%s has compact indexes, which this program's release would damage; upgrade the program", k.table)}
		}
	}
	return nil
}

func (w keyWrite) putsCompactCatalog() bool {
	return w.isCatalog() && isCompact(model.Item{Value: w.value})
}

// isCompact requires an encoding or an index, because an application's own key may hold no more than {"format":2}.
func isCompact(item model.Item) bool {
	c := recognize(item)
	return c != nil && c.Format == CompactFormat && (c.Encoding.Codec != "" || len(c.Indexes) > 0)
}

// getIfUnchanged returns a key's item if it has the mod revision, and otherwise the zero Item.
func getIfUnchanged(ctx context.Context, db model.DB, key []byte, mod model.Revision) (model.Item, error) {
	result, err := db.GetWith(ctx, key, model.GetOptions{Level: model.Local})
	if result.Revision < mod { // The replica may be behind.
		result, err = db.GetWith(ctx, key, model.GetOptions{})
	}
	if err != nil && !errors.Is(err, model.ErrNotFound) {
		return model.Item{}, err
	}
	if result.Item.ModRevision != mod {
		return model.Item{}, nil
	}
	return result.Item, nil
}
