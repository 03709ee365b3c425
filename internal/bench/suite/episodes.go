package suite

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/report"
)

// episodes returns the workloads that measure how long an event takes, or the cost of an idle cluster.
func episodes() []workload {
	return []workload{
		{Workload: describe("restart", "Restart of a single node",
			"A node is filled with this many puts of 1 KiB, closed and opened again: "+
				"from the opening to the first linearizable read's answer.",
			report.BySize, report.Duration),
			kinds: []load.Kind{load.Put, load.Get}, shapes: []load.Shape{load.OneNode},
			points: sizes(10_000, 100_000, 1_000_000), quick: sizes(10_000), valueBytes: largeValue,
			operable: true, fresh: true, measure: measureRestart},
		{Workload: describe("recovery", "Recovery of a killed follower",
			"One of three processes is killed after this many puts of 1 KiB, and restarted at once: "+
				"until it has applied all that was committed.",
			report.BySize, report.Duration),
			kinds: []load.Kind{load.Put}, shapes: []load.Shape{load.ThreeProcessesRemote},
			points: sizes(10_000, 100_000), valueBytes: largeValue,
			operable: true, fresh: true, measure: measureRecovery},
		{Workload: describe("catch-up-log", "Catching up by the log",
			"A follower is closed, this many puts of 1 KiB are done, and it is opened again: until it has applied them all.",
			report.BySize, report.Duration),
			kinds: []load.Kind{load.Put}, shapes: embedded, points: sizes(10_000, 50_000), quick: sizes(10_000),
			valueBytes: largeValue,
			operable:   true, fresh: true, measure: measureCatchUp},
		{Workload: describe("catch-up-image", "Catching up by a snapshot",
			"The same, with so little log kept that a snapshot has to be taken, sent and installed.",
			report.BySize, report.Duration),
			kinds: []load.Kind{load.Put}, shapes: embedded, points: sizes(20_000, 200_000), quick: sizes(20_000),
			valueBytes: largeValue, setup: load.Setup{SmallLog: true},
			operable: true, fresh: true, measure: measureCatchUp},
		{Workload: describe("failover", "Failover gap",
			"Three processes serve 32 remote callers, whose puts give up after half a second and begin anew; "+
				"the leader is killed, or stopped, or its disk stalls: the longest time "+
				"from then on without an answer.", report.ByLabel, report.Duration),
			kinds: []load.Kind{load.Put}, shapes: []load.Shape{load.ThreeProcessesRemote},
			points:     labels(string(load.Kill), string(load.Freeze), string(load.StallDisk)),
			quick:      labels(string(load.Kill), string(load.Freeze), string(load.StallDisk)),
			valueBytes: smallValue, keys: manyKeys, operable: true, fresh: true, measure: measureFailover},
		{Workload: describe("idle", "Idle cost",
			"No load: processor time and memory of three nodes with this many groups, "+
				"once they have had time to go quiet.",
			report.ByGroups, report.CPUShare),
			kinds: []load.Kind{load.Put}, shapes: embedded, points: groupsOf(0, 1, 100, 1000),
			fresh: true, measure: measureIdle},
	}
}

// operated starts a cluster, preloads it with puts, and also returns it as an Operator.
func (c *cell) operated(ctx context.Context, puts uint64, p report.Point) (load.Cluster, load.Operator, error) {
	cluster, err := c.start(ctx, 1)
	if err != nil {
		return nil, nil, err
	}
	operator, ok := cluster.(load.Operator)
	if !ok {
		return nil, nil, errors.Join(load.ErrUnsupported, c.stop(cluster))
	}
	if err := c.put(ctx, cluster, 0, puts, p); err != nil {
		return nil, nil, errors.Join(err, c.stop(cluster))
	}
	return cluster, operator, nil
}

// put puts keys with the numbers [first, first+n), once each.
func (c *cell) put(ctx context.Context, cluster load.Cluster, first, n uint64, p report.Point) error {
	if err := c.tell(message{Point: p, Doing: fmt.Sprintf("putting %d", n)}); err != nil {
		return err
	}
	f := filler{cluster: cluster, first: first, keys: n, batch: 1, valueBytes: c.work.valueBytes, seed: c.Seed + first}
	if err := f.fill(ctx); err != nil {
		return fmt.Errorf("putting %d keys: %w", n, err)
	}
	return nil
}

// episodeMeasure returns the Measure of an episode: the median and the maximum of its repetitions.
func episodeMeasure(times []time.Duration) load.Measure {
	var ms []float64
	for _, t := range times {
		ms = append(ms, t.Seconds()*1e3)
	}
	s := report.SpreadOf(ms)
	return load.Measure{Values: map[string]float64{
		string(report.Duration): s.Median, "max_ms": s.Max, "repeats": float64(s.Runs),
	}}
}

