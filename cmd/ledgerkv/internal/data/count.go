package data

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
	"github.com/ledgerkv/ledgerkv/internal/api/backup"
	"github.com/ledgerkv/ledgerkv/internal/api/scan/paging"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// countAtOnce counts up to limit keys, or all if it is 0, in a single request.
func countAtOnce(
	ctx context.Context, store paging.Store, opts client.RangeOptions, limit uint64,
) (backup.Found, error) {
	opts.Limit = int(min(limit, math.MaxInt32))
	r, err := store.Range(ctx, opts)
	return backup.Found{Revision: uint64(r.Revision), Count: uint64(r.Count), More: r.More}, err
}

// countKeys is countAtOnce for a cluster. A single request is fastest, but a node that counts can't be told from one
// that hangs. So if that request takes longer than patience, the keys are also counted in pages, at one revision, and
// the first result is returned.
func countKeys(
	ctx context.Context, store paging.Store, w *connect.Work, opts client.RangeOptions, limit uint64,
	patience time.Duration,
) (backup.Found, error) {
	type outcome struct {
		found backup.Found
		err   error
	}
	paged := make(chan outcome, 1)
	single, cancelSingle := context.WithCancel(ctx)
	defer cancelSingle()
	pages := opts
	pages.CountOnly = false
	pages.KeysOnly = true
	begun := false
	asked := time.Now()
	defer w.Poll(ctx, func(ctx context.Context) {
		if begun || time.Since(asked) < patience {
			return
		}
		begun = true
		found, err := readPages(ctx, store, w, "counted", pages, limit, func(model.Item) error { return nil })
		paged <- outcome{found, err}
		if err == nil {
			cancelSingle()
		}
	})()

	found, err := countAtOnce(single, store, opts, limit)
	if err == nil {
		return found, nil
	}
	if single.Err() == nil && !errors.Is(err, context.DeadlineExceeded) {
		return backup.Found{}, err
	}
	select {
	case o := <-paged:
		return o.found, o.err
	case <-ctx.Done():
		return backup.Found{}, err
	}
}

// readPages is backup.Pages with a report of each page. did is the report's verb, such as "read".
func readPages(
	ctx context.Context, store paging.Store, w *connect.Work, did string, opts client.RangeOptions, limit uint64,
	visit func(model.Item) error,
) (backup.Found, error) {
	return backup.Pages(ctx, &reportingStore{store: store, work: w, did: did}, opts, limit, visit)
}

// reportingStore reports the pages of one scan as progress.
type reportingStore struct {
	store paging.Store
	work  *connect.Work
	did   string
	keys  int
}

// Range implements paging.Store.
func (s *reportingStore) Range(ctx context.Context, opts client.RangeOptions) (model.RangeResult, error) {
	page, err := s.store.Range(ctx, opts)
	if len(page.Items) > 0 { // The renewals of a paging.Hold run concurrently. They are empty, and no progress.
		s.keys += len(page.Items)
		s.work.Progress("%s %d keys", s.did, s.keys)
	}
	return page, err
}
