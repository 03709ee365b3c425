package table

import (
	"context"
	"fmt"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// integer lists the key types for which NextID works.
type integer interface {
	~int | ~int8 | ~int16 | ~int32 | ~int64 | ~uint | ~uint8 | ~uint16 | ~uint32 | ~uint64
}

// NextID returns a key for a new row. It is at least 1, and greater than the table's keys and than the IDs that any
// program got before the call. Concurrent calls get different IDs, and never conflict.
//
// An undo or a restore to an earlier point does not take IDs back: NextID repeats none that the store or its archive
// has recorded. It waits while a replacement swaps the store, or up to 15 seconds if that is interrupted.
//
// NextID is one read and one write of its own, also when a transaction calls it. An ID that is not used leaves a gap.
// NextID fails once the IDs exceed the range of K or of an int64.
func NextID[K integer, V any](ctx context.Context, db model.DB, t *Table[K, V]) (K, error) {
	id, err := t.core.rows.NextID(ctx, db)
	if err != nil {
		return 0, fmt.Errorf("table %s: next ID: %w", t.core.schema.Name, err)
	}
	if int64(K(id)) != id {
		return 0, t.core.schema.Invalid("next ID",
			fmt.Errorf("%d does not fit a key of type %T; declare a wider one", id, K(0)))
	}
	return K(id), nil
}
