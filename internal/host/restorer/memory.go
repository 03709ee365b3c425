package restorer

import (
	"context"
	"maps"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/offline/replay"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/ledger"
)

// This file checks that a restored store fits into the memory of the nodes of the store that it is to replace. They
// open it only after the swap, and could then be killed, with all their other stores.

// checkMemory refuses a store whose keys and values alone exceed what a node has. size is that of its snapshot and log.
func (l *Loader) checkMemory(ctx context.Context, present *presentGroup, g archivedGroup, size uint64) error {
	if !present.Machine || present.stalled { // The nodes have held the store to which a way back leads.
		return nil
	}
	replicas := l.Node.Witness.AskForReplicas(ctx, present.Group)
	measured := false
	for _, id := range slices.Sorted(maps.Keys(replicas)) {
		room := replicas[id].Memory
		if room == 0 || size <= room {
			continue
		}
		if !measured { // Most of the log may be overwritten values, or messages, which stay on disk.
			var err error
			if size, err = liveBytes(ctx, g); err != nil {
				return explainArchive(err)
			}
			measured = true
		}
		if size > room {
			return refusal("group", nil, "%s can't open it: it has memory for %s; raise its memory limit, or use the "+
				"engine pebble", id, fault.Amount(room, size))
		}
	}
	return nil
}

// liveBytes replays a store on a temporary engine, and returns the size of its keys and values.
func liveBytes(ctx context.Context, g archivedGroup) (size uint64, _ error) {
	fault.ReportProgress(ctx, &fault.Progress{Step: "measuring the store"})
	store, err := g.replay(ctx)
	if err != nil {
		return 0, err
	}
	defer store.Close()
	for opts := (model.RangeOptions{Limit: 64}); ; {
		page, err := store.Range(ctx, opts)
		if err != nil {
			return 0, err
		}
		for _, item := range page.Items {
			size += uint64(len(item.Key) + len(item.Value))
		}
		if !page.More {
			return size, nil
		}
		opts.From = append(slices.Clone(page.Items[len(page.Items)-1].Key), 0)
	}
}

// replay builds the state of a verified store on a temporary engine. Close the result.
func (g archivedGroup) replay(ctx context.Context) (*replay.Store, error) {
	store, err := replay.FromArchive(ctx, g.Reader)
	if err != nil {
		return nil, err
	}
	if err := store.Run(ctx, func(next *ledger.Record) bool { return next.ID.Index > g.end.ID.Index }); err != nil {
		store.Close()
		return nil, err
	}
	return store, nil
}
