package lockqueue

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/api/scan/paging"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Queue is the prefix of a queue's keys.
type Queue string

// Named returns the queue of a lock or election.
func Named(name string) Queue { return Queue(name + "/") }

// Key returns the key that kv/coord uses for a waiter. number distinguishes the waiters of a lease.
func (q Queue) Key(lease model.LeaseID, number uint64) []byte {
	return fmt.Appendf(nil, "%s%016x-%x", q, uint64(lease), number)
}

// EtcdKey returns the key that etcd and its Go client use for a waiter.
func (q Queue) EtcdKey(lease model.LeaseID) []byte { return fmt.Appendf(nil, "%s%x", q, int64(lease)) }

// markerName follows the prefix in the key of a marker. No waiter has such a key.
const markerName = "~running"

// Marker returns the key that kv/coord keeps while the function of an election's leader runs.
func (q Queue) Marker() []byte { return []byte(q + markerName) }

// IsMarker reports whether a key is the Marker of a queue.
func IsMarker(key []byte) bool { return bytes.HasSuffix(key, []byte("/"+markerName)) }

// hexNumber parses a number as %x prints it, and returns 0 for anything else.
func hexNumber(text []byte) uint64 {
	n, err := strconv.ParseUint(string(text), 16, 64)
	if err != nil || strconv.FormatUint(n, 16) != string(text) {
		return 0
	}
	return n
}

// Has reports whether an item is a waiter. Keys of both forms count, so that users of kv/coord and
// of etcd's API exclude each other.
func (q Queue) Has(item *model.Item) bool {
	suffix, ok := bytes.CutPrefix(item.Key, []byte(q))
	if !ok || item.Lease == 0 {
		return false
	}
	if bytes.Equal(item.Key, q.EtcdKey(item.Lease)) {
		return true
	}
	if _, number, ok := bytes.Cut(suffix, []byte("-")); ok {
		return bytes.Equal(item.Key, q.Key(item.Lease, hexNumber(number)))
	}
	// etcd's ResumeElection lets another session take a leader's key over, which then names the
	// first lease. Generated lease ids have more than 32 bits.
	return item.Version > 1 && hexNumber(suffix) >= 1<<32
}

// Of returns the queue in which an item is a waiter, if there is one.
func Of(item *model.Item) (_ Queue, ok bool) {
	if item.Lease == 0 {
		return "", false
	}
	q := Queue(item.Key[:bytes.LastIndexByte(item.Key, '/')+1])
	return q, q != "" && q.Has(item)
}

// Position is where a waiter is in its queue at a revision.
type Position struct {
	Revision model.Revision
	// Queued is false if the waiter's key is gone.
	Queued bool
	// Ahead is the key of the waiter directly before it, nil if it is the first.
	Ahead []byte
}

// Find returns the position of the waiter whose key was created at a revision.
func (q Queue) Find(
	ctx context.Context, store paging.Store, level model.ReadLevel, key []byte, created model.Revision,
) (Position, error) {
	own := model.Item{Key: key, CreateRevision: created}
	for {
		var ahead model.Item
		queued := false
		at, err := q.scan(ctx, store, level, func(item *model.Item) {
			order := compare(item, &own)
			queued = queued || order == 0
			if order < 0 && compare(item, &ahead) > 0 {
				ahead = *item
			}
		})
		if !errors.Is(err, model.ErrCompacted) {
			return Position{Revision: at, Queued: queued, Ahead: ahead.Key}, err
		}
	}
}

// First returns the first waiter with its value, and the revision that was read. The
// item has no key if the queue is empty.
func (q Queue) First(
	ctx context.Context, store paging.Store, level model.ReadLevel,
) (model.Item, model.Revision, error) {
	for {
		var first model.Item
		at, err := q.scan(ctx, store, level, func(item *model.Item) {
			if first.Key == nil || compare(item, &first) < 0 {
				first = *item
			}
		})
		if err == nil && first.Key != nil {
			var page model.RangeResult
			page, err = store.Range(ctx, model.RangeOptions{
				From: first.Key, To: after(first.Key), Revision: at, Level: model.AtLeastRevision(at),
			})
			if len(page.Items) > 0 {
				first = page.Items[0]
			}
		}
		if !errors.Is(err, model.ErrCompacted) {
			return first, at, err
		}
	}
}

// Head returns the first n waiters in order, without their values, and the number of all waiters.
func (q Queue) Head(
	ctx context.Context, store paging.Store, level model.ReadLevel, n int,
) (head []model.Item, total int, err error) {
	for {
		head, total = nil, 0
		_, err = q.scan(ctx, store, level, func(item *model.Item) {
			total++
			i, _ := slices.BinarySearchFunc(head, item, func(a model.Item, b *model.Item) int { return compare(&a, b) })
			head = slices.Insert(head, i, *item)
			head = head[:min(len(head), n)]
		})
		if !errors.Is(err, model.ErrCompacted) {
			return head, total, err
		}
	}
}

// compare orders waiters, the first one first.
func compare(a, b *model.Item) int {
	return cmp.Or(cmp.Compare(a.CreateRevision, b.CreateRevision), bytes.Compare(a.Key, b.Key))
}

// pageBytes is how much is read at a time.
const pageBytes = 128 << 10

// scan visits the waiters, without their values, at one revision, which it returns. It fails with
// model.ErrCompacted if that revision is compacted meanwhile.
func (q Queue) scan(
	ctx context.Context, store paging.Store, level model.ReadLevel, visit func(*model.Item),
) (model.Revision, error) {
	// A waiter's key continues with a hexadecimal digit, or with the sign of a negative lease id.
	opts := model.RangeOptions{
		From: []byte(q + "-"), To: []byte(q + "g"), KeysOnly: true, MaxBytes: pageBytes, Level: level,
	}
	for {
		page, err := store.Range(ctx, opts)
		if err != nil {
			return 0, err
		}
		for i := range page.Items {
			if q.Has(&page.Items[i]) {
				visit(&page.Items[i])
			}
		}
		if !page.More || len(page.Items) == 0 {
			return page.Revision, nil
		}
		opts.From = q.next(page.Items[len(page.Items)-1].Key)
		opts.Revision, opts.Level = page.Revision, model.AtLeastRevision(page.Revision)
	}
}

// next returns where a scan continues after a key. If the key has a byte that no waiter's has, it
// skips all keys that are the same up to that byte, such as everything below a longer name.
func (q Queue) next(key []byte) []byte {
	for i := len(q); i < len(key); i++ {
		if strings.IndexByte("-0123456789abcdef", key[i]) < 0 {
			return model.PrefixEnd(key[:i+1])
		}
	}
	return after(key)
}

// after returns the least key above key.
func after(key []byte) []byte { return append(slices.Clip(key), 0) }
