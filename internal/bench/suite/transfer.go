package suite

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/report"
)

// transfers are the workloads of transactions that read and then write.
func transfers() []workload {
	among := func(name, title string, accounts uint64) workload {
		about := fmt.Sprintf("Serializable transactions that read two of %d accounts and move a unit between them, "+
			"retried after conflicts: kv.Update, and etcd's STM. An operation is a committed transfer.", accounts)
		return workload{
			Workload: describe(name, title, about, report.ByWorkers, report.Rate),
			kinds:    []load.Kind{load.Put, load.Transfer},
			shapes:   []load.Shape{load.ThreeNodes, load.ThreeNodesRemote, load.ThreeProcessesRemote},
			points:   workers(64), keys: accounts, valueBytes: load.BalanceBytes,
			mix: mix{{load.Transfer, 100}}, measure: measureTransfers,
		}
	}
	delayed := func(w workload, p report.Point) workload {
		w.Name += "-2ms"
		w.Title += ", 2 ms between nodes"
		w.setup.Delay = zoneDelay
		w.shapes = embedded
		w.points = []report.Point{p}
		return w
	}
	many := among("transfer", "Transfer between two of 10,000 accounts", 10_000)
	few := among("transfer-hot", "Transfer between two of 10 accounts", 10)
	return []workload{many, few, delayed(many, oneCaller), delayed(few, contending)}
}

// logEntries returns how many entries a cluster has committed, or 0 if it does not count them.
func logEntries(cluster load.Cluster) uint64 {
	if counter, ok := cluster.(interface{ Entries() uint64 }); ok {
		return counter.Entries()
	}
	return 0
}

// countingSource counts the operations of one caller that have succeeded.
type countingSource struct {
	load.Source
	done *int
}

// Next implements load.Source.
func (s countingSource) Next(op *load.Op, before load.Done) {
	if before.Items > 0 {
		*s.done++
	}
	s.Source.Next(op, before)
}

// measureTransfers measures a closed loop, and how evenly its callers were served.
func measureTransfers(ctx context.Context, c *cell, p report.Point) (m load.Measure, err error) {
	cluster, err := c.start(ctx, 1)
	if err != nil {
		return load.Measure{}, err
	}
	defer func() { err = errors.Join(err, c.stop(cluster)) }()
	t := c.traffic(1)
	if err := c.preload(ctx, cluster, t, p); err != nil {
		return load.Measure{}, fmt.Errorf("filling: %w", err)
	}
	before := logEntries(cluster)
	done := make([]int, p.Workers)
	m, err = c.profiled(ctx, p, cluster, load.Phase{
		Workers: p.Workers, WarmUp: c.WarmUp, Window: c.Window, Device: c.Dir,
		Source: func(worker int) load.Source { return countingSource{t.source(worker), &done[worker]} },
	})
	m.Values = map[string]float64{
		string(report.Fewest):  float64(slices.Min(done)),
		string(report.Slowest): m.Latency[load.Transfer].Max.Seconds() * 1e3,
	}
	committed := 0
	for _, n := range done {
		committed += n
	}
	if after := logEntries(cluster); after > before && committed > 0 {
		m.Values[string(report.EntriesPerOp)] = float64(after-before) / float64(committed)
	}
	return m, err
}

// twoAccounts chooses two different keys.
func (s *source) twoAccounts() [][]byte {
	from := s.rng.Uint64N(s.traffic.keys)
	to := (from + 1 + s.rng.Uint64N(s.traffic.keys-1)) % s.traffic.keys
	s.keys[0], s.keys[1] = load.AppendKey(s.many[0][:0], from), load.AppendKey(s.many[1][:0], to)
	return s.keys[:2]
}
