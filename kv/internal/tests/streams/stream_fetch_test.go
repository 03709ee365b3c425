package streams_test

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/hosttest"
	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

var (
	fetchSeed  = flag.Uint64("fetch.seed", tier.Seed(), "the first seed of TestFetchesOnRealFiles")
	fetchSeeds = flag.Uint64("fetch.seeds", tier.Pick[uint64](1, 10), "the number of seeds of TestFetchesOnRealFiles")
)

// The partitions of TestFetchesOnRealFiles. The others get a few messages, and are sometimes trimmed.
const (
	// busyPartition gets most messages, each of which is larger than a small budget.
	busyPartition = 0
	// keptPartition is never trimmed, so the store has to move its messages.
	keptPartition = 1
	// replacedPartition is deleted and created again.
	replacedPartition = 2
	partitionCount    = 8
)

const (
	smallBudget, largeBudget = 500, 64 << 10
	// A ready partition begins a fetch with a probability of at least 1/8, so it misses this many with less than 1e-11.
	maxMissedFetches = 200
)

// The nodes use real files in virtual time. The seed determines the writes, the budgets and the faults, but not the
// order of goroutines.
func TestFetchesOnRealFiles(t *testing.T) {
	for n := range *fetchSeeds {
		seed := *fetchSeed + n
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Logf("repeat with -fetch.seed %d -fetch.seeds 1", seed)
			synctest.Test(t, func(t *testing.T) { fetchOnRealFiles(t, seed) })
		})
	}
}

func fetchOnRealFiles(t *testing.T, seed uint64) {
	c := newFetchCluster(t, seed)
	ctx, fail := context.WithCancelCause(t.Context())
	defer time.AfterFunc(10*time.Minute, func() { fail(errors.New("the run does not end")) }).Stop()
	var running sync.WaitGroup
	defer running.Wait()
	defer fail(nil)
	start := func(run func(context.Context) error) {
		running.Go(func() {
			if err := run(ctx); err != nil {
				fail(err)
			}
		})
	}
	producer := &fetchProducer{fetchCluster: c, random: c.newRandom()}
	require.NoError(t, producer.create(ctx))
	start(producer.run)
	consumers := c.newConsumers()
	for _, consumer := range consumers {
		start(consumer.run)
	}

	random := c.newRandom()
	for round := 0; ctx.Err() == nil; round++ {
		lacking := c.lacking(consumers)
		if round >= tier.Pick(3, 12) && len(lacking) == 0 {
			break
		}
		require.Less(t, round, 30, "the run has not had %q", lacking)
		time.Sleep(time.Second + time.Duration(random.IntN(1000))*time.Millisecond)
		c.failOver(random)
	}
	c.stopping.Store(true)
	running.Wait()
	require.NoError(t, context.Cause(ctx))

	for i := range c.Size() {
		c.Stop(i)
	}
	require.Empty(t, c.mappedSegments(), "a closed node has left a mapping")
}

// fetchCluster is three nodes with real files and short logs, and the record of what was written to them.
type fetchCluster struct {
	*kvtest.Cluster
	t   *testing.T
	dir string
	// seeds and mapped belong to the test's goroutine. mapped has the segments that were ever seen mapped.
	seeds  *rand.Rand
	mapped []string
	// stopping tells the producer to end, and stopped tells the consumers that it has.
	stopping, stopped atomic.Bool

	mu sync.Mutex
	// written has the latest generation of each partition. First and Next change before the write is sent.
	written [partitionCount]kv.StreamInfo
	// deleted is the last generation of replacedPartition whose deletion was sent.
	deleted uint64
}

func newFetchCluster(t *testing.T, seed uint64) *fetchCluster {
	dir, err := filepath.EvalSymlinks(t.TempDir())
	require.NoError(t, err)
	c := &fetchCluster{t: t, dir: dir, seeds: rand.New(rand.NewPCG(seed, 0))}
	c.Cluster = kvtest.NewWith(t, 3, kvtest.Options{Seed: seed, Configure: func(i int, opts *kv.HostOptions) {
		opts.Node.FS = nil
		opts.Node.Dir = filepath.Join(dir, fmt.Sprint(i))
		opts.Groups = opts.Groups[:1]
		g := &opts.Groups[0]
		g.SegmentSize = 128 << 10
		g.ImageEveryEntries = 20
		g.KeepBytes = 1
		g.TailBytes = 1
	}})
	return c
}

func (c *fetchCluster) newRandom() *rand.Rand { return rand.New(rand.NewPCG(c.seeds.Uint64(), 0)) }

