package suite

import (
	"context"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/report"
)

func mirrorLoad() workload {
	const about = "A mirror loads this many keys of 16 bytes with values of 128 bytes: the time until its first " +
		"snapshot, and the memory that it then holds per key."
	return workload{
		Workload: describe("mirror", "Loading a mirror", about, report.BySize, report.Duration),
		kinds:    []load.Kind{load.Put, load.Txn, load.Mirror},
		shapes:   []load.Shape{load.OneNode, load.OneNodeRemote},
		points:   sizes(100_000, 1_000_000), valueBytes: smallValue, fresh: true, long: true, measure: measureMirror,
	}
}

// measureMirror fills a store and loads a mirror of it.
func measureMirror(ctx context.Context, c *cell, p report.Point) (load.Measure, error) {
	return c.withKeys(ctx, p, func(cluster load.Cluster) (load.Measure, error) { return c.loadMirror(ctx, cluster, p) })
}

func (c *cell) loadMirror(ctx context.Context, cluster load.Cluster, p report.Point) (m load.Measure, err error) {
	mirrorer, ok := cluster.(load.Mirrorer)
	if !ok {
		return m, load.ErrUnsupported
	}
	var bytesPerKey []float64
	m, err = c.repeat(ctx, p, func(ctx context.Context) (time.Duration, error) {
		began := time.Now()
		keys, release, err := mirrorer.Mirror(ctx)
		if err != nil {
			return 0, err
		}
		elapsed := time.Since(began)
		load.HeldMemory() // Buffer pools take two collections to empty.
		with := load.HeldMemory()
		release()
		bytesPerKey = append(bytesPerKey, (float64(with)-float64(load.HeldMemory()))/float64(p.Size))
		if uint64(keys) != p.Size {
			return 0, fmt.Errorf("expected %d keys in the mirror, found %d", p.Size, keys)
		}
		return elapsed, nil
	})
	if err == nil {
		m.Values[string(report.MirrorMemory)] = report.SpreadOf(bytesPerKey).Median
	}
	return m, err
}
