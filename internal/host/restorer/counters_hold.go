package restorer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/internal/table/tablekey"
	"github.com/ledgerkv/ledgerkv/internal/table/tableview"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// holdTTL is the longest that NextID waits for a replacement whose caller has died. A replaced store that learns of
// the swap later than that hands out IDs again.
const holdTTL = 15 * time.Second

const (
	// tableBytes is more than a table adds to a transaction on counters, whose entry may take a quarter of a segment.
	tableBytes      = 512
	maxTablesPerTxn = 1024
	// tablesPerLease is within the limit of a lease's keys.
	tablesPerLease = kvlimit.MaxLeaseKeys / 2
	// singleHolds is how many tables are held at a time, each by itself.
	singleHolds = 64
)

// counterHold stops NextID in a store that is about to be replaced, so that the counters which it reads are final.
type counterHold struct {
	group *catalog.Group
	// db is nil if the store is out of reach.
	db model.DB
	// ids begins with the tables that the archive knows.
	ids    map[string]int64
	leases []model.LeaseID
}

func (l *Loader) counterHold(g *catalog.Group, ids map[string]int64) *counterHold {
	h := &counterHold{group: g, ids: ids}
	if g.Machine {
		h.db = l.Store(g.Name)
	}
	return h
}

// take holds the counters of the store's tables, and raises ids to them.
func (h *counterHold) take(ctx context.Context) error { return h.read(ctx, true) }

// read raises ids to the counters of the store's tables. Without hold it writes nothing, and they may rise further.
func (h *counterHold) read(ctx context.Context, hold bool) error {
	switch {
	case h.db == nil && len(h.ids) == 0: // The backup at the start of this call shows no use of NextID.
		return nil
	case h.db == nil:
		return refusal("node", nil, "expected one that can read the ID counters of %q, found no replica on it and no "+
			"client port on the others; make the call on a node of that store", h.group.Name)
	}
	if err := h.readTables(ctx, hold); err != nil {
		return fmt.Errorf("reading the ID counters of %q: %w", h.group.Name, err)
	}
	return nil
}

func (h *counterHold) readTables(ctx context.Context, hold bool) error {
	all, err := numberedTables(ctx, h.db, h.ids) // It reads all other keys, so it comes before the hold.
	if err != nil {
		return err
	}
	h.leases = nil // Those of an earlier attempt may be about to end. Their keys move to the new ones.
	all = slices.AppendSeq(all, maps.Keys(h.ids))
	slices.Sort(all)
	perTxn := int(min(h.group.SegmentSize/4/tableBytes, maxTablesPerTxn))
	for share := range slices.Chunk(slices.Compact(all), tablesPerLease) {
		var lease model.LeaseID
		if hold {
			// A full store has to be replaceable, and it refuses the rows that would use further IDs.
			if lease, err = h.db.Grant(ctx, holdTTL); err == nil {
				h.leases = append(h.leases, lease)
			} else if !errors.Is(err, model.ErrQuota) {
				return err
			}
		}
		for tables := range slices.Chunk(share, perTxn) {
			if lease != 0 {
				if err := h.hold(ctx, tables, lease); err != nil {
					return err
				}
			}
			if err := h.raise(ctx, tables); err != nil {
				return err
			}
		}
	}
	return nil
}

// raise raises ids to the counters of some tables.
func (h *counterHold) raise(ctx context.Context, tables []string) error {
	var reads []model.Op
	for _, table := range tables {
		reads = append(reads, model.Get(tablecatalog.CounterKey(table)))
	}
	read, err := h.db.Txn(ctx, model.Do(reads...))
	if err != nil {
		return err
	}
	for i, result := range read.Results {
		if result.Found {
			h.ids[tables[i]] = max(h.ids[tables[i]], tablecatalog.LastID(result.Item.Value))
		}
	}
	return nil
}

// hold puts the holds of some tables, except where a quota is used up, and so refuses new rows too.
func (h *counterHold) hold(ctx context.Context, tables []string, lease model.LeaseID) error {
	put := func(tables ...string) error {
		var puts []model.Op
		for _, table := range tables {
			puts = append(puts, model.PutWith(tablecatalog.HoldKey(table), nil, model.PutOptions{Lease: lease}))
		}
		_, err := h.db.Txn(ctx, model.Do(puts...))
		return err
	}
	switch err := put(tables...); {
	case err == nil:
		return h.renew(ctx)
	case !errors.Is(err, model.ErrQuota):
		return err
	}
	// One tenant's quota refuses the whole transaction, while the others go on drawing IDs.
	for some := range slices.Chunk(tables, singleHolds) {
		errs := make([]error, len(some))
		var puts sync.WaitGroup
		for i, table := range some {
			puts.Go(func() {
				if err := put(table); !errors.Is(err, model.ErrQuota) {
					errs[i] = err
				}
			})
		}
		puts.Wait()
		if err := cmp.Or(errs...); err != nil {
			return err
		}
		if err := h.renew(ctx); err != nil {
			return err
		}
	}
	return nil
}

// renew gives the holds their full time again. It fails if one has ended.
func (h *counterHold) renew(ctx context.Context) error {
	for _, lease := range h.leases {
		if err := h.db.KeepAlive(ctx, lease); err != nil {
			return fmt.Errorf("holding the ID counters: %w", err)
		}
	}
	return nil
}

// release lets NextID continue. REQUIRES: no swap can follow.
func (h *counterHold) release(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	for _, lease := range h.leases {
		_ = h.db.Revoke(ctx, lease) // Otherwise it expires.
	}
}

// numberedTables returns the tables of a store whose keys may be integers, except the known ones.
func numberedTables(ctx context.Context, db model.DB, known map[string]int64) (tables []string, _ error) {
	fault.ReportProgress(ctx, &fault.Progress{Step: "listing the tables"})
	for from := []byte{0}; from != nil; {
		r := tableview.NewReader(db, tableview.Options{}) // A compaction would end a long read of one revision.
		name, next, err := r.Find(ctx, from, nil)
		if err != nil {
			return nil, err
		}
		from = next
		if _, isKnown := known[name]; isKnown || name == "" {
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
