package enginetest

import (
	"bytes"
	"fmt"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

// partCounter is a view or batch that counts keys without reading each.
type partCounter interface {
	CountPart(from, to []byte) (count int, rest []byte, err error)
}

// descender is a batch that reads a range backwards.
type descender interface {
	Descend(from, to []byte, fn func(statemachine.Item) bool) error
}

// eachGetter is a view that reads many keys in one call.
type eachGetter interface {
	GetEach(keys [][]byte, fn func(statemachine.Item) bool) error
}

// prefetcher is an engine that can be told which keys its open batch is about to write.
type prefetcher interface{ Prefetch(keys [][]byte) }

// prefetch announces the keys of about half of the revisions, so that writes run both ways.
func (x *explorer) prefetch(keys [][]byte) {
	announce := x.rng.IntN(2) == 0 // Drawn for every engine, so that a seed means the same for all.
	if e, ok := x.engine.(prefetcher); ok && announce {
		e.Prefetch(keys)
	}
}

// compareEach compares the first limit items of the engine's GetEach, if it has that, with gets of the model.
func compareEach(v viewPair, keys [][]byte, limit int) error {
	view, ok := v.engine.(eachGetter)
	if !ok {
		return nil
	}
	text := func(item statemachine.Item) string {
		if item.Key == nil && item.Mod == 0 { // Callers recognize a missing key by the nil.
			return "missing " + itemText(item)
		}
		return itemText(item)
	}
	var got, want []string
	for _, key := range keys[:min(limit, len(keys))] {
		item, _, err := v.model.Get(key)
		if err != nil {
			return err
		}
		want = append(want, text(item))
	}
	err := view.GetEach(keys, func(item statemachine.Item) bool {
		got = append(got, text(item))
		return len(got) < limit
	})
	what := fmt.Sprintf("get each of %d keys, limit %d at %d", len(keys), limit, v.model.Revision())
	return differLists(what, got, want, err, nil)
}

// leaseReader is a batch that knows the lease of a key without reading its value.
type leaseReader interface {
	LeaseOf(key []byte) (uint64, error)
}

// compareLease compares the engine's LeaseOf, if it has that, with a get of the model.
func compareLease(b, m statemachine.Batch, key []byte) error {
	batch, ok := b.(leaseReader)
	if !ok {
		return nil
	}
	got, gotErr := batch.LeaseOf(key)
	want, _, wantErr := m.Get(key)
	return differ(fmt.Sprintf("lease of %q", key), got, want.Lease, gotErr, wantErr)
}

// countOf counts the keys of a view or batch in [from, to), with CountPart if it has that.
func countOf(source any, from, to []byte) (count int, err error) {
	each := func(statemachine.Item) bool {
		count++
		return true
	}
	switch source := source.(type) {
	case partCounter:
		for {
			part, rest, err := source.CountPart(from, to)
			count += part
			if err != nil || rest == nil {
				return count, err
			}
			if bytes.Compare(rest, from) <= 0 {
				return 0, fmt.Errorf("the part from %q ends at %q, expected a later key", from, rest)
			}
			from = rest
		}
	case statemachine.View:
		err = source.Range(statemachine.RangeOptions{From: from, To: to, KeysOnly: true}, each)
	case statemachine.Batch:
		err = source.Range(from, to, each)
	}
	return count, err
}

// compareCount compares a count of two views, or of two batches. The engine must not keep the bounds.
func compareCount(e, m any, from, to []byte) error {
	ownFrom, ownTo := bytes.Clone(from), bytes.Clone(to)
	got, gotErr := countOf(e, ownFrom, ownTo)
	Spoil(ownFrom)
	Spoil(ownTo)
	want, wantErr := countOf(m, from, to)
	return differ(fmt.Sprintf("count of [%q, %q)", from, to), got, want, gotErr, wantErr)
}

// compareDescending compares the last keys of a range in two batches, if the engine's can read backwards.
func compareDescending(b, m statemachine.Batch, from, to []byte, limit int) error {
	if _, ok := b.(descender); !ok {
		return nil
	}
	scan := func(b statemachine.Batch) (all []string, err error) {
		err = b.(descender).Descend(from, to, func(item statemachine.Item) bool {
			all = append(all, itemText(item))
			return len(all) < limit
		})
		return all, err
	}
	got, gotErr := scan(b)
	want, wantErr := scan(m)
	return differLists(fmt.Sprintf("descending [%q, %q) limit %d", from, to, limit), got, want, gotErr, wantErr)
}
