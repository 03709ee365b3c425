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
// migrates it. A row that has had a migration whose record is gone returns with a mark that says so.
// docs/internals/format/keys.md has the formats.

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

// passesOf returns the migrations as they were when a row was last in its table.
func (p *plan) passesOf(t *table, key []byte) (passes, error) {
	if len(t.stages) == 0 {
		return t.passesThen, nil
	}
	r, err := p.trace.notes.removal(key)
	if i := slices.IndexFunc(t.stages, func(s stage) bool { return r.revision < s.until }); i >= 0 {
		return t.stages[i].passes, err
	}
	return t.passesThen, err
}

// markFor returns the mark with which a row returns, given the one that it had. Either may be nil.
func (p *plan) markFor(t *table, row *model.Item, past []byte) ([]byte, error) {
	then, err := p.passesOf(t, row.Key)
	if then.equal(t.passesNow) || err != nil {
		return past, err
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
	all := passes{}
	maps.Copy(all, then)
	maps.Copy(all, t.passesNow)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		switch rowKey := t.rowKey(row.Key); {
		case slices.Contains(mark.Has, name), slices.Contains(mark.Owes, name):
		case !then[name].hasPassed(rowKey):
			// Also if the pass has yet to reach the row, because it may do so before the row is written.
			mark.Owes = append(mark.Owes, name)
		case !t.passesNow[name].hasPassed(rowKey):
			mark.Has = append(mark.Has, name)
		}
	}
	if len(mark.Owes)+len(mark.Has) == 0 {
		return past, nil
	}
	mark.Digest = digest[:16]
	return codec.Marshal(&mark)
}
