package paging

import (
	"errors"
	"math/rand/v2"
	"sync"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

const (
	// maxShares keeps the shares of a fetch large, because each read begins with a search in its stream's index.
	maxShares = 16
	// maxReaders is how many reads of a fetch run at once, which hides their disk reads or round trips.
	maxReaders = 8
)

// ReadStream reads a page for Fetch. alone is true until a page has had messages. Later calls are concurrent.
type ReadStream func(name string, opts model.StreamReadOptions, alone bool) (model.StreamPage, error)

// Fetch reads at the ready cursors, by the rule of model.StreamWaitOptions.MaxBytes. A deletion or a trim is
// reported for its cursor. Any other failure ends the fetch, and is returned only if there is nothing else to return.
// Its cursor stays ready, so a lasting failure is reported when that cursor comes first.
func Fetch(opts model.StreamWaitOptions, ready []int, read ReadStream) ([]model.StreamFetch, error) {
	if opts.MaxBytes == 0 || len(ready) == 0 {
		return nil, nil
	}
	budget := min(opts.MaxBytes, kvlimit.MaxPageBytes)
	f := &fetch{opts: opts, ready: ready, read: read, left: budget, leastShare: max(budget/maxShares, 1)}
	f.first = rand.IntN(len(ready)) // From a fixed start, a busy stream would starve those after it.
	for f.left == budget && f.readNext(true) {
	}
	var readers sync.WaitGroup
	for range min(maxReaders, len(ready)-f.turns) {
		readers.Go(func() {
			for f.readNext(false) {
			}
		})
	}
	readers.Wait()
	if len(f.fetched) == 0 {
		return nil, f.err
	}
	return f.fetched, nil
}

// fetch is what the readers of one call of Fetch share.
type fetch struct {
	opts  model.StreamWaitOptions
	ready []int
	first int
	read  ReadStream

	mu    sync.Mutex
	turns int
	// left is the budget less what was fetched. claimed is the part of it that running reads have.
	left, claimed int
	leastShare    int
	fetched       []model.StreamFetch
	err           error
}

// readNext reads at the next cursor. It returns false if there is none, or no budget for it.
func (f *fetch) readNext(alone bool) bool {
	i, share := f.claim()
	if share <= 0 {
		return false
	}
	cursor := f.opts.Cursors[i]
	page, err := f.read(cursor.Stream, model.StreamReadOptions{
		Offset: cursor.Offset, Generation: cursor.Generation, Seen: f.opts.Seen, MaxBytes: share,
	}, alone)
	f.settle(model.StreamFetch{Cursor: i, Messages: page.Messages, Err: err}, share)
	return true
}

func (f *fetch) claim() (cursor, share int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	free, waiting := f.left-f.claimed, len(f.ready)-f.turns
	if free <= 0 || waiting == 0 || f.err != nil {
		return 0, 0
	}
	if free < f.leastShare && f.claimed > 0 {
		return 0, 0 // The running reads may return a part of their shares, so the last reader takes the rest.
	}
	cursor = f.ready[(f.first+f.turns)%len(f.ready)]
	share = min(max(free/waiting, f.leastShare), free)
	f.turns++
	f.claimed += share
	return cursor, share
}

// settle ends a claim with the result of its read.
func (f *fetch) settle(result model.StreamFetch, share int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.claimed -= share
	kept := 0
	for ; kept < len(result.Messages) && f.left > 0; kept++ { // Other reads may have exceeded their shares.
		f.left -= result.Messages[kept].Size()
	}
	_, removed := errors.AsType[*model.OffsetError](result.Err)
	switch {
	case kept > 0:
		result.Messages = result.Messages[:kept]
		f.fetched = append(f.fetched, result)
		f.leastShare = max(f.leastShare, result.Messages[0].Size()) // so that few reads exceed theirs
	case removed, errors.Is(result.Err, model.ErrStreamDeleted):
		f.fetched = append(f.fetched, result)
	case errors.Is(result.Err, model.ErrNoStream): // A deletion is no event for a cursor without a generation.
	case result.Err != nil:
		f.err = result.Err
	}
}
