package coord

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"strconv"

	"github.com/ledgerkv/ledgerkv/internal/api/scan/paging"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

func isCompacted(err error) bool { return errors.Is(err, model.ErrCompacted) }

// All yields all items that opts select, reading them page by page at one revision. That revision
// is opts.Revision, or by default the revision at which the first page is read. The iteration ends
// after All yields an error. Automatic compaction waits for the loop, within the limits of
// docs/reference/limits.md. Beyond them, the error is model.ErrCompacted.
func All(ctx context.Context, store Store, opts model.RangeOptions) iter.Seq2[model.Item, error] {
	opts.Prefix, opts.From, opts.To = bytes.Clone(opts.Prefix), bytes.Clone(opts.From), bytes.Clone(opts.To)
	return func(yield func(model.Item, error) bool) {
		err := opts.Validate()
		if opts.CountOnly && err == nil {
			err = &model.InvalidError{
				Field:   "range",
				Problem: "expected a range that returns items, found one that only counts",
			}
		}
		if err != nil {
			yield(model.Item{}, err)
			return
		}
		var hold paging.Hold
		defer hold.Stop()
		for page, err := range paging.Read(ctx, store, opts, uint64(opts.Limit)) {
			if err != nil {
				yield(model.Item{}, err)
				return
			}
			if page.More {
				hold.Start(ctx, store, page.Revision)
			}
			for _, item := range page.Items {
				if !yield(item, nil) {
					return
				}
			}
		}
	}
}

// Floor returns the item with the greatest key that is less than or equal to the given key. If
// there is no such item, Floor returns model.ErrNotFound.
func Floor(ctx context.Context, store Store, key []byte) (model.Item, error) {
	return first(store.Range(ctx, model.RangeOptions{To: append(bytes.Clone(key), 0), Reverse: true, Limit: 1}))
}

// Ceiling returns the item with the smallest key that is greater than or equal to the given key. If
// there is no such item, Ceiling returns model.ErrNotFound.
func Ceiling(ctx context.Context, store Store, key []byte) (model.Item, error) {
	return first(store.Range(ctx, model.RangeOptions{From: key, Limit: 1}))
}

func first(r model.RangeResult, err error) (model.Item, error) {
	if err == nil && len(r.Items) == 0 {
		err = model.ErrNotFound
	}
	if err != nil {
		return model.Item{}, err
	}
	return r.Items[0], nil
}

// Update sets a key to the value that the function "change" returns. Update returns the revision of
// the write. The function receives the current item, whose version is 0 if the key does not exist.
// If another writer changes the key first, Update calls the function again, so the function must
// have no side effects. If the function returns an error, Update returns that error and writes
// nothing.
//
// An error that matches kv.ErrUncertain means that the write may or may not have been applied. If
// store is a [Session], the session retries such a write without applying it twice; see
// [Session.Txn].
func Update(
	ctx context.Context, store Store, key []byte, change func(model.Item) ([]byte, error),
) (model.Revision, error) {
	read, err := store.Txn(ctx, model.Do(model.Get(key)))
	if err != nil {
		return 0, err
	}
	for result := read.Results[0]; ; {
		value, err := change(result.Item)
		if err != nil {
			return 0, err
		}
		txn := model.If(model.ModRevision(key).Equals(result.Item.ModRevision)).
			Then(model.PutWith(key, value, model.PutOptions{Lease: result.Item.Lease}))
		r, err := store.Txn(ctx, txn)
		if err != nil || r.Succeeded {
			return r.Revision, err
		}
		if read, err = store.Txn(ctx, model.Do(model.Get(key))); err != nil {
			return 0, err
		}
		result = read.Results[0]
	}
}

// sequenceDigits is the length of the numbers in sequence keys, so that their order is that of the
// numbers.
const sequenceDigits = 20

// PutNext stores value under a new key, and returns that key. The key is prefix followed by the
// next sequence number, as 20 decimal digits. PutNext keeps the last number in a separate key,
// whose name is exactly prefix. Deleting numbered keys therefore does not cause numbers to be
// reused.
func PutNext(ctx context.Context, store Store, prefix, value []byte, opts model.PutOptions) (key []byte, err error) {
	read, err := store.Txn(ctx, model.Do(model.Get(prefix)))
	if err != nil {
		return nil, err
	}
	for result := read.Results[0]; ; {
		last := uint64(0)
		if result.Found {
			if last, err = strconv.ParseUint(string(result.Item.Value), 10, 64); err != nil {
				return nil, &model.InvalidError{
					Field: "prefix",
					Problem: fmt.Sprintf("expected the last number of the sequence in key %q, found %.40q",
						prefix, result.Item.Value),
				}
			}
		}
		key = fmt.Appendf(bytes.Clone(prefix), "%0*d", sequenceDigits, last+1)
		txn := model.If(model.ModRevision(prefix).Equals(result.Item.ModRevision)).
			Then(model.Put(prefix, strconv.AppendUint(nil, last+1, 10)), model.PutWith(key, value, opts)).
			Else(model.Get(prefix))
		r, err := store.Txn(ctx, txn)
		if err != nil || r.Succeeded {
			return key, err
		}
		result = r.Results[0]
	}
}
