package undo

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/scan/paging"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

func readNothing(model.RangeOptions) (model.RangeResult, error) { return model.RangeResult{}, nil }

func TestStepsOfADeleteRangeAreOneDelete(t *testing.T) {
	s := &search{opts: DeletesOptions{MinKeys: 10, Limit: 10}, bursts: map[string]*burst{}, read: readNothing, since: 1}
	step := func(revision model.Revision, prefix string, from, n int) {
		events := make([]model.Event, n)
		for i := range events {
			key := fmt.Appendf(nil, "%s%05d", prefix, from+i)
			events[i] = model.Event{Item: model.Item{Key: key, ModRevision: revision}, Deleted: true}
		}
		s.observe(events, time.Time{})
	}
	const full = kvlimit.MaxDeleteKeys
	step(1, "a/", 0, full)
	step(2, "b/", 0, 1) // by another client
	step(3, "a/", full, full)
	step(4, "a/", 2*full, 1)
	step(5, "a/", 3*full, 10)
	require.Equal(t, []LargeDelete{
		{ID: "1-4", Revision: 1, LastRevision: 4, Keys: 2*full + 1, Prefix: []byte("a/")},
		{ID: "5", Revision: 5, LastRevision: 5, Keys: 10, Prefix: []byte("a/491")},
	}, s.finish().Deletes)
}

func TestSmallStepsOfADeleteRangeAreOneDelete(t *testing.T) {
	s := &search{opts: DeletesOptions{MinKeys: 10, Limit: 10}, bursts: map[string]*burst{}, read: readNothing, since: 1}
	const full = paging.DeleteStepKeys
	deleted := 0
	// Another client changes two steps, and one has large values. The last two deletes are separate ones.
	for revision, keys := range []int{full, full + 2, full, full - 1, 61, full, 500, 1000, 1000} {
		events := make([]model.Event, keys)
		for i := range events {
			item := model.Item{Key: fmt.Appendf(nil, "a/%04d", deleted), ModRevision: model.Revision(revision + 1)}
			events[i] = model.Event{Item: item, Deleted: true}
			deleted++
		}
		s.observe(events, time.Time{})
	}
	require.Equal(t, []LargeDelete{
		{ID: "1-7", Revision: 1, LastRevision: 7, Keys: 5*full + 562, Prefix: []byte("a/")},
		{ID: "8", Revision: 8, LastRevision: 8, Keys: 1000, Prefix: []byte("a/")},
		{ID: "9", Revision: 9, LastRevision: 9, Keys: 1000, Prefix: []byte("a/")},
	}, s.finish().Deletes)
}

func TestSmallStepsUnderAnotherPrefixAreAnotherDelete(t *testing.T) {
	s := &search{opts: DeletesOptions{MinKeys: 10, Limit: 10}, bursts: map[string]*burst{}, read: readNothing, since: 1}
	const full = paging.DeleteStepKeys
	for revision, keys := range []int{full, full - 1, full, 500} {
		events := make([]model.Event, keys)
		for i := range events {
			key := fmt.Appendf(nil, "%c/%d%04d", "aazz"[revision], revision, i)
			events[i] = model.Event{Item: model.Item{Key: key, ModRevision: model.Revision(revision + 1)}, Deleted: true}
		}
		s.observe(events, time.Time{})
	}
	require.Equal(t, []LargeDelete{
		{ID: "1-2", Revision: 1, LastRevision: 2, Keys: 2*full - 1, Prefix: []byte("a/")},
		{ID: "3-4", Revision: 3, LastRevision: 4, Keys: full + 500, Prefix: []byte("z/")},
	}, s.finish().Deletes)
}
