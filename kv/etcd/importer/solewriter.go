package importer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/ledgerkv/ledgerkv/internal/api/scan/paging"
	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// markKey exists in the store from the first write of Follow until it has copied everything. Each of its transactions
// sets the key to the revision that the store then has, if nobody else has written.
const markKey = "@import/etcd"

var errOtherWriter = errors.New("another client has written to the store since an import began to follow etcd, " +
	`and copying more could destroy its writes; to discard them, run "ledgerkv del ` + markKey +
	`" and import again with --overwrite`)

func isMark(key []byte) bool { return string(key) == markKey }

// commit executes puts and deletes, which NextRevision may separate, in one transaction. For Follow, it fails with
// errOtherWriter if the store has changed since the last commit.
//
// No comparison tests the store's revision. So the revision is checked before and after the transaction, and
// comparisons protect the keys themselves from a write that comes in between.
func (w *writer) commit(ctx context.Context, ops []model.Op) error {
	if !w.follows {
		_, err := w.session.Txn(ctx, model.Do(ops...))
		return err
	}
	// The source has a mark of its own if it is a store whose import did not finish.
	ops = slices.DeleteFunc(slices.Clone(ops), func(op model.Op) bool { return isMark(op.Key) })
	unchanged, err := w.readKeys(ctx, ops)
	if err != nil {
		return err
	}
	next := w.written + revisionsOf(ops, unchanged)
	mark := model.Put([]byte(markKey), strconv.AppendUint(nil, uint64(next), 10))
	result, err := w.session.Txn(ctx, model.If(unchanged...).Then(append(ops, mark)...))
	if err != nil {
		return err
	}
	if !result.Succeeded || result.Revision != next {
		return w.explainChange(ctx)
	}
	w.written = next
	return nil
}

// readKeys returns a comparison of the mod revision for each key of ops, which holds until the key changes.
// It fails if the store has changed since the last commit.
func (w *writer) readKeys(ctx context.Context, ops []model.Op) ([]model.Compare, error) {
	keys, seen := [][]byte{[]byte(markKey)}, map[string]bool{}
	for _, op := range ops {
		if op.Kind != model.OpNextRevision && !seen[string(op.Key)] {
			seen[string(op.Key)] = true
			keys = append(keys, op.Key)
		}
	}
	var reads []model.Op
	for _, key := range keys {
		reads = append(reads, model.Range(model.RangeOptions{From: key, To: slices.Concat(key, []byte{0}), KeysOnly: true}))
	}
	var found model.TxnResult
	err := once.RetryUncertain(ctx, func() (err error) {
		found, err = w.session.Txn(ctx, model.Do(reads...))
		return err
	})
	if err != nil {
		return nil, err
	}
	if found.Revision != w.written {
		return nil, w.explainChange(ctx)
	}
	unchanged := make([]model.Compare, len(keys))
	for i, key := range keys {
		var modified model.Revision
		if items := found.Results[i].Range.Items; len(items) > 0 {
			modified = items[0].ModRevision
		}
		unchanged[i] = model.ModRevision(key).Equals(modified)
	}
	return unchanged, nil
}

// revisionsOf returns how many revisions ops and the mark take, given the result of readKeys.
func revisionsOf(ops []model.Op, before []model.Compare) model.Revision {
	exists := map[string]bool{}
	for _, c := range before {
		exists[string(c.Key)] = c.Number != 0
	}
	revisions, changed := model.Revision(1), false // The mark is a change in the last one.
	for _, op := range ops {
		if op.Kind == model.OpNextRevision {
			if changed {
				revisions++
			}
			changed = false
			continue
		}
		changed = changed || op.Kind == model.OpPut || exists[string(op.Key)]
		exists[string(op.Key)] = op.Kind == model.OpPut
	}
	return revisions
}

// checkUnchanged fails if the store has changed since the last commit.
func (w *writer) checkUnchanged(ctx context.Context) error {
	_, err := w.readKeys(ctx, nil)
	return err
}

// explainChange returns the error for a revision that the import did not write.
func (w *writer) explainChange(ctx context.Context) error {
	if err := w.leases.RenewAll(ctx); errors.Is(err, model.ErrLeaseNotFound) {
		return err // The end of a lease takes a revision too.
	}
	return errOtherWriter
}

// checkStillEmpty fails if the store has a key, and otherwise accepts its revision. After a raise, the revision
// itself can't show whether somebody has written just before.
func (w *writer) checkStillEmpty(ctx context.Context) error {
	found, err := w.session.Range(ctx, model.RangeOptions{KeysOnly: true, Limit: 2})
	if err != nil {
		return err
	}
	if slices.ContainsFunc(found.Items, func(item model.Item) bool { return !isMark(item.Key) }) {
		return errOtherWriter
	}
	w.written = found.Revision
	return nil
}

// checkEarlierImport fails if an earlier Follow did not finish, and another client has written since it began.
// An import that is restarted with Overwrite would delete those writes. It sets w.written.
func (w *writer) checkEarlierImport(ctx context.Context) error {
	found, err := w.session.GetWith(ctx, []byte(markKey), model.GetOptions{})
	w.written = found.Revision
	if errors.Is(err, model.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	marked := found.Item.ModRevision
	if string(found.Item.Value) != strconv.FormatUint(uint64(marked), 10) {
		return errOtherWriter // It came just before the last transaction.
	}
	if found.Revision == marked {
		return nil
	}
	// Nobody has renewed the copied leases, so their keys may be gone. Any other change is a client's.
	now, newest, err := w.survey(ctx, found.Revision)
	switch {
	case err != nil:
		return err
	case newest > marked:
		return errOtherWriter
	case newest == 0:
		return nil // No key is left to lose, as after clear and raise.
	}
	before, _, err := w.survey(ctx, marked)
	if errors.Is(err, model.ErrCompacted) {
		return fmt.Errorf("keys were deleted, and the history no longer shows why; perhaps %w", errOtherWriter)
	}
	if err == nil && now != before {
		return errOtherWriter
	}
	return err
}

// survey returns the number of keys without a lease, and the highest mod revision, at a revision. It skips the mark.
func (w *writer) survey(ctx context.Context, at model.Revision) (unleased int, newest model.Revision, _ error) {
	for page, err := range paging.Read(ctx, w.session, model.RangeOptions{KeysOnly: true, Revision: at}, 0) {
		if err != nil {
			return 0, 0, err
		}
		for _, item := range page.Items {
			if isMark(item.Key) {
				continue
			}
			newest = max(newest, item.ModRevision)
			if item.Lease == 0 {
				unleased++
			}
		}
	}
	return unleased, newest, nil
}

// removeMark records that Follow has copied everything. It fails if the store has changed since the last commit.
func (w *writer) removeMark(ctx context.Context) error {
	if err := w.checkUnchanged(ctx); err != nil {
		return err
	}
	_, err := w.session.Delete(ctx, []byte(markKey))
	return err
}
