package server

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/ledger/topics"
)

// groupOffset is a consumer group's committed offset in a queue.
type groupOffset struct {
	group  string
	queue  topics.Queue
	offset int64
}

// groupLag is a committed offset with the state of its queue.
type groupLag struct {
	groupOffset
	// next is the offset after the queue's last message.
	next int64
	// lag counts the messages from offset on. Removed messages and gaps in the offsets do not count.
	lag int64
}

// parseOffsetKey is the inverse of offsetKey. Older brokers stored keys that it rejects.
func parseOffsetKey(key string) (group string, q topics.Queue, ok bool) {
	parts := strings.Split(strings.TrimPrefix(key, offsetKeys), "/")
	if len(parts) != 3 {
		return "", q, false
	}
	id, err := strconv.ParseInt(parts[2], 10, 32)
	return parts[0], topics.Queue{Topic: parts[1], ID: int32(id)}, err == nil
}

// groupOffsets returns up to limit committed offsets of a group, or of all groups if group is empty,
// sorted by group, topic and queue. "GROUP/TOPIC" selects one topic. It reports whether there are
// more. It reads this broker's replica, so it needs no quorum. A master includes the offsets that it
// has not saved yet.
func (b *Broker) groupOffsets(ctx context.Context, group string, limit int) (_ []groupOffset, more bool, _ error) {
	prefix := offsetKeys
	if group != "" {
		prefix += group + "/"
	}
	offsets := map[string]int64{}
	if m := b.master.Load(); m != nil { // first, or an offset that is saved meanwhile would be missed
		offsets = m.progress.pendingUnder(prefix)
	}
	found, err := b.localStore.Range(ctx, kv.RangeOptions{Prefix: []byte(prefix), Limit: limit, Level: kv.Local})
	if err != nil {
		return nil, false, err
	}
	for _, item := range found.Items {
		if _, unsaved := offsets[string(item.Key)]; !unsaved {
			offsets[string(item.Key)], _ = strconv.ParseInt(string(item.Value), 10, 64)
		}
	}
	maps.DeleteFunc(offsets, func(_ string, offset int64) bool { return offset == removed })
	keys := slices.Sorted(maps.Keys(offsets))
	all := make([]groupOffset, 0, min(limit, len(keys)))
	for _, key := range keys[:cap(all)] {
		if group, queue, ok := parseOffsetKey(key); ok {
			all = append(all, groupOffset{group, queue, offsets[key]})
		}
	}
	slices.SortFunc(all, func(a, b groupOffset) int {
		return cmp.Or(cmp.Compare(a.group, b.group), cmp.Compare(a.queue.Topic, b.queue.Topic),
			cmp.Compare(a.queue.ID, b.queue.ID))
	})
	return all, found.More || len(keys) > limit, nil
}

// groupLags is groupOffsets with the lag of each offset.
func (b *Broker) groupLags(ctx context.Context, group string, limit int) (_ []groupLag, more bool, _ error) {
	offsets, more, err := b.groupOffsets(ctx, group, limit)
	if err != nil {
		return nil, false, err
	}
	all := make([]groupLag, len(offsets))
	for i, o := range offsets {
		if all[i], err = b.lagOf(o); err != nil {
			return nil, false, err
		}
	}
	return all, more, nil
}

func (b *Broker) lagOf(o groupOffset) (l groupLag, err error) {
	l.groupOffset = o
	if _, l.next, err = b.span(o.queue); err == nil {
		l.lag, err = b.index.Count(o.queue, o.offset)
	}
	return l, err
}
