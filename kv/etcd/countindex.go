package etcd

import (
	"bytes"
	"context"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv"
)

// bucketKeys is how many keys a bucket has when an index is built.
const bucketKeys = 128

// countIndex divides all keys into buckets, and tracks the size of each at the revisions from
// oldest to newest. It reads newer changes from the store's history on demand.
type countIndex struct {
	store          *kv.Store
	oldest, newest kv.Revision
	// Bucket i has the keys in [bounds[i], bounds[i+1]), the last one has no end. bounds[0] is empty.
	bounds [][]byte
	// sizes are those of the buckets at newest. keys is their sum when the index was built.
	sizes []int
	keys  int
	// changes are the creations and deletions after oldest, in order.
	changes []sizeChange
}

type sizeChange struct {
	revision   kv.Revision
	bucket, by int
}

// maxSizeChanges bounds the changes that an index keeps.
const maxSizeChanges = 1 << 16

// buildCountIndex visits all keys at a revision, which is not 0.
func buildCountIndex(ctx context.Context, store *kv.Store, revision kv.Revision, perBucket int) (*countIndex, error) {
	x := &countIndex{store: store, oldest: revision, newest: revision}
	for from := []byte(nil); ; {
		page, err := store.Range(ctx,
			kv.RangeOptions{From: from, KeysOnly: true, Limit: perBucket, Revision: revision, Level: kv.Local})
		if err != nil {
			return nil, err
		}
		x.bounds, x.sizes, x.keys = append(x.bounds, from), append(x.sizes, page.Count), x.keys+page.Count
		if !page.More {
			return x, nil
		}
		_, from = interval(page.Items[page.Count-1].Key, nil)
	}
}

func (x *countIndex) bucketOf(key []byte) int {
	i, found := slices.BinarySearchFunc(x.bounds, key, bytes.Compare)
	if !found {
		i--
	}
	return i
}

// count returns the number of keys in the buckets that lie entirely within a span, and the
// remaining parts of the span. The whole span remains if x is nil or can't help.
func (x *countIndex) count(keys span, revision kv.Revision) (n int, rest []span) {
	if x == nil || revision < x.oldest {
		return 0, []span{keys}
	}
	lo, hi := x.bucketOf(keys.from)+1, len(x.bounds)-1
	if keys.to != nil {
		hi = x.bucketOf(keys.to)
	}
	// With more changes to read than keys to visit, visiting is cheaper.
	if lo >= hi || revision > x.newest+kv.Revision((hi-lo)*bucketKeys) || !x.catchUp(revision) {
		return 0, []span{keys}
	}
	for _, size := range x.sizes[lo:hi] {
		n += size
	}
	for _, c := range slices.Backward(x.changes) {
		if c.revision <= revision {
			break
		}
		if lo <= c.bucket && c.bucket < hi {
			n -= c.by
		}
	}
	return n, []span{{keys.from, x.bounds[lo]}, {x.bounds[hi], keys.to}}
}

// catchUp reads the changes up to a revision, and reports whether the index now covers it.
func (x *countIndex) catchUp(revision kv.Revision) bool {
	if revision <= x.newest {
		return true
	}
	history := kvmachine.NewWatcher(bridge.Group(x.store.Group()), kv.WatchOptions{Revision: x.newest + 1}, func() {})
	defer history.Close()
	for x.newest < revision {
		batch, ok, err := history.Next()
		if err != nil || !ok {
			return false
		}
		for i := range batch.Events {
			x.note(&batch.Events[i])
		}
		x.newest = batch.Revision
	}
	return revision >= x.oldest
}

func (x *countIndex) note(e *kv.Event) {
	c := sizeChange{revision: e.Item.ModRevision, by: 1}
	if e.Deleted {
		c.by = -1
	} else if e.Item.Version > 1 {
		return
	}
	c.bucket = x.bucketOf(e.Item.Key)
	x.sizes[c.bucket] += c.by
	if x.changes = append(x.changes, c); len(x.changes) > maxSizeChanges {
		x.oldest, x.changes = x.changes[0].revision, x.changes[1:]
	}
}
