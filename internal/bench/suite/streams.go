package suite

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/report"
)

const (
	streamMessages = 200_000
	// retainedValue is the message size at which a million messages outgrow the default interval of
	// snapshots, so that there is one to measure.
	retainedValue = 256
)

// streamNames are the names of a workload's streams.
var streamNames = func() (names [100]string) {
	for i := range names {
		names[i] = fmt.Sprint("stream-", i)
	}
	return names
}()

// streams are the workloads of streams.
func streams() []workload {
	loop := func(name, title, about string, shows report.Figure, kind load.Kind, callers int) workload {
		return workload{
			Workload: describe(name, title, about, report.ByWorkers, shows),
			kinds:    []load.Kind{load.StreamAppend, kind}, mix: mix{{kind, 100}},
			shapes: []load.Shape{load.ThreeNodes, load.ThreeNodesRemote}, points: workers(callers),
			valueBytes: largeValue, streams: 1, preloadKind: load.StreamAppend,
		}
	}
	appends := loop("stream-append", "Stream append, 1 KiB", "Durable appends of 1 KiB to a stream of a store.",
		report.Rate, load.StreamAppend, 256)
	both := loop("stream-put-append", "Put and append, 1 KiB",
		"Transactions that put 128 bytes under one of 100,000 keys and append 896 bytes to a stream.",
		report.Rate, load.PutAppend, 256)
	both.keys = manyKeys
	consume := loop("stream-consume", "Consume, transform and append",
		"One consumer reads 200,000 messages of 1 KiB in batches, and appends each to another stream exactly once.",
		report.ByteRate, load.StreamAppend, 1)
	consume.keys, consume.mix, consume.measure = streamMessages, nil, measureTransform
	sequential := loop("stream-sequential", "Stream read, in order",
		"Each caller reads a stream of 1 KiB messages from the page cache, about 1 MiB at a time.",
		report.ByteRate, load.StreamRead, 1)
	sequential.keys, sequential.preload = streamMessages, true
	copied := loop("stream-copy", "Stream read, into new memory",
		"As before, but the caller owns each page instead of reusing a buffer.", report.ByteRate, load.StreamCopy, 1)
	copied.keys, copied.preload = streamMessages, true
	interleaved := sequential
	interleaved.Workload = describe("stream-interleaved", "Stream read, among 100 streams",
		"The messages of 100 streams alternate in the log, and a caller reads one stream at a time into its buffer.",
		report.ByWorkers, report.ByteRate)
	interleaved.streams = len(streamNames)
	retained := workload{
		Workload: describe("stream-retained", "Retained messages",
			"One node holds this many messages of 256 bytes: its resident memory, its snapshot, and the time from "+
				"a restart until it has read the first message.", report.BySize, report.Duration),
		kinds:  []load.Kind{load.StreamAppend, load.StreamRead},
		shapes: []load.Shape{load.OneNode}, points: sizes(1_000_000, 10_000_000), valueBytes: retainedValue,
		operable: true, fresh: true, long: true, measure: measureRetained,
	}
	return []workload{appends, both, consume, sequential, copied, interleaved, retained}
}

// streamTargets are the ratios of streams on a system.
func streamTargets(system string, scale float64) []report.Target {
	at := func(workload string, callers int) report.Subject {
		return report.Subject{System: system, Workload: workload, Point: report.Point{Workers: callers}}
	}
	retained := func(n uint64) report.Subject {
		return report.Subject{System: system, Workload: "stream-retained", Point: report.Point{Size: scaled(n, scale)}}
	}
	speed := func(title string, of, against report.Subject) report.Target {
		return report.Target{Title: title, Of: of, Against: against, Figure: report.ByteRate}
	}
	growth := func(what string, f report.Figure) report.Target {
		return report.Target{Title: what + " with ten times the messages",
			Of: retained(10_000_000), Against: retained(1_000_000), Figure: f}
	}
	appends, log, nats := at("stream-append", 256), at("log-sequential", 1), at("append", 256)
	nats.System = "nats"
	return []report.Target{
		speed("stream append against a log's", appends, at("append", 256)),
		speed("stream append against JetStream's", appends, nats),
		speed("put and append against a put of 1 KiB", at("stream-put-append", 256), at("put-1k", 256)),
		speed("consume and append against append", at("stream-consume", 1), appends),
		speed("stream read against a log's", at("stream-sequential", 1), log),
		speed("read into new memory against a log's", at("stream-copy", 1), log),
		speed("read among 100 streams against a log's", at("stream-interleaved", 1), log),
		growth("resident memory", report.Resident),
		growth("snapshot size", report.SnapshotSize),
		growth("restart time", report.Duration),
	}
}

