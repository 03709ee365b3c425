package source

import (
	"bytes"
	"iter"
	"math"
	"slices"
	"sync"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// A replica in this process lends a view, from which one call of the store can make several reads that depend on each
// other. Their items are copied into reused memory, and looked at afterwards. So the program's code never runs while
// the store waits.

// IsLocal reports whether a source is likely to lend a view. One with writes to show or reads to track never does.
func IsLocal(from Source) bool {
	_, db := from.Store()
	return txscope.IsLocal(db) && WritableTx(from) == nil
}

// Lend serves a loan at the revision of a source, or fails with txscope.ErrNoView. REQUIRES: IsLocal held for it.
func Lend(from Source, loan *txscope.Loan) error {
	s, ok := from.(*Snapshot)
	switch {
	case !ok:
		return from.Untracked().(untrackedTx).reader().Lend(loan)
	case s.isEmpty():
		return txscope.ErrNoView
	}
	err := txscope.Lend(s.ctx, s.db, loan, s.readPoint())
	if err == nil {
		s.pin(loan.Result.Revision)
	}
	return err
}

// Copies has the result of a read from a view, in memory that its next read reuses. The zero value is ready for use.
type Copies struct {
	// Items have only Key, Value, ModRevision and Lease.
	Items []model.Item

	data []byte
	// A read ends once it has as many items or bytes as it wants.
	wantedItems, wantedBytes int
	// add is copyItem, which would otherwise be allocated for each read.
	add func(*model.Item) bool
}

// maxKeptBytes limits the memory that idle Copies have for keys and values.
const maxKeptBytes = 2 * PageBytes

// Reset drops the items.
func (c *Copies) Reset() {
	if cap(c.data) > maxKeptBytes {
		*c = Copies{}
	}
	clear(c.Items) // They may refer to memory that data has outgrown.
	c.Items = c.Items[:0]
	c.data = c.data[:0]
}

func (c *Copies) begin(items, bytes int) {
	c.Reset()
	c.wantedItems = items
	c.wantedBytes = bytes
	if c.add == nil {
		c.add = c.copyItem
	}
}

func (c *Copies) copyItem(item *model.Item) (more bool) {
	c.Items = append(c.Items, model.Item{})
	if item.Key != nil {
		start := len(c.data)
		c.data = append(append(c.data, item.Key...), item.Value...) // If it grows, earlier items keep their memory.
		split, end := start+len(item.Key), len(c.data)
		copied := &c.Items[len(c.Items)-1]
		copied.Key = c.data[start:split:split]
		copied.Value = c.data[split:end:end]
		copied.ModRevision = item.ModRevision
		copied.Lease = item.Lease
	}
	c.wantedItems--
	c.wantedBytes -= kvlimit.ItemOverheadBytes + len(item.Key) + len(item.Value)
	return c.wantsMore()
}

func (c *Copies) wantsMore() bool { return c.wantedItems > 0 && c.wantedBytes > 0 }

// ReadRange reads the first page of the loan's Range, and describes it in the loan's Result. More is set if keys may
// follow.
func (c *Copies) ReadRange(v txscope.View, loan *txscope.Loan) error {
	opts := &loan.Range
	opts.MaxBytes = PageBytes
	c.begin(opts.Limit, PageBytes)
	if opts.Limit == 0 {
		c.wantedItems = math.MaxInt
	}
	err := v.Range(opts.From, opts.To, opts.Reverse, c.add)
	loan.Result.Count = len(c.Items)
	loan.Result.More = !c.wantsMore()
	return err
}

// ReadKeys reads the first keys: at least one, and none after maxBytes. The item of a missing key is zero.
func (c *Copies) ReadKeys(v txscope.View, keys [][]byte, maxBytes int) error {
	c.begin(len(keys), maxBytes)
	return v.GetEach(keys, c.add)
}

// After returns the part of a range that follows one of its keys.
func After(opts model.RangeOptions, key []byte) model.RangeOptions {
	if opts.Reverse {
		opts.To = bytes.Clone(key)
	} else {
		opts.From = Successor(key)
	}
	return opts
}

// pageReader is the borrower of ScanReused.
type pageReader struct {
	loan txscope.Loan
	page Copies
}

var idlePageReaders = sync.Pool{New: func() any { return new(pageReader) }}

// ReadView implements txscope.Borrower.
func (p *pageReader) ReadView(v txscope.View) error { return p.page.ReadRange(v, &p.loan) }

// ScanReused is from.Scan for the keys in [first, end). A chunk is valid only until the next, and its
// items may have only the fields of Copies.Items.
func ScanReused(from Source, first, end []byte) iter.Seq2[[]model.Item, error] {
	return func(yield func([]model.Item, error) bool) {
		p := idlePageReaders.Get().(*pageReader)
		defer idlePageReaders.Put(p)
		defer p.page.Reset()
		left := model.RangeOptions{From: first, To: end}
		for IsLocal(from) {
			p.loan = txscope.Loan{Borrower: p, Range: left}
			err := Lend(from, &p.loan)
			if err == txscope.ErrNoView {
				break
			}
			if err != nil {
				yield(nil, err)
				return
			}
			items := slices.Clip(p.page.Items)
			if !yield(items, nil) || !p.loan.Result.More {
				return
			}
			left = After(left, items[len(items)-1].Key)
		}
		from.Scan(left)(yield)
	}
}
