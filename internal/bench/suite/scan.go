package suite

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/report"
)

const (
	// emptiedHistory is how long an emptied store keeps its history, and emptiedGrace how much longer it
	// may take to return its space.
	emptiedHistory = 10 * time.Second
	emptiedGrace   = time.Minute
	// afterKeys sorts after every key with load.KeyPrefix.
	afterKeys = "bench0"
)

// deletions are the workloads that fill a store and delete its keys.
func deletions() []workload {
	scan := workload{
		Workload: describe("scan", "Ranges, counts and a large delete",
			"One node holds this many keys with 128-byte values. One caller reads ranges of 100, reads all keys, "+
				"and counts them. After a prefix delete, the time is that of a range with limit 1 across them.",
			report.BySize, report.Duration),
		kinds:  []load.Kind{load.Put, load.Txn, load.Range, load.Count, load.DeletePrefix},
		shapes: []load.Shape{load.OneNode}, points: sizes(100_000, 1_000_000), valueBytes: smallValue,
		fresh: true, long: true, measure: measureScan,
	}
	emptied := scan
	emptied.Workload = describe("emptied", "Space after deleting everything",
		"One node holds this many keys with 128-byte values, and keeps 10 s of history. All keys are deleted: the "+
			"time that takes, and disk and memory use before and 70 s later.", report.BySize, report.Duration)
	emptied.points, emptied.measure = sizes(1_000_000), measureEmptied
	return []workload{scan, emptied}
}

// withKeys starts a cluster with the keys of a point, and measures it.
func (c *cell) withKeys(
	ctx context.Context, p report.Point, measure func(load.Cluster) (load.Measure, error),
) (m load.Measure, err error) {
	cluster, err := c.start(ctx, 1)
	if err != nil {
		return m, err
	}
	defer func() { err = errors.Join(err, c.stop(cluster)) }()
	if err := c.tell(message{Point: p, Doing: fmt.Sprintf("filling, %d", p.Size)}); err != nil {
		return m, err
	}
	f := filler{cluster: cluster, keys: p.Size, batch: fillBatch, valueBytes: c.work.valueBytes, seed: c.Seed}
	if err := f.fill(ctx); err != nil {
		return m, fmt.Errorf("filling: %w", err)
	}
	return measure(cluster)
}

// timed returns how long an operation takes. It fails unless that covers the given number of keys.
func timed(ctx context.Context, cluster load.Cluster, op load.Op, keys uint64) (time.Duration, error) {
	began := time.Now()
	done, err := cluster.Do(ctx, &op)
	if err == nil && uint64(done.Items) != keys {
		err = fmt.Errorf("%s: expected %d keys, found %d", op.Kind, keys, done.Items)
	}
	return time.Since(began), err
}

// measureScan times ranges and counts, and then a range across deleted keys.
func measureScan(ctx context.Context, c *cell, p report.Point) (load.Measure, error) {
	return c.withKeys(ctx, p, func(cluster load.Cluster) (m load.Measure, err error) {
		prefix, values := []byte(load.KeyPrefix), map[string]float64{}
		step := func(f report.Figure, op load.Op, keys uint64) {
			if err != nil {
				return
			}
			m, err = c.repeat(ctx, p, func(ctx context.Context) (time.Duration, error) {
				return timed(ctx, cluster, op, keys)
			})
			values[string(f)] = m.Values[string(report.Duration)]
		}
		step(report.PageTime, load.Op{Kind: load.Range, Key: prefix, Limit: rangeLimit}, min(p.Size, rangeLimit))
		step(report.ScanTime, load.Op{Kind: load.Range, Key: prefix, Limit: int(p.Size)}, p.Size)
		step(report.CountTime, load.Op{Kind: load.Count, Key: prefix}, p.Size)
		if err == nil {
			_, err = timed(ctx, cluster, load.Op{Kind: load.Put, Key: []byte(afterKeys), Value: prefix}, 1)
		}
		if err == nil {
			_, err = timed(ctx, cluster, load.Op{Kind: load.DeletePrefix, Key: prefix}, p.Size)
		}
		step(report.Duration, load.Op{Kind: load.Range, Key: prefix, Limit: 1}, 1)
		if err == nil {
			maps.Copy(m.Values, values)
		}
		return m, err
	})
}

// measureEmptied measures the space of a full store, and again after its keys were deleted. The waits
// shrink with the scale.
func measureEmptied(ctx context.Context, c *cell, p report.Point) (load.Measure, error) {
	c.work.setup.History = time.Duration(float64(emptiedHistory) * c.Scale)
	return c.withKeys(ctx, p, func(cluster load.Cluster) (m load.Measure, err error) {
		values := map[string]float64{}
		if err := c.space(values, report.DiskFull, report.MemoryFull); err != nil {
			return m, err
		}
		deleting, err := timed(ctx, cluster, load.Op{Kind: load.DeletePrefix, Key: []byte(load.KeyPrefix)}, p.Size)
		if err = errors.Join(err, c.tell(message{Point: p, Doing: "waiting for the space"})); err != nil {
			return m, err
		}
		clock := load.SystemClock()
		clock.Wait(ctx, clock.Now()+time.Duration(float64(emptiedHistory+emptiedGrace)*c.Scale))
		err = c.space(values, report.DiskLeft, report.MemoryLeft)
		if collected, ok := load.ResidentMemory(); ok {
			values[string(report.Resident)] = float64(collected)
		}
		m = episodeMeasure([]time.Duration{deleting})
		maps.Copy(m.Values, values)
		return m, errors.Join(err, ctx.Err())
	})
}

// space records the size of the cell's files and the resident memory, without collecting garbage.
func (c *cell) space(values map[string]float64, disk, memory report.Figure) error {
	if resident, ok := load.ResidentNow(); ok {
		values[string(memory)] = float64(resident)
	}
	return c.addFileSizes(values, disk)
}

// addFileSizes adds the size of the cell's files to a figure. Hard links to one file count once.
func (c *cell) addFileSizes(values map[string]float64, disk report.Figure) error {
	var counted []fs.FileInfo
	return filepath.WalkDir(c.Dir, func(_ string, entry fs.DirEntry, err error) error {
		var info fs.FileInfo
		if err == nil {
			info, err = entry.Info()
		}
		if errors.Is(err, fs.ErrNotExist) { // The node has just removed it.
			return nil
		}
		same := func(other fs.FileInfo) bool { return other.Size() == info.Size() && os.SameFile(info, other) }
		if err == nil && info.Mode().IsRegular() && !slices.ContainsFunc(counted, same) {
			counted = append(counted, info)
			values[string(disk)] += float64(info.Size())
		}
		return err
	})
}
