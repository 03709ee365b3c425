package undo

import (
	"bytes"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// rowKeys collects the other keys of a row, as they are to be and as they are.
type rowKeys struct {
	wanted  map[string][]byte
	present map[string]bool
}

// completeRow adds to the edit of a row the keys that go with it. The row was read at the revision seen, and had
// pastLease before the undo chose one.
//
// Only the row is guarded. That is enough because its other keys change only with it, or with the catalog.
func (p *plan) completeRow(ctx context.Context, t *table, e *edit, pastLease model.LeaseID, seen model.Revision) error {
	keys := rowKeys{wanted: map[string][]byte{}, present: map[string]bool{}}
	for _, dir := range []string{"/due/", "/ttl/"} {
		key := append([]byte(t.name+dir), t.rowKey(e.Key)...)
		then, now, err := p.findBoth(ctx, t, t.name+dir, key, seen)
		if err != nil {
			return err
		}
		keys.present[string(key)] = now != nil
		switch {
		case then == nil, e.Past == nil, then.Lease != pastLease: // With another lease, it is left from an earlier row.
		case dir == "/due/" && e.Past.Lease != 0 && !parseDeadline(then).After(time.Now()):
			e.Action = SkipLeaseEnded // It shares a lease with rows that expire later.
			return nil
		case pastLease != 0 && e.Past.Lease == 0: // It is being detached.
		default:
			keys.wanted[string(key)] = then.Value
		}
	}
	for _, x := range t.indexes {
		then, now, err := p.findBoth(ctx, t, x.References(), x.ReferenceKey(t.rowKey(e.Key)), seen)
		if err != nil {
			return err
		}
		if e.Past == nil {
			then = nil
		}
		e.Claims = append(e.Claims, keys.addIndex(x, t.rowKey(e.Key), then, now)...)
	}
	for _, key := range slices.Sorted(maps.Keys(keys.wanted)) {
		e.With = append(e.With, model.Item{Key: []byte(key), Value: keys.wanted[key]})
	}
	for _, key := range slices.Sorted(maps.Keys(keys.present)) {
		if _, stays := keys.wanted[key]; keys.present[key] && !stays {
			e.Without = append(e.Without, []byte(key))
		}
	}
	if !p.opts.DryRun || p.opts.Overwrite || len(e.Claims) == 0 { // Otherwise the write finds out.
		return nil
	}
	free, err := p.cluster.Txn(ctx, model.If(e.claims()...))
	if err == nil && !free.Succeeded {
		e.Action = SkipDuplicate
	}
	return err
}

// addIndex adds a row's keys in an index, given its past and present references, which may be nil. It returns the
// prefixes of the entries of the unique values that the row does not have now.
func (k rowKeys) addIndex(x index, rowKey []byte, then, now *model.Item) (claims [][]byte) {
	reference := string(x.ReferenceKey(rowKey))
	var has tablecatalog.Listing
	if now != nil {
		k.present[reference] = true
		has, _ = x.Listed(*now)
	}
	for _, value := range has.Values {
		key, _ := x.Entry(value, rowKey, has.IsSecond(value))
		k.present[string(key)] = true
	}
	if then == nil {
		return nil
	}
	had, listed := x.Listed(*then)
	if !listed {
		return nil
	}
	next := tablecatalog.Listing{Values: had.Values}
	for _, value := range had.Values {
		if has.IsSecond(value) {
			next.Second = append(next.Second, value)
		}
		if x.unique && !slices.Contains(has.Values, value) {
			claims = append(claims, x.ValuePrefix(value))
		}
		key, data := x.Entry(value, rowKey, has.IsSecond(value))
		k.wanted[string(key)] = bytes.Clone(data)
	}
	k.wanted[reference] = x.AppendListing(k.wanted[reference], next) // Compact indexes share a reference.
	return claims
}

// claims returns comparisons that hold if no other row has one of the row's unique values.
func (e *edit) claims() (compares []model.Compare) {
	for _, prefix := range e.Claims {
		compares = append(compares, model.Count(prefix, model.PrefixEnd(prefix)).Equals(0))
	}
	return compares
}
