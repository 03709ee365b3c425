package restorer

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/internal/table/tablekey"
	"github.com/ledgerkv/ledgerkv/internal/table/tableview"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// holdTTL is the longest that NextID waits for a replacement whose caller has died. A replaced store that learns of
// the swap later than that hands out IDs again.
const holdTTL = 15 * time.Second

// tablesPerTxn keeps a transaction on counters within the entries of the smallest segment.
const tablesPerTxn = 32

// counterHold stops NextID in a store that is about to be replaced, so that the counters which it reads are final.
type counterHold struct {
	group *catalog.Group
	// db is nil if the store is out of reach.
	db model.DB
	// ids begins with the tables that the archive knows.
	ids   map[string]int64
	lease model.LeaseID
}

func (l *Loader) counterHold(g *catalog.Group, ids map[string]int64) *counterHold {
	h := &counterHold{group: g, ids: ids}
	if g.Machine {
		h.db = l.Store(g.Name)
	}
	return h
}

// take holds the counters of the store's tables, and raises ids to them.
func (h *counterHold) take(ctx context.Context) error {
	switch {
	case h.db == nil && len(h.ids) == 0: // The backup at the start of this call shows no use of NextID.
		return nil
	case h.db == nil:
		return refusal("node", nil, "expected one that can read the ID counters of %q, found no replica on it and no "+
			"client port on the others; make the call on a node of that store", h.group.Name)
	}
	if err := h.holdAndRead(ctx, h.ids); err != nil {
		return fmt.Errorf("reading the ID counters of %q: %w", h.group.Name, err)
	}
	return nil
}

func (h *counterHold) holdAndRead(ctx context.Context, ids map[string]int64) error {
	tables, err := numberedTables(ctx, h.db) // It reads all other keys, so it comes before the hold.
	if err != nil {
		return err
	}
	h.lease = 0 // That of an earlier attempt may be about to end. Its keys move to the new one.
	tables = slices.AppendSeq(tables, maps.Keys(ids))
	slices.Sort(tables)
	for tables := range slices.Chunk(slices.Compact(tables), tablesPerTxn) {
		var reads []model.Op
		for _, table := range tables {
			reads = append(reads, model.Get(tablecatalog.CounterKey(table)))
		}
		// A full store has to be replaceable, and it refuses the rows that would use further IDs.
		if err := h.hold(ctx, tables); err != nil && !errors.Is(err, model.ErrQuota) {
			return err
		}
		read, err := h.db.Txn(ctx, model.Do(reads...))
		if err != nil {
			return err
		}
		for i, result := range read.Results {
			if result.Found {
				ids[tables[i]] = max(ids[tables[i]], tablecatalog.LastID(result.Item.Value))
			}
		}
	}
	return nil
}

func (h *counterHold) hold(ctx context.Context, tables []string) (err error) {
	if h.lease == 0 {
		if h.lease, err = h.db.Grant(ctx, holdTTL); err != nil {
			return err
		}
	}
	var puts []model.Op
	for _, table := range tables {
		puts = append(puts, model.PutWith(tablecatalog.HoldKey(table), nil, model.PutOptions{Lease: h.lease}))
	}
	_, err = h.db.Txn(ctx, model.Do(puts...))
	return err
}

// release lets NextID continue. REQUIRES: no swap can follow.
func (h *counterHold) release(ctx context.Context) {
	if h.lease == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	_ = h.db.Revoke(ctx, h.lease) // Otherwise it expires.
}

// numberedTables returns the tables of a store whose keys may be integers.
func numberedTables(ctx context.Context, db model.DB) (tables []string, _ error) {
	for from := []byte{0}; from != nil; {
		r := tableview.NewReader(db, tableview.Options{}) // A compaction would end a long read of one revision.
		name, next, err := r.Find(ctx, from, nil)
		if err != nil {
			return nil, err
		}
		from = next
		if name == "" {
			continue
		}
		t, err := r.Open(ctx, name, tableview.Declared{})
		if err != nil {
			return nil, fmt.Errorf("table %s: %w", name, err)
		}
		if t.KeyType == "" || t.KeyType == string(tablekey.Int) {
			tables = append(tables, name)
		}
	}
	return tables, nil
}