// failOver takes the leader away until another node has replaced it.
func (c *fetchCluster) failOver(random *rand.Rand) {
	c.mapped = append(c.mapped, c.mappedSegments()...)
	old := c.Leader()
	faults := []struct{ begin, repair func(int) }{
		{c.Crash, c.Restart},
		{c.Stop, c.Restart},
		{c.Isolate, func(int) { c.Heal() }},
	}
	fault := faults[random.IntN(len(faults))]
	fault.begin(old)
	require.NotEqual(c.t, old, c.Leader())
	time.Sleep(time.Duration(random.IntN(1000)) * time.Millisecond)
	fault.repair(old)
}

// mapsFiles reports whether the platform has mapped reads.
const mapsFiles = runtime.GOOS == "linux" && (runtime.GOARCH == "amd64" || runtime.GOARCH == "arm64")

// mappedSegments returns the paths of the cluster's files that are mapped now.
func (c *fetchCluster) mappedSegments() (paths []string) {
	if !mapsFiles {
		return nil
	}
	maps, err := os.ReadFile("/proc/self/maps")
	require.NoError(c.t, err)
	for line := range strings.Lines(string(maps)) {
		if at := strings.Index(line, c.dir); at >= 0 {
			paths = append(paths, strings.TrimSpace(line[at:]))
		}
	}
	return paths
}

// lacking lists the events that the run needs, and has not had yet.
func (c *fetchCluster) lacking(consumers []*fetchConsumer) (events []string) {
	need := func(event string, happened bool) {
		if !happened {
			events = append(events, event)
		}
	}
	removed := func(path string) bool {
		_, err := os.Stat(path)
		return errors.Is(err, os.ErrNotExist)
	}
	store := c.Store(c.Leader())
	need("a trim of the log", store.Group().First() > 1)
	need("a move", hosttest.TimesMoved(c.t, store, partitionName(keptPartition)) > 0)
	need("the removal of a segment that was mapped", !mapsFiles || slices.ContainsFunc(c.mapped, removed))
	for _, consumer := range consumers {
		need("a deletion for "+consumer.name, consumer.deletions.Load() > 0)
		need("a trim for "+consumer.name, consumer.pace == keepsUp || consumer.trims.Load() > 0)
		if consumer.pace == lags {
			need("the time to starve "+consumer.name, consumer.fetches.Load() > 3*maxMissedFetches/2)
		}
	}
	return events
}

// anyStore returns a node's store, which may be closed or cut off.
func (c *fetchCluster) anyStore() *kv.Store { return c.Store(rand.IntN(c.Size())) }

func (c *fetchCluster) writtenTo(partition int) kv.StreamInfo {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.written[partition]
}

// generationOf asks the cluster for the generation of a partition.
func (c *fetchCluster) generationOf(ctx context.Context, partition int) (uint64, error) {
	info, err := despiteFailovers(ctx, func(ctx context.Context) (kv.StreamInfo, error) {
		return c.anyStore().Stream(partitionName(partition)).Info(ctx)
	})
	return info.Generation, err
}

// despiteFailovers repeats a call while it fails in a way that a failover explains.
func despiteFailovers[T any](ctx context.Context, call func(context.Context) (T, error)) (T, error) {
	expected := []error{
		context.DeadlineExceeded, kv.ErrClosed, kv.ErrUncertain, kv.ErrNotLeader, kv.ErrNotReady, kv.ErrBehind,
		kv.ErrStateLost,
	}
	for {
		attempt, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
		result, err := call(attempt)
		cancel()
		if ctx.Err() != nil || !slices.ContainsFunc(expected, func(e error) bool { return errors.Is(err, e) }) {
			return result, err
		}
		time.Sleep(10 * time.Millisecond)
	}
}

func partitionName(partition int) string { return fmt.Sprint("partition/", partition) }

// messageAt returns the key and body of the message at a cursor, which no other message has.
func messageAt(at kv.StreamCursor) kv.Message {
	key := fmt.Appendf(nil, "<%s %d %d>", at.Stream, at.Generation, at.Offset)
	repeats := int(crc32.ChecksumIEEE(key) % 16)
	if at.Stream == partitionName(busyPartition) {
		repeats = 30 + 5*repeats
	}
	return kv.Message{Key: key, Body: bytes.Repeat(key, repeats)}
}

// fetchProducer makes all writes. They are conditional, so that it can repeat those whose outcome is uncertain.
type fetchProducer struct {
	*fetchCluster
	random *rand.Rand
}

func (p *fetchProducer) create(ctx context.Context) error {
	for partition := range partitionCount {
		if err := p.replace(ctx, partition); err != nil {
			return err
		}
	}
	return nil
}

