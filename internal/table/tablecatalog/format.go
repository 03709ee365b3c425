package tablecatalog

import (
	"context"

	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// compactEntryFormat is the entry format that a store needs for a compact table. It rules out a downgrade to
// release 0.5, which can't use one.
const compactEntryFormat = 9

// HighestFormat returns the highest format in which a table may be created in a store. With an error it returns Format.
func HighestFormat(ctx context.Context, db model.DB, table string) (int, error) {
	format, err := txscope.EntryFormat(ctx, db, catalogKey(table))
	if err == nil && format == 1 {
		// A new store is about to leave format 1. A grant waits for that, and any write to a table needs leases too.
		if lease, err := db.Grant(ctx, model.MinLeaseTTL); err == nil {
			_ = db.Revoke(ctx, lease) // It expires otherwise.
		}
		format, err = txscope.EntryFormat(ctx, db, catalogKey(table))
	}
	if err != nil || format < compactEntryFormat {
		return Format, err
	}
	return CompactFormat, nil
}
