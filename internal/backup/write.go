package backup

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"

	"github.com/ledgerkv/ledgerkv/internal/paging"
	"github.com/ledgerkv/ledgerkv/internal/text"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Item is an item as it is written.
type Item struct {
	Key            *string `json:"key,omitempty"`
	KeyBase64      *string `json:"key_base64,omitempty"`
	Value          *string `json:"value,omitempty"`
	ValueBase64    *string `json:"value_base64,omitempty"`
	CreateRevision uint64  `json:"create_revision"`
	ModRevision    uint64  `json:"mod_revision"`
	Version        uint64  `json:"version"`
}

// NewItem gives an item with its value, or without.
func NewItem(i model.Item, withValue bool) Item {
	out := Item{CreateRevision: uint64(i.CreateRevision), ModRevision: uint64(i.ModRevision), Version: i.Version}
	out.Key, out.KeyBase64 = text.OrBase64(i.Key)
	if withValue {
		out.Value, out.ValueBase64 = text.OrBase64(i.Value)
	}
	return out
}

// Found is what a range had: how many items, at which revision, and whether there are more.
type Found struct {
	Revision uint64 `json:"revision"`
	Count    uint64 `json:"count"`
	More     bool   `json:"more"`
}

// Pages visits up to limit items, any number when it is 0, all at one revision, and gives that and
// how many there were.
func Pages(ctx context.Context, store paging.Store, opts model.RangeOptions, limit uint64, visit func(model.Item) error) (all Found, err error) {
	for page, err := range paging.Read(ctx, store, opts, limit) {
		if err != nil {
			return all, err
		}
		all.Revision, all.More = uint64(page.Revision), page.More
		all.Count += uint64(len(page.Items))
		for _, item := range page.Items {
			if err := visit(item); err != nil {
				return all, err
			}
		}
	}
	return all, nil
}

// Extras is what a backup holds besides the keys.
type Extras struct {
	// Access has the users, roles, tokens and quotas. If it is nil, they are left out.
	Access *access.State
	// StreamsOmitted records that the store had streams, so that a restore can report their loss.
	StreamsOmitted bool
}

// Write writes a store's keys and the extras. The count comes last, so a file without one is truncated.
func Write(
	ctx context.Context, store paging.Store, level model.ReadLevel, extras Extras, out io.Writer,
) (Found, error) {
	w := bufio.NewWriter(out)
	items := json.NewEncoder(w)
	before := `{"items": [`
	all, err := Pages(ctx, store, model.RangeOptions{Level: level}, 0, func(item model.Item) error {
		if _, err := w.WriteString(before + "\n"); err != nil {
			return err
		}
		before = ","
		return items.Encode(NewItem(item, true))
	})
	if err != nil {
		return all, err
	}
	if all.Count > 0 {
		before = ""
	}
	fmt.Fprintf(w, "%s], ", before)
	if err := writeAccess(w, extras.Access); err != nil {
		return all, err
	}
	if extras.StreamsOmitted {
		fmt.Fprint(w, `"streams_omitted": true, `)
	}
	fmt.Fprintf(w, "\"revision\": %d, \"count\": %d}\n", all.Revision, all.Count)
	return all, w.Flush()
}
