package tableview

import (
	"bytes"
	"context"
	"encoding/json"
	"slices"
	"strconv"

	"github.com/ledgerkv/ledgerkv/internal/base/msgpackscan"
	"github.com/ledgerkv/ledgerkv/internal/table/tablekey"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// A row prints the float32 0.1 as 0.1, but an index holds it as the float64 0.10000000149011612. The catalog doesn't
// record an index's width, so its entries decide which of the two a query means.

// widenFloats returns the leading fields of an index value, with each float32 written as the index holds it.
func (s *Selection) widenFloats(ctx context.Context, words []string) ([]string, error) {
	if _, err := s.order.Encode(s.prefix, words); err != nil {
		return words, nil // setBounds reports it.
	}
	words = slices.Clone(words)
	for i, word := range words {
		wide, differs := widen(word)
		if s.order.Classes[i] != tablekey.Float || !differs {
			continue
		}
		exact, err := s.firstRow(ctx, words[:i+1])
		if err != nil {
			return nil, err
		}
		if exact.Key != nil {
			continue
		}
		words[i] = tablekey.Format(wide)
		row, err := s.firstRow(ctx, words[:i+1])
		if err != nil {
			return nil, err
		}
		// A row that prints only the long form has a float64, which is another number than the one asked for.
		if row.Key == nil || (s.t.prints(row, words[i]) && !s.t.prints(row, word)) {
			words[i] = word
		}
	}
	return words, nil
}

// widen returns the float32 that prints as word, and whether there is one that differs from the float64.
func widen(word string) (wide float64, differs bool) {
	wide, err := strconv.ParseFloat(word, 32)
	printsAsWord := err == nil && sameNumber(word, strconv.FormatFloat(wide, 'g', -1, 32))
	return wide, printsAsWord && !sameNumber(word, tablekey.Format(wide))
}

func sameNumber(a, b string) bool {
	x, errA := strconv.ParseFloat(a, 64)
	y, errB := strconv.ParseFloat(b, 64)
	return errA == nil && errB == nil && x == y
}

// firstRow returns the first row whose index value has these leading fields. Its Key is nil if there is none.
func (s *Selection) firstRow(ctx context.Context, words []string) (model.Item, error) {
	from, err := s.order.Encode(s.prefix, words)
	if err != nil {
		return model.Item{}, err
	}
	first := model.RangeOptions{From: from, To: model.PrefixEnd(from), Limit: 1}
	entries, err := s.t.r.Range(ctx, s.Index.keys.Stored(first))
	if err != nil || len(entries.Items) == 0 {
		return model.Item{}, err
	}
	_, rowKey := s.Index.keys.Split(entries.Items[0])
	return s.t.r.get(ctx, s.t.storeKey(rowKey))
}

// prints reports whether a row's JSON has a number.
func (t *Table) prints(row model.Item, number string) bool {
	data, _ := t.JSON(row.Value, msgpackscan.MaxJSONBytes) // A damaged row has none.
	tokens := json.NewDecoder(bytes.NewReader(data))
	tokens.UseNumber()
	for {
		token, err := tokens.Token()
		if err != nil {
			return false
		}
		if n, ok := token.(json.Number); ok && sameNumber(string(n), number) {
			return true
		}
	}
}
