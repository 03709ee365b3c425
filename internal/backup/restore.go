package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/fault"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Options are the settings of a restore.
type Options struct {
	// Name is what errors call the backup.
	Name string
	// Timeout bounds each transaction. 0: ctx alone does.
	Timeout time.Duration
	// Overwrite: the store need not be empty, and keys that are there get the backup's values.
	Overwrite bool
	// Access is where the users, roles, tokens and quotas of the backup are restored; nil: they are
	// left out.
	Access AccessStore
	// Progress, if not nil, is told how many keys are in the store, again and again.
	Progress func(keys uint64)
}

// ErrNotEmpty: a backup is restored into an empty store, unless Overwrite says otherwise.
var ErrNotEmpty = errors.New("kv: the store is not empty, and Overwrite is not set")

// errUncertain is in the chain of errors of writes whose outcome is unknown, whoever reports them.
var errUncertain = fault.New(fault.Uncertain, "backup: the outcome of the write is unknown")

// Restored is how much there is in the store now.
type Restored struct {
	Keys uint64
	// Records is how many users, roles, tokens and quotas there are.
	Records int
	// StreamsOmitted means that the backup is of a store with streams, which it does not include.
	StreamsOmitted bool
}

// Restore checks the whole backup that in has, then puts its items into the store.
func Restore(ctx context.Context, store model.DB, in io.Reader, opts Options) (Restored, error) {
	s, err := newSource(in, opts.Name)
	if err != nil {
		return Restored{}, err
	}
	defer s.close()
	if !opts.Overwrite {
		there, err := store.Range(ctx, model.RangeOptions{Limit: 1, KeysOnly: true})
		if err != nil {
			return Restored{}, err
		}
		if len(there.Items) > 0 {
			return Restored{}, ErrNotEmpty
		}
	}
	r := restore{store: store, opts: opts}
	err = r.from(ctx, s)
	return Restored{r.done, r.records, r.streamsOmitted}, err
}

const (
	// restoreBytes and restoreItems are how much a transaction of a restore holds, if not a single
	// item is larger.
	restoreBytes = 1 << 20
	restoreItems = 1024
)

// restore is a restore under way.
type restore struct {
	store model.DB
	opts  Options
	// next are the operations that are put together, bytes the length of their keys and values.
	next  []model.Op
	bytes int
	// first is the number of the item that was put before all others, 0 for none.
	first uint64
	// done is how many keys are in the store.
	done uint64
	// access are the users, roles, tokens and quotas as they will be.
	access *access.State
	// records is how many of them were restored.
	records int
	// streamsOmitted is that of the backup.
	streamsOmitted bool
}

// from checks the backup and then puts its items.
func (r *restore) from(ctx context.Context, s *source) error {
	all, err := s.check(ctx, r.opts.Access != nil)
	if err == nil {
		err = r.checkAccess(ctx, all.access)
	}
	if err != nil {
		return fmt.Errorf("nothing was restored: %w", err)
	}
	r.streamsOmitted = all.streamsOmitted
	err = r.putLargest(ctx, &all.largest)
	if errors.Is(err, model.ErrTooLarge) {
		return fmt.Errorf("nothing was restored: %s: %w", s.name, all.largest.fault("%w", err))
	}
	if err == nil {
		err = r.putOthers(ctx, s, &all)
	}
	if err == nil {
		err = r.putAccess(ctx, all.access) // last: the first user may end what this caller may do
	}
	if err != nil {
		return fmt.Errorf("%d keys were restored, and then: %w", r.done, fault.Reason(err))
	}
	return nil
}

// putOthers puts all items but the first, which are read again.
func (r *restore) putOthers(ctx context.Context, s *source, all *survey) error {
	_, err := s.read(func(item readItem) error {
		if item.number == r.first {
			return nil
		}
		return r.add(ctx, model.Put(item.key, item.value))
	}, new(parsedExtras))
	if err == nil {
		err = r.flush(ctx)
	}
	if err == nil && r.done != all.items {
		err = fmt.Errorf("%s has changed meanwhile: it had %d keys when it was checked", s.name, all.items)
	}
	return err
}

// everyGroupTakes is the size of an item that fits into a group with the smallest segments.
const everyGroupTakes = 8 << 10

