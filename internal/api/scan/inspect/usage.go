package inspect

import (
	"bytes"
	"cmp"
	"context"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/scan/paging"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// usagePageBytes is how much of a store one request for its usage reads.
const usagePageBytes = 1 << 20

// ValidateUsage returns why a request is invalid, or nil.
func ValidateUsage(a *rpc.UsageArgs) error {
	switch {
	case len(a.Delimiter) == 0:
		return rpc.BadRequest("delimiter", "expected at least one byte, found none")
	case a.Depth < 1:
		return rpc.BadRequest("depth", "expected 1 or more, found %d", a.Depth)
	case a.Limit < 1 || a.Limit > MaxRows:
		return rpc.BadRequest("limit", "expected 1 to %d, found %d", MaxRows, a.Limit)
	case len(a.From) > 0 && !bytes.HasPrefix(a.From, a.Prefix):
		return rpc.BadRequest("from", "expected a key with the prefix")
	}
	return cmp.Or(model.RangeOptions{Prefix: a.Prefix}.Validate(), model.RangeOptions{From: a.From}.Validate())
}

// UsagePage summarizes one page of a replica's keys. REQUIRES: a is valid.
func UsagePage(ctx context.Context, store paging.Store, a *rpc.UsageArgs) (*rpc.UsageResult, error) {
	opts := model.RangeOptions{From: a.Prefix, To: model.PrefixEnd(a.Prefix), MaxBytes: usagePageBytes,
		Revision: model.Revision(a.Revision), Level: model.Local}
	if len(a.From) > 0 {
		opts.From = a.From
	}
	page, err := store.Range(ctx, opts)
	if err != nil {
		return nil, err
	}
	out := &rpc.UsageResult{Revision: uint64(page.Revision), Keys: uint64(len(page.Items))}
	var rows []rpc.UsageRow
	for i := range page.Items {
		row := rowOf(&page.Items[i], a)
		out.Bytes += row.Bytes
		rows = appendRow(rows, row)
	}
	if n := len(rows); n > a.Limit+2 {
		between := largest(rows[1:n-1], a)
		slices.SortFunc(between, func(x, y rpc.UsageRow) int { return bytes.Compare(x.Prefix, y.Prefix) })
		rows = slices.Concat(rows[:1], between, rows[n-1:])
	}
	out.Rows = rows
	if page.More && len(page.Items) > 0 {
		out.Next = append(bytes.Clone(page.Items[len(page.Items)-1].Key), 0)
	}
	return out, nil
}

// rowOf returns the row of one item. All keys of a row are adjacent in the store.
func rowOf(item *model.Item, a *rpc.UsageArgs) rpc.UsageRow {
	row := rpc.UsageRow{Prefix: item.Key, Keys: 1, Bytes: uint64(len(item.Key) + len(item.Value))}
	end := len(a.Prefix)
	for range a.Depth {
		i := bytes.Index(item.Key[end:], a.Delimiter)
		if i < 0 {
			row.IsKey = true
			return row
		}
		end += i + len(a.Delimiter)
	}
	row.Prefix = item.Key[:end]
	return row
}

// appendRow appends a row, or adds it to the last one if that has the same prefix.
func appendRow(rows []rpc.UsageRow, row rpc.UsageRow) []rpc.UsageRow {
	if n := len(rows) - 1; n >= 0 && bytes.Equal(rows[n].Prefix, row.Prefix) {
		rows[n].Keys, rows[n].Bytes = rows[n].Keys+row.Keys, rows[n].Bytes+row.Bytes
		return rows
	}
	return append(rows, row)
}

// largest sorts rows by descending size, and returns the first a.Limit.
func largest(rows []rpc.UsageRow, a *rpc.UsageArgs) []rpc.UsageRow {
	slices.SortFunc(rows, func(x, y rpc.UsageRow) int {
		if a.ByKeys && x.Keys != y.Keys {
			return cmp.Compare(y.Keys, x.Keys)
		}
		if x.Bytes != y.Bytes {
			return cmp.Compare(y.Bytes, x.Bytes)
		}
		return bytes.Compare(x.Prefix, y.Prefix)
	})
	return rows[:min(len(rows), a.Limit)]
}

// Usage returns the totals below a prefix and its largest prefixes, at one revision. It gets one page
// at a time from read, and then calls progress with the totals so far.
func Usage(
	a rpc.UsageArgs, read func(*rpc.UsageArgs) (*rpc.UsageResult, error), progress func(keys, bytes uint64),
) (rpc.UsageResult, error) {
	var sum rpc.UsageResult
	for {
		page, err := read(&a)
		if err != nil {
			return rpc.UsageResult{}, err
		}
		sum.Revision, sum.Keys, sum.Bytes = page.Revision, sum.Keys+page.Keys, sum.Bytes+page.Bytes
		for _, row := range page.Rows {
			sum.Rows = appendRow(sum.Rows, row)
		}
		if len(page.Next) == 0 {
			sum.Rows = largest(sum.Rows, &a)
			return sum, nil
		}
		if n := len(sum.Rows) - 1; n > a.Limit { // The last row may continue.
			sum.Rows = append(largest(sum.Rows[:n], &a), sum.Rows[n])
		}
		a.From, a.Revision = page.Next, page.Revision
		progress(sum.Keys, sum.Bytes)
	}
}