// repeat runs an episode c.Repeats times, each with a timeout, and returns a Measure of its durations.
func (c *cell) repeat(
	ctx context.Context, p report.Point, episode func(ctx context.Context) (time.Duration, error),
) (load.Measure, error) {
	var times []time.Duration
	for i := range max(c.Repeats, 1) {
		if err := c.tell(message{Point: p, Doing: fmt.Sprintf("time %d of %d", i+1, max(c.Repeats, 1))}); err != nil {
			return load.Measure{}, err
		}
		step, cancel := context.WithTimeout(ctx, stepTimeout)
		t, err := episode(step)
		cancel()
		if err != nil {
			return load.Measure{}, err
		}
		times = append(times, t)
	}
	return episodeMeasure(times), nil
}

// measureRestart closes and opens a single node.
func measureRestart(ctx context.Context, c *cell, p report.Point) (load.Measure, error) {
	cluster, operator, err := c.operated(ctx, p.Size, p)
	if err != nil {
		return load.Measure{}, err
	}
	m, err := c.repeat(ctx, p, func(ctx context.Context) (time.Duration, error) {
		if err := operator.Stop(ctx, 0); err != nil {
			return 0, err
		}
		var elapsed time.Duration
		err := c.profile(p, "", func() error {
			began := time.Now()
			if err := operator.Start(ctx, 0); err != nil {
				return err
			}
			done, err := firstGet(ctx, cluster)
			if err == nil && done.Items != 1 {
				err = errors.New("a key that was put before the restart is gone")
			}
			elapsed = time.Since(began)
			return err
		})
		return elapsed, err
	})
	return m, errors.Join(err, c.stop(cluster))
}

// firstGet reads a key as soon as the cluster answers. Most peers refuse a read during an election,
// where LedgerKV waits.
func firstGet(ctx context.Context, cluster load.Cluster) (load.Done, error) {
	for {
		done, err := cluster.Do(ctx, &load.Op{Kind: load.Get, Key: load.AppendKey(nil, 0)})
		if err == nil {
			return done, nil
		}
		select {
		case <-time.After(time.Millisecond):
		case <-ctx.Done():
			return done, fmt.Errorf("no read was answered after the restart: %w", err)
		}
	}
}

// measureRecovery kills a follower and starts it again.
func measureRecovery(ctx context.Context, c *cell, p report.Point) (load.Measure, error) {
	cluster, operator, err := c.operated(ctx, p.Size, p)
	if err != nil {
		return load.Measure{}, err
	}
	m, err := c.repeat(ctx, p, func(ctx context.Context) (time.Duration, error) {
		follower, err := aFollower(ctx, operator)
		if err != nil {
			return 0, err
		}
		if err := operator.Break(ctx, follower, load.Kill); err != nil {
			return 0, err
		}
		began := time.Now()
		err = errors.Join(operator.Mend(ctx, follower), operator.CaughtUp(ctx, follower))
		return time.Since(began), err
	})
	return m, errors.Join(err, c.stop(cluster))
}

// measureCatchUp reopens a follower that has missed some puts.
func measureCatchUp(ctx context.Context, c *cell, p report.Point) (load.Measure, error) {
	size := p.Size
	cluster, operator, err := c.operated(ctx, size, p)
	if err != nil {
		return load.Measure{}, err
	}
	done := size
	m, err := c.repeat(ctx, p, func(ctx context.Context) (time.Duration, error) {
		follower, err := aFollower(ctx, operator)
		if err != nil {
			return 0, err
		}
		if err := operator.Stop(ctx, follower); err != nil {
			return 0, err
		}
		if err := c.put(ctx, cluster, done, size, p); err != nil {
			return 0, err
		}
		done += size
		began := time.Now()
		if err := operator.Start(ctx, follower); err != nil {
			return 0, err
		}
		err = operator.CaughtUp(ctx, follower)
		return time.Since(began), err
	})
	return m, errors.Join(err, c.stop(cluster))
}

// aFollower returns a node that is not the leader.
func aFollower(ctx context.Context, o load.Operator) (int, error) {
	leader, err := o.Leader(ctx)
	return (leader + 1) % 3, err
}

// settle is how long idle groups are given to go quiet.
const settle = 11 * time.Second

// settleTime is settle, or less in a run at a small scale.
func (c *cell) settleTime() time.Duration { return time.Duration(float64(settle) * min(1, c.Scale*10)) }

// measureIdle measures the resources that idle nodes use.
func measureIdle(ctx context.Context, c *cell, p report.Point) (load.Measure, error) {
	cluster, err := c.start(ctx, p.Groups)
	if err != nil {
		return load.Measure{}, err
	}
	if err := c.tell(message{Point: p, Doing: "waiting until it is quiet"}); err != nil {
		return load.Measure{}, errors.Join(err, c.stop(cluster))
	}
	usage, err := load.Watch(ctx, cluster, c.Dir, c.settleTime(), c.Window)
	m := load.Measure{Window: c.Window, Usage: usage}
	return m, errors.Join(err, c.stop(cluster))
}
