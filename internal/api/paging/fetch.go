package paging

import (
	"errors"
	"math/rand/v2"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// maxShares keeps the shares of a fetch large, because each read begins with a search in its stream's index.
const maxShares = 16

// Fetch reads at the ready cursors, by the rule of model.StreamWaitOptions.MaxBytes. A deletion or a trim is
// reported for its cursor. Any other failure ends the fetch, and is returned only if there is nothing else to return.
// Its cursor stays ready, so a lasting failure is reported when that cursor comes first.
func Fetch(
	opts model.StreamWaitOptions, ready []int, read func(string, model.StreamReadOptions) (model.StreamPage, error),
) ([]model.StreamFetch, error) {
	if opts.MaxBytes == 0 || len(ready) == 0 {
		return nil, nil
	}
	var fetched []model.StreamFetch
	left := min(opts.MaxBytes, model.MaxPageBytes)
	leastShare := max(left/maxShares, 1)
	first := rand.IntN(len(ready)) // From a fixed start, a busy stream would starve those after it.
	for n := 0; n < len(ready) && left > 0; n++ {
		i := ready[(first+n)%len(ready)]
		cursor := opts.Cursors[i]
		share := max(left/(len(ready)-n), leastShare)
		page, err := read(cursor.Stream, model.StreamReadOptions{
			Offset: cursor.Offset, Generation: cursor.Generation, Seen: opts.Seen, MaxBytes: min(share, left),
		})
		_, removed := errors.AsType[*model.OffsetError](err)
		switch {
		case len(page.Messages) > 0:
			fetched = append(fetched, model.StreamFetch{Cursor: i, Messages: page.Messages})
			for m := range page.Messages {
				left -= page.Messages[m].Size()
			}
		case removed, errors.Is(err, model.ErrStreamDeleted):
			fetched = append(fetched, model.StreamFetch{Cursor: i, Err: err})
		case err == nil, errors.Is(err, model.ErrNoStream): // It was deleted after the wait, and has no generation.
		case len(fetched) == 0:
			return nil, err
		default:
			return fetched, nil
		}
	}
	return fetched, nil
}
