package txscope

import (
	"bytes"
	"context"
	"errors"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Read is a read of keys or of a range, with reusable memory for its result. A replica in this process copies the
// items straight from its engine, and holds nothing once it returns. Any other DB serves a Read by a request.
//
// The zero value is ready for use. It is not safe for concurrent use.
type Read struct {
	// Keys are the valid keys to read. If there are none, Range is read, without regard to its Revision and Level.
	Keys  [][]byte
	Range model.RangeOptions
	// Result is valid until the next use of the Read. For Keys it has only a Revision, and Items for the first keys: at
	// least one, and none that begins after MaxReadBytes. That of a missing key is zero.
	Result model.RangeResult

	// data is the latest block of memory for keys and values. Its length is the part that is in use.
	data []byte
}

const (
	// MaxReadBytes is about how much a Read of keys returns, which keeps the engine's view short.
	MaxReadBytes = 256 << 10
	// minBlockBytes holds a usual row or catalog.
	minBlockBytes = 2 << 10
	// Reset keeps up to maxKeptBytes for keys and values, and memory for up to maxKeptItems.
	maxKeptBytes = 2 * MaxReadBytes
	maxKeptItems = 4096
)

// Local is a DB that can serve a Read without a request.
type Local interface {
	// ReadInto is Read.From.
	ReadInto(ctx context.Context, r *Read, at model.GetOptions) error
	// EntryLimit is the function of that name.
	EntryLimit() int
}

// localOf returns nil for a wrapper, even if that embeds a store, because it has to see every read.
func localOf(db model.DB) Local {
	switch db := db.(type) {
	case Router:
		if db.IsEmbedded() {
			return db
		}
	case interface{ localFor(any) Local }:
		return db.localFor(db)
	}
	return nil
}

// IsLocal reports whether a Read from db is likely to need no request.
func IsLocal(db model.DB) bool { return localOf(db) != nil }

// From reads from db at a level and a revision, with the errors of DB.Range.
func (r *Read) From(ctx context.Context, db model.DB, at model.GetOptions) error {
	if local := localOf(db); local != nil {
		return local.ReadInto(ctx, r, at)
	}
	return r.Request(ctx, db, at)
}

// Request is From by one request. Of Keys, it reads only the first.
func (r *Read) Request(ctx context.Context, db model.DB, at model.GetOptions) (err error) {
	r.Reset()
	if len(r.Keys) > 0 {
		return r.SetFirst(db.GetWith(ctx, bytes.Clone(r.Keys[0]), at)) // A wrapper may keep its arguments.
	}
	opts := r.RangeAt(at)
	opts.From = bytes.Clone(opts.From)
	opts.To = bytes.Clone(opts.To)
	page, err := db.Range(ctx, opts)
	page.Items = append(r.Result.Items, page.Items...)
	r.Result = page
	return err
}

// RangeAt returns the range to read.
func (r *Read) RangeAt(at model.GetOptions) model.RangeOptions {
	opts := r.Range
	opts.Revision = at.Revision
	opts.Level = at.Level
	return opts
}

// SetFirst makes the outcome of a get of the first key the result. REQUIRES: Reset.
func (r *Read) SetFirst(result model.GetResult, err error) error {
	if errors.Is(err, model.ErrNotFound) {
		result.Item = model.Item{}
	} else if err != nil {
		return err
	}
	r.Result.Revision = result.Revision
	r.Result.Items = append(r.Result.Items, result.Item)
	r.Bytes(len(result.Item.Key) + len(result.Item.Value)) // If the item didn't fit into Spare, the next one will.
	return nil
}

// SetEmpty sets the result that a store has at revision 0, which it can't be asked for.
func (r *Read) SetEmpty() {
	r.Reset()
	if len(r.Keys) > 0 {
		r.Result.Items = append(r.Result.Items, model.Item{})
	}
}

// Reset drops the result, and makes its memory available again.
func (r *Read) Reset() {
	items := r.Result.Items
	clear(items)
	if cap(items) > maxKeptItems {
		items = nil
	}
	if cap(r.data) > maxKeptBytes {
		r.data = nil
	}
	r.Result = model.RangeResult{Items: items[:0]}
	r.data = r.data[:0]
}

// Spare returns the unused memory, as a buffer for Store.GetInto.
func (r *Read) Spare() []byte { return r.data[len(r.data):] }

// Bytes returns an empty slice with a capacity of n, for a key and a value of the result. If r is nil, or n is too
// large to keep, it returns nil.
func (r *Read) Bytes(n int) []byte {
	if r == nil || n > maxKeptBytes {
		return nil
	}
	if n > cap(r.data)-len(r.data) { // Earlier items stay in their block.
		r.data = make([]byte, 0, min(max(2*cap(r.data), n, minBlockBytes), maxKeptBytes))
	}
	start := len(r.data)
	r.data = r.data[:start+n]
	return r.data[start : start : start+n]
}