func (p *fetchProducer) run(ctx context.Context) (err error) {
	defer p.stopped.Store(true)
	for err == nil && !p.stopping.Load() {
		time.Sleep(time.Duration(p.random.IntN(30)) * time.Millisecond)
		switch n := p.random.IntN(100); {
		case n < 3:
			err = p.replace(ctx, replacedPartition)
		case n < 6:
			err = p.trim(ctx, replacedPartition+1+p.random.IntN(partitionCount-replacedPartition-1))
		case n < 12:
			err = p.trim(ctx, busyPartition)
		case n < 50:
			err = p.append(ctx, busyPartition)
		default:
			err = p.append(ctx, 1+p.random.IntN(partitionCount-1))
		}
	}
	return err
}

func (p *fetchProducer) write(ctx context.Context, txn kv.Txn) error {
	_, err := despiteFailovers(ctx, func(ctx context.Context) (kv.TxnResult, error) {
		return p.anyStore().Txn(ctx, txn)
	})
	return err
}

func (p *fetchProducer) record(partition int, info kv.StreamInfo) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.written[partition] = info
}

func (p *fetchProducer) append(ctx context.Context, partition int) error {
	info := p.writtenTo(partition)
	txn := kv.If(kv.StreamGeneration(info.Name).Equals(info.Generation), kv.NextOffset(info.Name).Equals(info.Next))
	var appends []kv.Op
	for range 1 + p.random.IntN(8) {
		m := messageAt(kv.StreamCursor{Stream: info.Name, Generation: info.Generation, Offset: info.Next})
		appends = append(appends, kv.AppendMessage(info.Name, m))
		info.Next++
	}
	p.record(partition, info)
	return p.write(ctx, txn.Then(appends...))
}

// trim keeps up to 20 messages.
func (p *fetchProducer) trim(ctx context.Context, partition int) error {
	info := p.writtenTo(partition)
	info.First = max(info.First, info.Next-min(info.Next, p.random.Uint64N(21)))
	p.record(partition, info)
	return p.write(ctx, kv.Do(model.TrimStream(info.Name, info.First)))
}

// replace creates a partition, in place of any that exists.
func (p *fetchProducer) replace(ctx context.Context, partition int) error {
	name := partitionName(partition)
	old := p.writtenTo(partition).Generation
	p.mu.Lock()
	p.deleted = old
	p.mu.Unlock()
	txn := kv.If(kv.StreamGeneration(name).Equals(old)).
		Then(kv.DeleteStream(name), kv.SetRetention(name, kv.Retention{}))
	if err := p.write(ctx, txn); err != nil {
		return err
	}
	generation, err := p.generationOf(ctx, partition)
	p.record(partition, kv.StreamInfo{Name: name, Generation: generation})
	return err
}

// fetchPace is how a consumer fetches.
type fetchPace string

const (
	// keepsUp has large budgets, and so mostly waits.
	keepsUp fetchPace = "keeps up"
	// lags fetches less than is appended, so a fixed order of the partitions would starve the last.
	lags fetchPace = "lags"
	// replays begins again whenever it has read everything, and so reads the oldest segments.
	replays fetchPace = "replays"
)

type fetchFunc func(context.Context, kv.StreamWaitOptions) (kv.StreamWaitResult, error)

// fetchConsumer fetches all partitions, and checks what it gets.
type fetchConsumer struct {
	*fetchCluster
	name   string
	pace   fetchPace
	fetch  fetchFunc
	random *rand.Rand
	// fetches counts the results, and trims and deletions count the errors in them.
	fetches, trims, deletions atomic.Int64

	cursors [partitionCount]kv.StreamCursor
	// missed counts the fetches since a ready partition has had its turn.
	missed [partitionCount]int
	// retained has a message of each fetch, which later fetches must not change.
	retained []retainedMessage
}

type retainedMessage struct {
	at kv.StreamCursor
	kv.Message
}

func (m retainedMessage) check() error {
	want := messageAt(m.at)
	if m.Stream != m.at.Stream || m.Offset != m.at.Offset || !bytes.Equal(m.Key, want.Key) ||
		!bytes.Equal(m.Body, want.Body) {
		return fmt.Errorf("expected the message at %+v, found offset %d of %q, with key %q and body %q",
			m.at, m.Offset, m.Stream, m.Key, m.Body)
	}
	return nil
}

