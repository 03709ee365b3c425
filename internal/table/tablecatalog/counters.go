package tablecatalog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"

	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// These suffixes have no slash after the word, so they are in no key of a table that is named like them.
const (
	counterSuffix = "/last-id"
	holdSuffix    = counterSuffix + ".hold"
)

// CounterKey holds a table's last ID.
func CounterKey(table string) []byte { return []byte(table + counterSuffix) }

// HoldKey makes NextID wait while it exists. It always has a lease.
func HoldKey(table string) []byte { return []byte(table + holdSuffix) }

// CounterOf returns the table whose CounterKey a key would be, or "".
func CounterOf(key []byte) string { return tableBefore(key, counterSuffix) }

// HoldOf returns the table whose HoldKey a key would be, or "".
func HoldOf(key []byte) string { return tableBefore(key, holdSuffix) }

func tableBefore(key []byte, suffix string) string {
	table, found := bytes.CutSuffix(key, []byte(suffix))
	if !found || CheckTableName(string(table)) != nil {
		return ""
	}
	return string(table)
}

// LastID returns the ID in a counter's value, or 0 if it has none.
func LastID(value []byte) int64 {
	id, err := strconv.ParseInt(string(value), 10, 64)
	if err != nil {
		return 0
	}
	return max(id, 0)
}

// RaiseCounters raises the counters of tables to at least ids. It adds the difference, so that it can't conflict.
func RaiseCounters(ctx context.Context, db model.DB, ids map[string]int64) error {
	for _, table := range slices.Sorted(maps.Keys(ids)) {
		item, err := db.Get(ctx, CounterKey(table))
		if errors.Is(err, model.ErrNotFound) {
			err = nil
		}
		if missing := ids[table] - LastID(item.Value); err == nil && missing > 0 {
			_, err = db.Txn(once.Request(ctx), model.Do(model.Add(CounterKey(table), missing)))
		}
		if err != nil {
			return fmt.Errorf("raising the ID counter of table %s: %w", table, err)
		}
	}
	return nil
}

// Counters follows one history of a store, and bounds the IDs that its tables have handed out. It ignores deletes,
// because a table that was dropped has used its IDs all the same. It counts a write that may have failed, because that
// only leaves a gap.
type Counters struct {
	highest map[string]int64
	// tables tells counters from other applications' keys of the same name, which go back like any key.
	tables map[string]bool
}

// NewCounters returns the counters of an empty history.
func NewCounters() *Counters {
	return &Counters{highest: map[string]int64{}, tables: map[string]bool{}}
}

// Put notes a version of any key.
func (c *Counters) Put(key, value []byte) {
	if table := CounterOf(key); table != "" {
		c.highest[table] = max(c.highest[table], LastID(value))
	} else if table := HoldOf(key); table != "" {
		c.highest[table] = max(c.highest[table], 0)
	} else if table := tableBefore(key, "/catalog"); table != "" && !c.tables[table] {
		c.tables[table] = IsCatalog(model.Item{Key: key, Value: value})
	}
}

// Txn notes both branches of a transaction.
func (c *Counters) Txn(txn *model.Txn) {
	for i := range txn.Compares {
		if table := HoldOf(txn.Compares[i].Key); table != "" { // NextID needs no catalog.
			c.tables[table] = true
		}
	}
	for _, ops := range [...][]model.Op{txn.Success, txn.Failure} {
		for i := range ops {
			c.op(&ops[i])
		}
	}
}

func (c *Counters) op(op *model.Op) {
	switch op.Kind {
	case model.OpPut:
		c.Put(op.Key, op.Value)
	case model.OpTxn:
		c.Txn(op.Txn)
	case model.OpAdd:
		if table := CounterOf(op.Key); table != "" && op.Delta > 0 {
			c.highest[table] += min(op.Delta, math.MaxInt64-c.highest[table])
		}
	}
}

// Merge adds another history, which may overlap this one.
func (c *Counters) Merge(other *Counters) {
	for table, id := range other.highest {
		c.highest[table] = max(c.highest[table], id)
	}
	for table, is := range other.tables {
		c.tables[table] = c.tables[table] || is
	}
}

// Highest returns the bound of each table that has had a CounterKey or a HoldKey.
func (c *Counters) Highest() map[string]int64 {
	ids := map[string]int64{}
	for table, id := range c.highest {
		if c.tables[table] {
			ids[table] = id
		}
	}
	return ids
}
