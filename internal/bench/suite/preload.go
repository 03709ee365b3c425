package suite

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/report"
)

const (
	// fillers is how many callers fill a store.
	fillers = 256
	// A store of manyToFill keys or more is filled with transactions of fillBatch keys each, if the
	// system has them. That produces a different log, which matters to no workload on such a large
	// store.
	manyToFill = 500_000
	fillBatch  = 64
	// historyPuts is the number of small puts that fill the default history of 128 MiB, and half of it again.
	historyPuts = 1_400_000
	// fillTries is how many times a failing operation is tried, with pauses in between.
	fillTries = 20
	fillPause = 100 * time.Millisecond
)

// preload puts every key of the traffic once, or appends as many entries.
func (c *cell) preload(ctx context.Context, cluster load.Cluster, t *traffic, p report.Point) error {
	if err := c.tell(message{Point: p, Doing: fmt.Sprintf("filling, %d", t.keys)}); err != nil {
		return err
	}
	f := filler{
		cluster: cluster, log: c.work.setup.Log, keys: t.keys, groups: t.groups, valueBytes: t.valueBytes,
		seed: c.Seed,
	}
	f.batch, f.kind, f.streams = 1, c.work.preloadKind, t.streams
	bulk := t.keys >= manyToFill || c.BulkFill || slices.Contains(c.work.kinds, load.Apply)
	if info := c.system.Info(); bulk && !f.log && f.kind == "" && info.Can(c.Shape, load.Txn) {
		f.batch = fillBatch
	}
	return f.fill(ctx)
}

// fillHistory overwrites the traffic's keys with small values, so that old versions are removed from then on.
// Transactions do that in seconds, however slow the workload's own writes are.
func (c *cell) fillHistory(ctx context.Context, cluster load.Cluster, t *traffic, p report.Point) error {
	if err := c.tell(message{Point: p, Doing: "filling the history"}); err != nil {
		return err
	}
	for left := scaled(historyPuts, c.Scale); left > 0; {
		f := filler{cluster: cluster, keys: min(left, max(t.keys, manyKeys)), batch: fillBatch,
			valueBytes: smallValue, seed: c.Seed + left}
		if err := f.fill(ctx); err != nil {
			return err
		}
		left -= f.keys
	}
	return nil
}

// filler fills a store or a log.
type filler struct {
	cluster       load.Cluster
	log           bool
	kind          load.Kind // of a single write, by default load.Put
	first, keys   uint64    // numbers [first, first+keys)
	groups, batch int
	streams       int
	valueBytes    int
	lease         load.Lease // of all keys
	seed          uint64
	next          atomic.Uint64
	// sorted, if set, makes transactions write the keys in about their order; see load.SortedKeys.
	sorted func(position uint64) []byte
}

// fill blocks until everything is written. It fails if an operation keeps failing.
func (f *filler) fill(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	errs := make([]error, min(fillers, f.keys))
	var all sync.WaitGroup
	for i := range errs {
		all.Go(func() {
			if errs[i] = f.work(ctx, i); errs[i] != nil {
				cancel()
			}
		})
	}
	all.Wait()
	for _, err := range errs {
		if err != nil && !errors.Is(err, context.Canceled) {
			return err
		}
	}
	return ctx.Err()
}

func (f *filler) work(ctx context.Context, worker int) error {
	rng := rand.New(rand.NewPCG(f.seed+1, uint64(worker)))
	values := load.NewValues(f.valueBytes, rng)
	op := load.Op{Worker: worker, Lease: f.lease}
	for {
		at := f.next.Add(uint64(f.batch)) - uint64(f.batch)
		if at >= f.keys {
			return nil
		}
		op.Value, op.Group = values.Next(), int(at%uint64(max(f.groups, 1)))
		f.prepare(&op, f.first+at, min(uint64(f.batch), f.keys-at))
		if err := f.do(ctx, &op); err != nil {
			return err
		}
	}
}

// do performs an operation, and retries if it fails. During a change of leader an operation may
// fail or have an unknown outcome, and doing it twice does no harm here.
func (f *filler) do(ctx context.Context, op *load.Op) error {
	clock := load.SystemClock()
	for try := 1; ; try++ {
		_, err := f.cluster.Do(ctx, op)
		if err == nil || try == fillTries || errors.Is(err, load.ErrUnsupported) || ctx.Err() != nil {
			return err
		}
		clock.Wait(ctx, clock.Now()+fillPause)
	}
}

// prepare sets op to write n keys or entries, starting at number.
func (f *filler) prepare(op *load.Op, number, n uint64) {
	switch {
	case f.log:
		op.Kind = load.Append
	case f.kind == load.StreamAppend:
		op.Kind, op.Stream, op.Limit = f.kind, streamNames[number%uint64(f.streams)], int(n)
	case f.batch == 1:
		op.Kind, op.Key = cmp.Or(f.kind, load.Put), load.AppendKey(op.Key[:0], number)
	default:
		op.Kind, op.Keys = load.Txn, op.Keys[:0]
		for i := range n {
			op.Keys = append(op.Keys, f.key(number+i))
		}
	}
}

// key returns the key that transactions write as the given number.
func (f *filler) key(number uint64) []byte {
	if f.sorted == nil {
		return load.AppendKey(nil, number)
	}
	// The keys of a transaction have the same value, which would compress if they were neighbors.
	const span = fillers * fillBatch
	within := number % span
	if start := number - within; start+span <= f.keys {
		number = start + within%fillBatch*fillers + within/fillBatch
	}
	return f.sorted(number)
}
