package suite

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/report"
	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/partitions"
)

const (
	manyPartitions = 2000
	topicProducers = 256
	topicBatch     = 16
	// topicBacklog is how many messages a consumer fetches.
	topicBacklog = 12 * topicProducers * topicBatch
	idlePollWait = 20 * time.Millisecond
	// followerPause lets the followers apply the last messages, so that this doesn't count toward a fetch.
	followerPause = 50 * time.Millisecond
)

// partitioned are the workloads of a Kafka-like broker. A point's size is the number of partitions.
func partitioned() []workload {
	onTopic := func(w report.Workload, kind load.Kind, measure topicMeasure, counts ...uint64) workload {
		return workload{
			Workload: w, kinds: []load.Kind{kind}, shapes: []load.Shape{load.ThreeNodes, load.ThreeNodesRemote},
			points: sizes(counts...), fresh: true, long: true, measure: measure.onNewTopic,
		}
	}
	return []workload{
		onTopic(describe("topic-produce", "Idempotent produce, 1 KiB",
			"256 producers each send one deduplicated message at a time, to this many partitions in turn.",
			report.BySize, report.Rate), partitions.Produce, (*topicRun).produce, 1, manyPartitions),
		onTopic(describe("topic-fetch", "Fetch, 1 KiB",
			"One consumer reads 49,152 messages from this many partitions, 1 MiB at a time. An operation is a message.",
			report.BySize, report.Rate), partitions.Fetch, (*topicRun).fetch, 1, manyPartitions),
		onTopic(describe("topic-keep-up", "Fetch by a consumer that keeps up, 1 KiB",
			"Each of this many partitions gets one new message, and then one consumer fetches them. "+
				"Only the fetches are measured. An operation is a message.",
			report.BySize, report.CPUPerOp), partitions.Fetch, (*topicRun).keepUp, manyPartitions),
		onTopic(describe("topic-produce-16", "Idempotent produce, 16 × 1 KiB",
			"Like topic-produce, but an operation is a batch of 16 messages for one partition.",
			report.BySize, report.Rate), partitions.Produce, batched((*topicRun).produce), 1, manyPartitions),
		onTopic(describe("topic-fetch-16", "Fetch, 16 × 1 KiB",
			"Like topic-fetch, but the messages were produced in batches of 16. An operation is a message.",
			report.BySize, report.Rate), partitions.Fetch, batched((*topicRun).fetch), 1, manyPartitions),
		onTopic(describe("topic-poll", "Idle poll, in one call",
			"A consumer waits 20 ms for this many empty partitions. The CPU time includes that of the three nodes.",
			report.BySize, report.CPUPerOp), partitions.Poll, polling(partitions.Poller.PollAll), manyPartitions),
		onTopic(describe("topic-poll-each", "Idle poll, with a goroutine for each partition",
			"As before, but with a waiting read of each partition.",
			report.BySize, report.CPUPerOp), partitions.Poll, polling(partitions.Poller.PollEach), manyPartitions),
	}
}

// topicTargets compare Pebble with the faster setup of JetStream, and with the baseline.
func topicTargets(scale float64) []report.Target {
	against := func(other, workload string, size uint64, f report.Figure, systems ...string) report.Target {
		of := report.Subject{System: onDisk, Workload: workload, Point: report.Point{Size: scaled(size, scale)}}
		title := fmt.Sprintf("Pebble %s/%d against %s", workload, of.Point.Size, other)
		return report.Target{Title: title, Of: of, Against: of, BestOf: systems, Figure: f}
	}
	setups := []string{"nats", "nats-filtered"}
	return []report.Target{
		against("JetStream", "topic-fetch", 1, report.Rate, setups...),
		against("JetStream", "topic-fetch", manyPartitions, report.Rate, setups...),
		against("JetStream's CPU time", "topic-keep-up", manyPartitions, report.CPUPerOp, setups...),
		against("the baseline", "topic-produce", 1, report.Rate, baselineOf(onDisk)),
		against("the baseline", "topic-produce", manyPartitions, report.Rate, baselineOf(onDisk)),
	}
}

// topicRun is the measurement of a point on a topic.
type topicRun struct {
	*cell
	point   report.Point
	cluster load.Cluster
	topic   partitions.Topic
	body    []byte
	// batch is the number of messages in a batch.
	batch int
	// sent counts each producer's acknowledged batches.
	sent [topicProducers]uint64
}

type topicMeasure func(*topicRun, context.Context) (load.Measure, error)

func (measure topicMeasure) onNewTopic(ctx context.Context, c *cell, p report.Point) (m load.Measure, err error) {
	cluster, err := c.start(ctx, 1)
	if err != nil {
		return m, err
	}
	defer func() { err = errors.Join(err, c.stop(cluster)) }()
	broker, ok := cluster.(partitions.Broker)
	if !ok {
		return m, load.ErrUnsupported
	}
	ctx, cancel := context.WithTimeout(ctx, stepTimeout+c.WarmUp+c.Window)
	defer cancel()
	topic, err := broker.CreateTopic(ctx, int(p.Size))
	if err != nil {
		return m, fmt.Errorf("creating the topic: %w", err)
	}
	r := &topicRun{cell: c, point: p, cluster: cluster, topic: topic, batch: 1, body: make([]byte, largeValue)}
	_, _ = rand.NewChaCha8([32]byte{}).Read(r.body) // It never fails.
	err = c.profile(p, "", func() error {
		m, err = measure(r, ctx)
		return err
	})
	return m, err
}