// putLargest puts the largest item before all others: if the group does not take it, nothing has
// been written.
func (r *restore) putLargest(ctx context.Context, item *readItem) error {
	if item.size() <= everyGroupTakes {
		return nil
	}
	r.first = item.number
	if err := r.add(ctx, model.Put(item.key, item.value)); err != nil {
		return err
	}
	return r.flush(ctx)
}

// add takes an item, and puts those before it when there are enough of them.
func (r *restore) add(ctx context.Context, op model.Op) error {
	size := len(op.Key) + len(op.Value)
	if len(r.next) == restoreItems || r.bytes+size > restoreBytes {
		if err := r.flush(ctx); err != nil {
			return err
		}
	}
	r.next, r.bytes = append(r.next, op), r.bytes+size
	return nil
}

// flush puts what was put together.
func (r *restore) flush(ctx context.Context) error {
	if r.opts.Timeout > 0 {
		limited, cancel := context.WithTimeout(ctx, r.opts.Timeout)
		defer cancel()
		ctx = limited
	}
	if err := r.put(ctx, r.next); err != nil {
		return err
	}
	r.next, r.bytes = nil, 0
	if r.opts.Progress != nil {
		r.opts.Progress(r.done)
	}
	return nil
}

// put carries operations out in one transaction, or in several where a group with small segments
// takes no such large ones. One whose outcome is not known is repeated, which does no harm.
func (r *restore) put(ctx context.Context, ops []model.Op) error {
	if len(ops) == 0 {
		return nil
	}
	err := certain(ctx, func() error { return r.try(ctx, ops) })
	if errors.Is(err, model.ErrTooLarge) {
		if half := len(ops) / 2; half > 0 {
			if err := r.put(ctx, ops[:half]); err != nil {
				return err
			}
			return r.put(ctx, ops[half:])
		}
		err = certain(ctx, func() error { return r.putAlone(ctx, ops[0].Key, ops[0].Value) })
	}
	if err == nil {
		r.done += uint64(len(ops))
	}
	return err
}

var errWrittenMeanwhile = errors.New("somebody else writes to the store: it has keys of the backup with other values by now, which were left as they are")

// try carries operations out in one transaction, once. Unless it may overwrite, all of their keys
// have to be missing, or, after an attempt of unknown outcome, to have the values that they are to
// get: somebody else may write to the store meanwhile.
func (r *restore) try(ctx context.Context, ops []model.Op) error {
	if r.opts.Overwrite {
		_, err := r.store.Txn(ctx, model.Do(ops...))
		return err
	}
	missing, there := make([]model.Compare, len(ops)), make([]model.Compare, len(ops))
	for i := range ops {
		missing[i], there[i] = model.Version(ops[i].Key).Equals(0), model.Value(ops[i].Key).Equals(ops[i].Value)
	}
	result, err := r.store.Txn(ctx, model.If(missing...).Then(ops...))
	if err != nil || result.Succeeded {
		return err
	}
	if result, err = r.store.Txn(ctx, model.If(there...)); err != nil || result.Succeeded {
		return err
	}
	return errWrittenMeanwhile
}

// putAlone puts an item that is so large that nothing fits beside it, no comparison either: between
// the look and the put somebody may write the key.
func (r *restore) putAlone(ctx context.Context, key, value []byte) error {
	if !r.opts.Overwrite {
		item, err := r.store.Get(ctx, key)
		switch {
		case err == nil && bytes.Equal(item.Value, value):
			return nil
		case err == nil:
			return errWrittenMeanwhile
		case !errors.Is(err, model.ErrNotFound):
			return err
		}
	}
	_, err := r.store.Put(ctx, key, value)
	return err
}

// certain repeats an attempt until its outcome is known, or ctx is done. An error that follows an
// uncertain attempt is uncertain, too.
func certain(ctx context.Context, attempt func() error) error {
	err := attempt()
	for errors.Is(err, errUncertain) && ctx.Err() == nil {
		if err = attempt(); err != nil && !errors.Is(err, errUncertain) {
			return fmt.Errorf("%w; the next attempt failed: %w", errUncertain, err)
		}
	}
	return err
}