// targeted reduces cells to the points that targets compare.
func targeted(cells []*cell, targets []report.Target) []*cell {
	return slices.DeleteFunc(cells, func(c *cell) bool {
		c.Points = slices.DeleteFunc(slices.Clone(c.Points), func(p report.Point) bool {
			subject := report.Subject{System: c.System, Workload: c.Workload, Point: p}
			return !slices.ContainsFunc(targets, func(t report.Target) bool {
				return t.Of == subject || t.Against == subject
			})
		})
		return len(c.Points) == 0
	})
}

// nextStreamRead makes a caller read each stream to its end in turn.
func (s *source) nextStreamRead(op *load.Op, before load.Done) {
	length := s.traffic.keys / uint64(s.streams)
	s.cursor = (s.cursor + uint64(before.Items)) % (length * uint64(s.streams))
	op.Stream, op.Index, op.Limit = streamNames[s.cursor/length], s.cursor%length, logReadBytes
}

// withStream starts a cluster whose first stream has n messages, and measures it.
func (c *cell) withStream(
	ctx context.Context, p report.Point, n uint64, measure func(load.Cluster, load.Streamer) (load.Measure, error),
) (m load.Measure, err error) {
	cluster, err := c.start(ctx, 1)
	if err != nil {
		return m, err
	}
	defer func() { err = errors.Join(err, c.stop(cluster)) }()
	streamer, ok := cluster.(load.Streamer)
	if !ok {
		return m, load.ErrUnsupported
	}
	if err := c.tell(message{Point: p, Doing: fmt.Sprintf("appending %d", n)}); err != nil {
		return m, err
	}
	f := filler{
		cluster: cluster, kind: load.StreamAppend, streams: 1, keys: n, batch: fillBatch,
		valueBytes: c.work.valueBytes, seed: c.Seed,
	}
	if err := f.fill(ctx); err != nil {
		return m, fmt.Errorf("filling: %w", err)
	}
	return measure(cluster, streamer)
}

// measureTransform times a consumer from its start until it has processed a whole stream.
func measureTransform(ctx context.Context, c *cell, p report.Point) (load.Measure, error) {
	n := scaled(c.work.keys, c.Scale)
	return c.withStream(ctx, p, n, func(_ load.Cluster, streamer load.Streamer) (load.Measure, error) {
		ctx, cancel := context.WithTimeout(ctx, stepTimeout)
		defer cancel()
		began := time.Now()
		err := streamer.Transform(ctx, streamNames[0], streamNames[1], n)
		return load.Measure{Began: began, Window: time.Since(began), Ended: n, Items: n, Bytes: n * largeValue}, err
	})
}

// measureRetained measures what a node with many messages holds, and how long it takes to restart.
func measureRetained(ctx context.Context, c *cell, p report.Point) (load.Measure, error) {
	return c.withStream(ctx, p, p.Size, func(cluster load.Cluster, streamer load.Streamer) (load.Measure, error) {
		resident, known := load.ResidentMemory()
		m, err := c.repeat(ctx, p, func(ctx context.Context) (time.Duration, error) {
			return restartAndRead(ctx, cluster)
		})
		if err != nil {
			return m, err
		}
		if known {
			m.Values[string(report.Resident)] = float64(resident)
		}
		snapshot, err := streamer.SnapshotBytes(ctx)
		if snapshot > 0 {
			m.Values[string(report.SnapshotSize)] = float64(snapshot)
		}
		return m, err
	})
}

// restartAndRead restarts the only node, and returns the time from its start until it has read the
// oldest message.
func restartAndRead(ctx context.Context, cluster load.Cluster) (time.Duration, error) {
	operator := cluster.(load.Operator)
	if err := operator.Stop(ctx, 0); err != nil {
		return 0, err
	}
	began := time.Now()
	if err := operator.Start(ctx, 0); err != nil {
		return 0, err
	}
	done, err := cluster.Do(ctx, &load.Op{Kind: load.StreamRead, Stream: streamNames[0], Limit: 1})
	if err == nil && done.Items != 1 {
		err = errors.New("a message that was appended before the restart is gone")
	}
	return time.Since(began), err
}