// repeated is a load.Cluster and a load.Source with a single operation.
type repeated struct {
	load.Cluster
	kind load.Kind
	done load.Done
	do   func(ctx context.Context, worker int) error
}

func (r *repeated) Next(op *load.Op, _ load.Done) { op.Kind = r.kind }

func (r *repeated) Do(ctx context.Context, op *load.Op) (load.Done, error) {
	return r.done, r.do(ctx, op.Worker)
}

func (r *topicRun) loop(ctx context.Context, callers int, op *repeated) (load.Measure, error) {
	op.Cluster = r.cluster
	return load.Run(ctx, op, load.Phase{
		Workers: callers, WarmUp: r.WarmUp, Window: r.Window, Device: r.Dir,
		Source: func(int) load.Source { return op },
	})
}

// send produces a producer's next batch. The producers start at evenly spaced partitions.
func (r *topicRun) send(ctx context.Context, producer int) error {
	n := r.sent[producer]
	first := uint64(producer) * r.point.Size / topicProducers
	id := partitions.ID{Producer: producer, Partition: int((first + n) % r.point.Size), Sequence: n / r.point.Size}
	if err := r.store(ctx, id); err != nil {
		return err
	}
	r.sent[producer]++
	return nil
}

// store produces a batch that must be new.
func (r *topicRun) store(ctx context.Context, id partitions.ID) error {
	duplicate, err := r.topic.Produce(ctx, id, r.batch, r.body)
	if err == nil && duplicate { // It stored nothing, so it must not count toward the rate.
		return fmt.Errorf("batch %+v was stored already", id)
	}
	return err
}

func (r *topicRun) produce(ctx context.Context) (load.Measure, error) {
	for _, want := range []bool{false, true} {
		duplicate, err := r.topic.Produce(ctx, partitions.ID{Producer: topicProducers}, r.batch, r.body)
		if err != nil {
			return load.Measure{}, err
		}
		if duplicate != want {
			return load.Measure{}, errors.New("expected only the second of two equal messages to be a duplicate")
		}
	}
	done := load.Done{Items: r.batch, Bytes: r.batch * len(r.body)}
	return r.loop(ctx, topicProducers, &repeated{kind: partitions.Produce, done: done, do: r.send})
}

func (r *topicRun) fetch(ctx context.Context) (load.Measure, error) {
	perRound := uint64(topicProducers * r.batch)
	share := max(scaled(topicBacklog, r.Scale)/perRound, 1)
	err := partitions.Each(int(share)*topicProducers, topicProducers, func(i int) error {
		return r.send(ctx, i%topicProducers)
	})
	if err != nil {
		return load.Measure{}, fmt.Errorf("filling: %w", err)
	}
	return r.fetches(share*perRound, func() (func(uint64) error, error) { return r.topic.Subscribe(ctx) })
}

// keepUp lets one lasting consumer fetch a new message from each partition, again and again.
func (r *topicRun) keepUp(ctx context.Context) (load.Measure, error) {
	fetch, err := r.topic.Subscribe(ctx)
	if err != nil {
		return load.Measure{}, err
	}
	var sequence uint64
	return r.fetches(r.point.Size, func() (func(uint64) error, error) {
		err := partitions.Each(int(r.point.Size), topicProducers, func(i int) error {
			return r.store(ctx, partitions.ID{Producer: i % topicProducers, Partition: i, Sequence: sequence})
		})
		sequence++
		load.SystemClock().Wait(ctx, followerPause)
		return fetch, err
	})
}

// fetches repeats a fetch of n messages during the warm-up and the window. prepare is not measured.
func (r *topicRun) fetches(n uint64, prepare func() (fetch func(uint64) error, err error)) (m load.Measure, _ error) {
	for _, d := range []time.Duration{r.WarmUp, r.Window} {
		m = load.Measure{Began: time.Now()}
		for time.Since(m.Began) < d {
			fetch, err := prepare()
			if err != nil {
				return m, err
			}
			used := load.Meter(r.cluster, "")
			began := time.Now()
			if err := fetch(n); err != nil {
				return m, err
			}
			m.Window += time.Since(began)
			m.Usage = addUsage(m.Usage, used())
			m.Ended += n
		}
	}
	m.Items = m.Ended
	m.Bytes = m.Ended * largeValue
	return m, nil
}

// addUsage adds the CPU time and the allocations so far to those of the latest fetch.
func addUsage(sum, latest load.Usage) load.Usage {
	if sum.CPU != nil && latest.CPU != nil {
		*latest.CPU += *sum.CPU
	}
	if sum.Allocations != nil {
		*latest.Allocations += *sum.Allocations
		*latest.Allocated += *sum.Allocated
	}
	return load.Usage{CPU: latest.CPU, Allocations: latest.Allocations, Allocated: latest.Allocated, Peak: latest.Peak}
}

func batched(measure topicMeasure) topicMeasure {
	return func(r *topicRun, ctx context.Context) (load.Measure, error) {
		r.batch = topicBatch
		return measure(r, ctx)
	}
}

func polling(poll func(partitions.Poller, context.Context, time.Duration) error) topicMeasure {
	return func(r *topicRun, ctx context.Context) (load.Measure, error) {
		done := load.Done{Items: int(r.point.Size)}
		return r.loop(ctx, 1, &repeated{kind: partitions.Poll, done: done, do: func(ctx context.Context, _ int) error {
			return poll(r.topic.(partitions.Poller), ctx, idlePollWait)
		}})
	}
}