func (c *fetchCluster) newConsumers() (all []*fetchConsumer) {
	add := func(kind string, pace fetchPace, fetch fetchFunc) {
		consumer := &fetchConsumer{
			fetchCluster: c, name: fmt.Sprintf("the %s consumer that %s", kind, pace),
			pace: pace, fetch: fetch, random: c.newRandom(),
		}
		for i := range consumer.cursors {
			info := c.writtenTo(i)
			consumer.cursors[i] = kv.StreamCursor{Stream: info.Name, Generation: info.Generation}
		}
		all = append(all, consumer)
	}
	for _, pace := range []fetchPace{keepsUp, lags, replays} {
		add("remote", pace, c.Client().WaitStreams)
		add("embedded", pace, func(ctx context.Context, opts kv.StreamWaitOptions) (kv.StreamWaitResult, error) {
			return c.anyStore().WaitStreams(ctx, opts)
		})
	}
	return all
}

func (c *fetchConsumer) run(ctx context.Context) error {
	if err := c.consume(ctx); err != nil {
		return fmt.Errorf("%s: %w", c.name, err)
	}
	for i, cursor := range c.cursors {
		if want := c.writtenTo(i); cursor.Generation != want.Generation || cursor.Offset != want.Next {
			return fmt.Errorf("%s: expected to reach the end of %+v, found nothing after %+v", c.name, want, cursor)
		}
	}
	for _, m := range c.retained {
		if err := m.check(); err != nil {
			return fmt.Errorf("%s: a message has changed since it was fetched: %w", c.name, err)
		}
	}
	return nil
}

// consume fetches until the producer has stopped and no partition is ready.
func (c *fetchConsumer) consume(ctx context.Context) error {
	for {
		draining := c.stopped.Load()
		opts := kv.StreamWaitOptions{Cursors: c.cursors[:], MaxBytes: 1 + c.random.IntN(largeBudget)}
		switch {
		case draining:
		case c.pace == keepsUp:
			opts.Wait = 200 * time.Millisecond
		case c.pace == lags:
			opts.MaxBytes = 1 + c.random.IntN(smallBudget)
			time.Sleep(15 * time.Millisecond)
		case c.pace == replays:
			time.Sleep(10 * time.Millisecond)
		}
		result, err := despiteFailovers(ctx, func(ctx context.Context) (kv.StreamWaitResult, error) {
			return c.fetch(ctx, opts)
		})
		if err != nil {
			return err
		}
		if err := c.advance(ctx, result, opts.MaxBytes); err != nil {
			return err
		}
		switch {
		case len(result.Ready) > 0:
		case draining:
			return nil
		case c.pace == replays:
			for i := range c.cursors {
				c.cursors[i].Offset = 0
			}
		}
	}
}

// advance checks the result of a fetch, and moves the cursors past it.
func (c *fetchConsumer) advance(ctx context.Context, result kv.StreamWaitResult, budget int) error {
	c.fetches.Add(1)
	for _, i := range result.Ready {
		c.missed[i]++
		if c.missed[i] > maxMissedFetches {
			return fmt.Errorf("%+v was ready for %d fetches, and got no turn", c.cursors[i], maxMissedFetches)
		}
	}
	size, largest := 0, 0
	for _, f := range result.Fetched {
		c.missed[f.Cursor] = 0
		if f.Err != nil {
			if err := c.skipLost(ctx, f); err != nil {
				return err
			}
		}
		for _, m := range f.Messages {
			found := retainedMessage{c.cursors[f.Cursor], m}
			if err := found.check(); err != nil {
				return err
			}
			if size == 0 {
				c.retained = append(c.retained, found)
			}
			c.cursors[f.Cursor].Offset++
			size += m.Size()
			largest = max(largest, m.Size())
		}
	}
	if size-largest > budget {
		return fmt.Errorf("expected at most %d bytes and one message, found %d bytes", budget, size)
	}
	return nil
}

// skipLost checks that the producer has removed the messages that f reports as lost, and moves the cursor past them.
func (c *fetchConsumer) skipLost(ctx context.Context, f kv.StreamFetch) (err error) {
	cursor := &c.cursors[f.Cursor]
	c.mu.Lock()
	deleted := f.Cursor == replacedPartition && cursor.Generation <= c.deleted
	first := c.written[f.Cursor].First
	c.mu.Unlock()
	removed, trimmed := errors.AsType[*kv.OffsetError](f.Err)
	switch {
	case trimmed && removed.First > cursor.Offset && removed.First <= first:
		c.trims.Add(1)
		cursor.Offset = removed.First
	case errors.Is(f.Err, kv.ErrStreamDeleted) && deleted:
		c.deletions.Add(1)
		cursor.Offset = 0
		cursor.Generation, err = c.generationOf(ctx, f.Cursor)
	default:
		return fmt.Errorf("no write explains the error at %+v: %w", *cursor, f.Err)
	}
	return err
}
