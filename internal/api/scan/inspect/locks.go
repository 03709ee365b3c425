package inspect

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/scan/lockqueue"
	"github.com/ledgerkv/ledgerkv/internal/api/scan/paging"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

const (
	// maxWaiters is how many waiters of a lock are listed, including its holder.
	maxWaiters = 100
	// maxValueBytes is how much of a holder's value is listed.
	maxValueBytes = 256
	// A page of locks ends once it has locksPageBytes. A waiter counts as its key and waiterBytes. The
	// holder's value counts in full, because all of it is read.
	locksPageBytes = 1 << 20
	waiterBytes    = 512
	// MaxHolders is the most waiters that a page can have.
	MaxHolders = locksPageBytes/waiterBytes + maxWaiters
)

// ListLocks returns a page of a replica's locks and elections, without clients and times. leased yields
// the keys that have a lease. Only queues that visible accepts are listed. Each is read at one revision.
func ListLocks(
	ctx context.Context, store paging.Store, leased iter.Seq2[model.LeaseID, []byte],
	visible func(lockqueue.Queue) bool, args *rpc.LocksArgs,
) (*rpc.LocksResult, error) {
	limit := min(cmp.Or(args.Limit, MaxRows), MaxRows)
	var queues []lockqueue.Queue // the first limit+1, in order
	for lease, key := range leased {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		q, possible := lockqueue.Of(&model.Item{Key: key, Lease: lease, Version: 2})
		if !possible || !strings.HasPrefix(string(q), string(args.Prefix)) || string(q) <= string(args.After) {
			continue
		}
		i, known := slices.BinarySearch(queues, q)
		if known || i > limit || !visible(q) {
			continue
		}
		if !q.Has(&model.Item{Key: key, Lease: lease}) { // It depends on the key's version.
			if item, err := readItem(ctx, store, key, keyOnly); err != nil {
				return nil, err
			} else if !q.Has(&item) {
				continue
			}
		}
		queues = slices.Insert(queues, i, q)
		queues = queues[:min(len(queues), limit+1)]
	}
	out, size := &rpc.LocksResult{}, 0
	for i, q := range queues {
		if i == limit || size >= locksPageBytes {
			out.More, out.Next = true, []byte(queues[i-1])
			break
		}
		lock, valueBytes, err := readLock(ctx, store, q)
		if err != nil {
			return nil, err
		}
		if lock.Total > 0 {
			out.Locks = append(out.Locks, lock)
		}
		size += valueBytes
		for _, w := range lock.Waiters {
			size += len(w.Key) + waiterBytes
		}
	}
	return out, nil
}

// The last argument of readItem.
const (
	keyOnly   = true
	withValue = false
)

// readItem returns the replica's item with a key, or the zero Item.
func readItem(ctx context.Context, store paging.Store, key []byte, keysOnly bool) (model.Item, error) {
	opts := model.RangeOptions{From: key, To: append(slices.Clip(key), 0), KeysOnly: keysOnly, Level: model.Local}
	page, err := store.Range(ctx, opts)
	if err != nil || len(page.Items) == 0 {
		return model.Item{}, err
	}
	return page.Items[0], nil
}

// readLock returns a lock, and the full size of its holder's value.
func readLock(ctx context.Context, store paging.Store, q lockqueue.Queue) (_ rpc.Lock, valueBytes int, _ error) {
	items, total, err := q.Head(ctx, store, model.Local, maxWaiters)
	if err != nil || total == 0 {
		return rpc.Lock{}, 0, err
	}
	lock := rpc.Lock{Name: []byte(q[:len(q)-1]), Total: total}
	for _, item := range items {
		lock.Waiters = append(lock.Waiters,
			rpc.Waiter{Key: item.Key, Lease: uint64(item.Lease), Token: uint64(item.CreateRevision)})
	}
	holder, err := readItem(ctx, store, items[0].Key, withValue)
	if holder.CreateRevision == items[0].CreateRevision {
		lock.Waiters[0].Value = bytes.Clone(holder.Value[:min(len(holder.Value), maxValueBytes)])
	}
	return lock, len(holder.Value), err
}

// ReadWaiter returns the lease and token of the waiter with a key, or the zero Waiter.
func ReadWaiter(ctx context.Context, store paging.Store, key []byte) (rpc.Waiter, error) {
	item, err := readItem(ctx, store, key, keyOnly)
	if _, ok := lockqueue.Of(&item); !ok {
		return rpc.Waiter{}, err
	}
	return rpc.Waiter{Lease: uint64(item.Lease), Token: uint64(item.CreateRevision)}, nil
}

// HoldersOf returns the request for what another node knows about the waiters of some locks.
func HoldersOf(locks []rpc.Lock) *rpc.HoldersArgs {
	args := new(rpc.HoldersArgs)
	for _, l := range locks {
		for _, w := range l.Waiters {
			args.Keys = append(args.Keys, rpc.LeaseKey{Key: w.Key})
		}
	}
	return args
}

// MergeHolders adds to locks what a node has answered to HoldersOf.
func MergeHolders(locks []rpc.Lock, answer *rpc.HoldersResult) error {
	rest := answer.Waiters
	for _, l := range locks {
		if len(rest) < len(l.Waiters) {
			return errors.New("the node has described too few waiters")
		}
		for i := range l.Waiters {
			w, other := &l.Waiters[i], &rest[i]
			if other.Lease != w.Lease || other.Token != w.Token {
				continue // That node is behind or ahead.
			}
			// A node that knows the place, too, does not describe an earlier lease with this ID.
			if other.Client.Port != "" && (w.Client.Port == "" || (w.Requested.IsZero() && !other.Requested.IsZero())) {
				w.Client = other.Client
			}
			if w.Requested.IsZero() || (w.Acquired.IsZero() && !other.Acquired.IsZero()) {
				w.Requested, w.Acquired = other.Requested, other.Acquired
			}
		}
		rest = rest[len(l.Waiters):]
	}
	return nil
}
