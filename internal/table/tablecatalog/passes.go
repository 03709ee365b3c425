package tablecatalog

import (
	"bytes"
	"context"
	"maps"
	"slices"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// pass is the record of a migration. The zero value stands for one that has not begun.
type pass struct {
	position
	// data is the stored value, and revision its mod revision.
	data     []byte
	revision model.Revision
	// damaged is set if data can't be decoded. No program can read the table then, so no mark depends on it.
	damaged bool
}

// position is how far a pass has come.
type position struct {
	Next []byte `msgpack:"next"`
	Done bool   `msgpack:"done"`
}

func (p position) hasPassed(rowKey []byte) bool { return p.Done || bytes.Compare(rowKey, p.Next) < 0 }

func (p position) isBefore(other position) bool {
	return !p.Done && (other.Done || bytes.Compare(p.Next, other.Next) < 0)
}

func (p position) equal(other position) bool { return !p.isBefore(other) && !other.isBefore(p) }

// at returns the record of the same pass with a row key as the next one.
func (p pass) at(next []byte) (_ pass, err error) {
	var fields map[string]msgpack.RawMessage
	if err := msgpack.Unmarshal(p.data, &fields); err != nil {
		return pass{}, err
	}
	delete(fields, "done")
	delete(fields, "finished")
	if fields["next"], err = msgpack.Marshal(next); err != nil {
		return pass{}, err
	}
	data, err := msgpack.Marshal(fields)
	return pass{position: position{Next: next}, data: data}, err
}

// Passes has the records of a table's migrations, by name.
type Passes map[string]pass

// Add adds a record. Its key must be one that Classify takes for a migration's.
func (p Passes) Add(record model.Item) {
	r := pass{data: append([]byte{}, record.Value...), revision: record.ModRevision}
	var fields map[string]msgpack.RawMessage
	if msgpack.Unmarshal(r.data, &fields) != nil || fields == nil || msgpack.Unmarshal(r.data, &r.position) != nil {
		r.position = position{}
		r.damaged = true
	}
	p[string(splitKey(record.Key).rest)] = r
}

// Ranger reads keys, as a store does.
type Ranger interface {
	// Range returns one page.
	Range(context.Context, model.RangeOptions) (model.RangeResult, error)
}

// ReadPasses returns the records of a table at a revision.
func ReadPasses(ctx context.Context, store Ranger, table string, revision model.Revision) (Passes, error) {
	all := Passes{}
	opts := model.RangeOptions{From: migrationPrefix(table), To: markKey(table, nil), Revision: revision}
	_, err := scanRange(ctx, store.Range, opts, func(item model.Item) {
		if splitKey(item.Key).isMigration() {
			all.Add(item)
		}
	})
	return all, err
}

// names returns the migrations that either side records, except those with a damaged record.
func (p Passes) names(other Passes) []string {
	all := slices.AppendSeq(slices.Collect(maps.Keys(p)), maps.Keys(other))
	slices.Sort(all)
	isDamaged := func(name string) bool { return p[name].damaged || other[name].damaged }
	return slices.DeleteFunc(slices.Compact(all), isDamaged)
}

func (p Passes) has(name string) bool { return p[name].data != nil }

// isAheadOf reports whether p has a migration that other lacks, or in which it has come further.
func (p Passes) isAheadOf(other Passes) bool {
	return slices.ContainsFunc(p.names(other), func(name string) bool {
		return !other.has(name) || other[name].isBefore(p[name].position)
	})
}

func (p Passes) equal(other Passes) bool { return !p.isAheadOf(other) && !other.isAheadOf(p) }

// hasHad reports whether a row with a mark has had a migration.
func (p Passes) hasHad(name string, rowKey []byte, mark RowMark) bool {
	return mark.hasHad(name, p[name].hasPassed(rowKey))
}

// carry returns the mark that says about a row, beside the records to, what mark says beside p. If moving is set, the
// result stays true when a pass of to advances.
func (p Passes) carry(rowKey []byte, mark RowMark, to Passes, moving bool) RowMark {
	for _, name := range p.names(to) {
		had := p.hasHad(name, rowKey, mark)
		isSame := p.has(name) == to.has(name) && p[name].equal(to[name].position)
		isConditional := len(mark.Lacks[name]) > 0 && slices.Contains(mark.Owes, name) // No record can say that.
		if isConditional || (isSame && !moving) {
			continue
		}
		passed := to[name].hasPassed(rowKey)
		mayBePassed := passed || (moving && to.has(name))
		mark.Has = withName(mark.Has, name, had && !passed)
		mark.Owes = withName(mark.Owes, name, !had && mayBePassed)
	}
	return mark
}

// withName returns names with or without one. It does not modify its argument.
func withName(names []string, name string, present bool) []string {
	switch i := slices.Index(names, name); {
	case present && i < 0:
		return append(slices.Clone(names), name)
	case !present && i >= 0:
		return slices.Delete(slices.Clone(names), i, i+1)
	}
	return names
}

// parseStoredMark is ParseRowMark for a mark that may be nil.
func parseStoredMark(data, value []byte) (RowMark, error) {
	if data == nil {
		return RowMark{}, nil
	}
	return ParseRowMark(data, value)
}

// CarryMark returns the stored mark that says about a row, beside the records to, what mark says beside p. A row that
// needs no mark has nil.
func (p Passes) CarryMark(row model.Item, mark []byte, to Passes) ([]byte, error) {
	return p.carryMark(row, mark, to, false)
}

func (p Passes) carryMark(row model.Item, data []byte, to Passes, moving bool) ([]byte, error) {
	mark, err := parseStoredMark(data, row.Value)
	if err != nil {
		return data, nil // A damaged mark stays with its row, whose reads fail.
	}
	next := p.carry(splitKey(row.Key).rest, mark, to, moving)
	switch {
	case next.IsEmpty():
		return nil, nil
	case slices.Equal(next.Owes, mark.Owes) && slices.Equal(next.Has, mark.Has):
		return data, nil
	}
	return next.Marshal(row.Value)
}

// SameMeaning reports whether a row needs the same migrations with a stored mark beside p, as with otherMark beside
// other. Either mark may be nil.
func (p Passes) SameMeaning(row model.Item, mark []byte, other Passes, otherMark []byte) bool {
	a, err := parseStoredMark(mark, row.Value)
	b, otherErr := parseStoredMark(otherMark, row.Value)
	if err != nil || otherErr != nil || len(a.Updates)+len(b.Updates) > 0 {
		return bytes.Equal(mark, otherMark) && p.equal(other)
	}
	rowKey := splitKey(row.Key).rest
	return !slices.ContainsFunc(slices.Concat(p.names(other), a.Has, b.Has), func(name string) bool {
		return p.hasHad(name, rowKey, a) != other.hasHad(name, rowKey, b)
	})
}
