package backup

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/ledgerkv/ledgerkv/internal/api/scan/paging"
	"github.com/ledgerkv/ledgerkv/internal/base/text"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Item is the JSON form of an item.
type Item struct {
	Key            *string `json:"key,omitempty"`
	KeyBase64      *string `json:"key_base64,omitempty"`
	Value          *string `json:"value,omitempty"`
	ValueBase64    *string `json:"value_base64,omitempty"`
	CreateRevision uint64  `json:"create_revision"`
	ModRevision    uint64  `json:"mod_revision"`
	Version        uint64  `json:"version"`
}

// NewItem converts an item, with or without its value.
func NewItem(i model.Item, withValue bool) Item {
	out := Item{CreateRevision: uint64(i.CreateRevision), ModRevision: uint64(i.ModRevision), Version: i.Version}
	out.Key, out.KeyBase64 = text.OrBase64(i.Key)
	if withValue {
		out.Value, out.ValueBase64 = text.OrBase64(i.Value)
	}
	return out
}

// Found summarizes a range: the number of items, the revision, and whether there are more.
type Found struct {
	Revision uint64 `json:"revision"`
	Count    uint64 `json:"count"`
	More     bool   `json:"more"`
}

// Pages visits up to limit items, or all of them if limit is 0, at one revision. It returns that
// revision and their number.
func Pages(
	ctx context.Context, store paging.Store, opts model.RangeOptions, limit uint64,
	visit func(model.Item) error,
) (all Found, err error) {
	var hold paging.Hold
	defer hold.Stop()
	for page, err := range paging.Read(ctx, store, opts, limit) {
		if err != nil {
			return all, err
		}
		if page.More {
			hold.Start(ctx, store, page.Revision)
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
	// Leases lists the leases at or after the revision of the keys. It is called only if a key has a
	// lease. If ok is false, the file has no TTLs, and its keys are restored without leases.
	Leases func(context.Context, model.Revision) (list []model.LeaseStatus, ok bool, err error)
	// HasStreams reports whether the store has streams, at or after a revision. Nil stands for none.
	HasStreams func(context.Context, model.Revision) (bool, error)
	// KeysOnly accepts a store with streams. The file records that it had some, so that a restore can report their loss.
	KeysOnly bool
	// WithoutMajority records that no majority confirmed the state, which may lack acknowledged writes.
	WithoutMajority bool
}

// ErrStreams refuses a backup that would lack the store's streams.
var ErrStreams = errors.New(`the store has streams, whose messages and jobs a backup file can't hold: ` +
	`back up everything with "ledgerkv backup create", or leave the streams out with --keys-only`)

// omitsStreams reports whether the backup lacks streams, and fails if that was not asked for.
func (e *Extras) omitsStreams(ctx context.Context, revision model.Revision) (bool, error) {
	if e.HasStreams == nil {
		return false, nil
	}
	has, err := e.HasStreams(ctx, revision)
	if err == nil && has && !e.KeysOnly {
		err = ErrStreams
	}
	return has, err
}

// leasedItem is an item as a backup has it.
type leasedItem struct {
	Item
	Lease model.LeaseID `json:"lease,omitempty,string"`
}

// Write writes a store's keys and the extras, in ASCII. The file ends with the checksum and a brace, and
// not with a line end, so that every truncation is detected.
func Write(
	ctx context.Context, store paging.Store, level model.ReadLevel, extras Extras, out io.Writer,
) (Found, error) {
	if _, err := extras.omitsStreams(ctx, 0); err != nil {
		return Found{}, err
	}
	sum := newTextSum()
	w := bufio.NewWriterSize(io.MultiWriter(out, sum), 64<<10)
	fmt.Fprintf(w, `{%q: %s, "items": [`, versionMember, version)
	items, before, used := json.NewEncoder(text.ASCIIWriter{To: w}), "\n", leaseTTLs{}
	all, err := Pages(ctx, store, model.RangeOptions{Level: level}, 0, func(item model.Item) error {
		if _, err := w.WriteString(before); err != nil {
			return err
		}
		before = ","
		if item.Lease != 0 {
			used[item.Lease] = 0
		}
		return items.Encode(leasedItem{NewItem(item, true), item.Lease})
	})
	if err != nil {
		return all, err
	}
	// A transaction since the first check may have written a row, and the first job of a new stream.
	omitted, err := extras.omitsStreams(ctx, model.Revision(all.Revision))
	if err != nil {
		return all, err
	}
	fmt.Fprint(w, "], ")
	if len(used) > 0 {
		live, ok, err := extras.Leases(ctx, model.Revision(all.Revision))
		if err != nil {
			return all, fmt.Errorf("listing the leases: %w", err)
		}
		if ok {
			writeLeases(w, used, live)
		}
	}
	if err := writeAccess(w, extras.Access); err != nil {
		return all, err
	}
	if omitted {
		fmt.Fprint(w, `"streams_omitted": true, `)
	}
	if extras.WithoutMajority {
		fmt.Fprint(w, `"without_majority": true, `)
	}
	fmt.Fprintf(w, "\"revision\": %d, \"count\": %d, %q:\n", all.Revision, all.Count, checksumMember)
	if err := w.Flush(); err != nil {
		return all, err
	}
	_, err = fmt.Fprintf(out, "%q}", sum)
	return all, err
}

// StreamsNote is the warning for a backup of a store with streams.
const StreamsNote = `the store has streams, which this file does not include; "backup create" backs them up`

// UnappliedError refuses a backup from a node that has applied only part of its log, and has no leader.
type UnappliedError struct {
	Node, Dir       string
	Applied, Synced uint64
}

// Error implements error.
func (e *UnappliedError) Error() string {
	return fmt.Sprintf("%s has applied the log up to entry %d, its disk holds %d, and it knows no "+
		"leader that could confirm that the rest is committed. Wait for one", e.Node, e.Applied, e.Synced)
}
