package undo

import (
	"context"
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// guardPrefixBytes is short enough that four bounds fit beside the longest key and kvlimit.MaxValueBytes.
const guardPrefixBytes = 768

// putLarge writes an item that leaves no space to repeat its key in a guard. It guards all keys that
// begin like that key instead.
func (w *writer) putLarge(ctx context.Context, c *edit) (done bool, _ error) {
	guards, ops := c.txn()
	prefix := c.Key[:min(len(c.Key), guardPrefixBytes)]
	similar, err := w.db.Range(ctx, model.RangeOptions{Prefix: prefix, CountOnly: true})
	if err != nil {
		return false, err
	}
	item, err := w.db.Get(ctx, c.Key)
	if err != nil && !errors.Is(err, model.ErrNotFound) {
		return false, err
	}
	if !kvop.Holds(guards[0], item, err == nil) {
		return false, nil
	}
	return w.commit(ctx, append(guards[1:],
		model.ModRevision(prefix).Less(similar.Revision+1).ForPrefix(),
		model.Count(prefix, model.PrefixEnd(prefix)).Equals(uint64(similar.Count)),
	), ops)
}

// omitTooLarge notes an item beside which no guard fits. The undo fails after its other changes.
func (w *writer) omitTooLarge(c *edit, cause error) {
	if w.tooLarge == nil {
		w.tooLarge = fmt.Errorf("the value of %.200q is too large to write with a check for concurrent writes; "+
			"first put the past value that a dry run reports: %w", c.Key, cause)
	}
}
