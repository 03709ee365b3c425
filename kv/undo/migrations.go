package undo

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/paging"
	"github.com/ledgerkv/ledgerkv/internal/table/rowcodec"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// A row that was missing while a migration passed returns with a mark that it owes that migration. Its next reader then
// migrates it. docs/internals/format/keys.md has the formats.

// pass is how far a migration has come. The zero value stands for one that has not begun.
type pass struct {
	Next []byte `msgpack:"next"`
	Done bool   `msgpack:"done"`
}

func (p pass) hasPassed(rowKey []byte) bool { return p.Done || bytes.Compare(rowKey, p.Next) < 0 }

// passes has a table's migrations by name.
type passes map[string]pass

func (p passes) equal(other passes) bool {
	return maps.EqualFunc(p, other, func(a, b pass) bool { return a.Done == b.Done && bytes.Equal(a.Next, b.Next) })
}

func readPasses(ctx context.Context, store paging.Store, table string, revision model.Revision) (passes, error) {
	prefix := table + "/migration/"
	records := newCursor(store, model.Span{From: []byte(prefix), To: []byte(prefix + tablecatalog.MarksDir)}, revision)
	all := passes{}
	for item, err := range records.all(ctx) {
		if err != nil {
			return nil, err
		}
		var p pass
		// No program can read the table if a record is damaged, so nothing depends on what it is taken for.
		_, _ = rowcodec.Msgpack(reflect.TypeFor[pass]()).Unmarshal(item.Value, &p)
		all[string(item.Key[len(prefix):])] = p
	}
	return all, nil
}

type rowMark struct {
	Owes   []string            `msgpack:"owes,omitempty"`
	Has    []string            `msgpack:"has,omitempty"`
	Lacks  map[string][]string `msgpack:"lacks,omitempty"`
	Digest []byte              `msgpack:"digest,omitempty"`
}

// markFor returns the mark with which a row returns, given the one that it had. Either may be nil.
func (t *table) markFor(row *model.Item, past []byte) ([]byte, error) {
	if t.passesThen.equal(t.passesNow) {
		return past, nil
	}
	codec := rowcodec.Msgpack(reflect.TypeFor[rowMark]())
	var mark rowMark
	if past != nil {
		if _, err := codec.Unmarshal(past, &mark); err != nil {
			return nil, fmt.Errorf("undo: reading the migration mark of %.200q: %w", row.Key, err)
		}
	}
	digest := sha256.Sum256(row.Value)
	if !bytes.Equal(mark.Digest, digest[:16]) { // It was about another value.
		mark.Owes = nil
	}
	for _, name := range slices.Sorted(maps.Keys(t.passesNow)) {
		switch rowKey := t.rowKey(row.Key); {
		case t.passesThen[name].hasPassed(rowKey), slices.Contains(mark.Has, name), slices.Contains(mark.Owes, name):
		default: // Also if the pass has yet to reach the row, because it may do so before the row is written.
			mark.Owes = append(mark.Owes, name)
		}
	}
	if len(mark.Owes) == 0 {
		return past, nil
	}
	mark.Digest = digest[:16]
	return codec.Marshal(&mark)
}
