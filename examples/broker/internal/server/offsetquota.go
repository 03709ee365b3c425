package server

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/kv"
)

// maxStoredOffsets bounds the consumer offsets and start marks in the store. From maxAutoOffsets
// on, consumers create no groups, and only existing groups can add offsets. A client that invents
// groups therefore leaves room for the others' new queues.
const maxStoredOffsets, maxAutoOffsets = 1 << 20, 1 << 18

// offsetQuota limits the keys under offsetKeys and startKeys. Counting them is slow, so it keeps
// an upper and a lower bound, and counts again only if a limit lies between the two.
type offsetQuota struct {
	progress *progress

	// deciding is a lock that is held while upper and lower change. A count needs a quorum, so the
	// lock is a channel, which lets other requests stop waiting.
	deciding chan struct{}
	// lower is the last count, and upper includes all reservations since then.
	lower int64
	upper atomic.Int64
	// writing counts the reserved keys that may not have been written yet.
	writing atomic.Int64
	// shrunk is set if keys were deleted after the last count, which invalidates lower.
	shrunk atomic.Bool
}

func newOffsetQuota(p *progress) *offsetQuota {
	return &offsetQuota{progress: p, deciding: make(chan struct{}, 1)}
}

// crowded reports whether the remaining offsets are kept for existing groups.
func (q *offsetQuota) crowded() bool { return q.upper.Load() >= maxAutoOffsets }

// count counts the keys. The caller holds deciding, or is taking over.
func (q *offsetQuota) count(ctx context.Context) error {
	writing := q.writing.Load() // first, or a key that is written meanwhile would be missed
	if err := q.progress.save(ctx); err != nil {
		return err
	}
	var stored int64
	for _, prefix := range []string{startKeys, offsetKeys} { // in this order, because marks become offsets
		found, err := q.progress.store.Range(ctx, kv.RangeOptions{Prefix: []byte(prefix), CountOnly: true})
		if err != nil {
			return err
		}
		stored += int64(found.Count)
	}
	q.lower = stored
	q.upper.Store(stored + writing)
	return nil
}

// reserve counts n new keys if they fit a limit. The caller subtracts them from writing afterwards.
func (q *offsetQuota) reserve(ctx context.Context, n, limit int64) (fits bool, err error) {
	select {
	case q.deciding <- struct{}{}:
		defer func() { <-q.deciding }()
	case <-ctx.Done():
		return false, ctx.Err()
	}
	if q.shrunk.Swap(false) {
		q.lower = 0
	}
	if q.lower+n <= limit && q.upper.Load()+n > limit {
		if err := q.count(ctx); err != nil {
			return false, err
		}
	}
	if q.upper.Load()+n > limit {
		return false, nil
	}
	q.upper.Add(n)
	q.writing.Add(n)
	return true, nil
}

// isCounted reports whether there is an offset or a start mark for an offset's key.
func (q *offsetQuota) isCounted(ctx context.Context, key string) (bool, error) {
	if n, ok := q.progress.pending(key); ok {
		return n != removed, nil
	}
	for _, key := range [][]byte{startKey(key), []byte(key)} { // in this order, because marks become offsets
		if _, err := q.progress.store.GetWith(ctx, key, kv.GetOptions{Level: kv.Local}); !isNotFound(err) {
			return err == nil, err
		}
	}
	return false, nil
}

// withinQuota calls write, which may add a group's offsets with these keys or their start marks,
// unless the new ones would exceed the limit. Existing offsets can always be written.
func (m *master) withinQuota(ctx context.Context, group string, keys []string, write func() error) error {
	var added int64
	for _, key := range keys {
		if counted, err := m.offsetQuota.isCounted(ctx, key); err != nil {
			return err
		} else if !counted {
			added++
		}
	}
	if added == 0 {
		return write()
	}
	limit, advice := int64(maxStoredOffsets), "delete unused groups with mqadmin deleteSubGroup -r true"
	if _, exists := m.subgroups.Find(group); !exists {
		limit, advice = maxAutoOffsets, "create the group with mqadmin updateSubGroup, or "+advice
	}
	fits, err := m.offsetQuota.reserve(ctx, added, limit)
	if err != nil {
		return err
	}
	if !fits {
		return fmt.Errorf("%w: group %s would exceed this broker's limit of %d consumer offsets; %s",
			errForbidden, group, limit, advice)
	}
	defer m.offsetQuota.writing.Add(-added)
	return write()
}
