package main

import (
	"context"
	"encoding/json"
	"fmt"
	"math/bits"
	"os"
	"os/signal"
	"path/filepath"
	"runtime/metrics"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/harness/testproc"
	"github.com/ledgerkv/ledgerkv/kv"
)

// planVariable is the environment variable that makes this program a replica. It holds a plan as JSON.
const planVariable = "LEDGERKV_SOAK_PLAN"

// plan tells a replica what to be.
type plan struct {
	settings
	// Number counts the replicas from 0. Each listens on FirstPort plus its number.
	Number, FirstPort int
}

func nodeName(number int) string { return fmt.Sprint("n", number+1) }

func (p plan) name() string { return nodeName(p.Number) }
func (p plan) dir() string  { return filepath.Join(p.Dir, p.name()) }

// options scales the log's settings to what the run writes, because the defaults would allow one snapshot at most.
// The settings of memory keep their defaults, which have to fit the limit.
func (p plan) options() kv.Options {
	o := kv.Options{Dir: p.dir(), Node: kv.NodeID(p.name()), Engine: p.Engine}
	for number := range replicas {
		o.Peers = append(o.Peers,
			kv.Peer{ID: kv.NodeID(nodeName(number)), Address: testproc.Loopback(p.FirstPort + number)})
	}
	const smallestSegment = 512 << 10 // An entry may take a quarter of a segment.
	written := uint64(p.Duration.Seconds() * p.Rate / operationsPerRound * documentsPerRound * documentBytes)
	segment := uint64(1) << (bits.Len64(max(written/64, smallestSegment)) - 1)
	o.GroupOptions.SegmentSize = segment
	o.GroupOptions.KeepBytes = 2 * segment
	o.GroupOptions.ImageEveryBytes = 4 * segment
	if p.Duration < time.Hour {
		o.KeepHistory = max(p.Duration/6, time.Second) // the share of an hour that the default has
	}
	return o
}

// The steps that a replica takes on request, in this order. Only stepReport is repeated.
const (
	stepOpen   = "open"
	stepStart  = "start"
	stepReport = "report"
	stepStop   = "stop"
	stepCheck  = "check"
	stepClose  = "close"
)

// request is a line of a replica's standard input.
type request struct {
	Step string
	// Rounds has each replica's completed rounds, for stepCheck.
	Rounds [replicas]int64
}

// status is the response to every request, a line of the replica's standard output.
type status struct {
	// Error is the first failure of a step or of the load.
	Error string
	// Operations counts the completed operations of the load.
	Operations int64
	// Heap is the live heap after the last garbage collection.
	Heap uint64
	// SnapshotBytes changes with a snapshot, and FirstIndex with a trim.
	SnapshotBytes, FirstIndex uint64
}

// replica is the state of a replica's process.
type replica struct {
	plan
	store      *kv.Store
	operations atomic.Int64
	// fail records the first failure, and ends all work.
	fail context.CancelCauseFunc

	stopLoad    chan struct{}
	stopWorker  context.CancelFunc
	load, works sync.WaitGroup
}

// serveIfReplica returns at once unless this process is a replica. A replica exits when its standard input ends.
func serveIfReplica() {
	text := os.Getenv(planVariable)
	if text == "" {
		return
	}
	signal.Ignore(os.Interrupt, syscall.SIGTERM) // The parent ends the run, so that it reports no failure.
	ctx, fail := context.WithCancelCause(context.Background())
	r := &replica{fail: fail, stopLoad: make(chan struct{})}
	err := json.Unmarshal([]byte(text), &r.plan)
	requests := json.NewDecoder(os.Stdin)
	for err == nil {
		var next request
		if err = requests.Decode(&next); err != nil {
			break
		}
		if err := r.take(ctx, next); err != nil {
			fail(fmt.Errorf("%s: %w", next.Step, err))
		}
		err = json.NewEncoder(os.Stdout).Encode(r.status(ctx))
	}
	fmt.Fprintln(os.Stderr, "soak:", err)
	os.Exit(1)
}

// take takes a step. ctx lasts as long as the process, unless something fails.
func (r *replica) take(ctx context.Context, next request) (err error) {
	switch next.Step {
	case stepOpen:
		r.store, err = kv.Open(r.options())
		if err != nil {
			return err
		}
		return r.prepare(ctx)
	case stepStart:
		working, stop := context.WithCancel(ctx)
		r.stopWorker = stop
		r.works.Go(func() {
			err := r.work(working)
			if working.Err() == nil {
				r.fail(fmt.Errorf("the worker has returned: %v", err))
			}
		})
		r.load.Go(func() {
			if err := r.runLoad(ctx); err != nil {
				r.fail(err)
			}
		})
	case stepStop:
		close(r.stopLoad)
		r.load.Wait()
	case stepCheck:
		err = r.check(ctx, next.Rounds)
		r.stopWorker()
		r.works.Wait()
	case stepClose:
		err = r.store.Close()
		r.store = nil
	}
	return err
}

func (r *replica) status(ctx context.Context) status {
	heap := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(heap)
	s := status{Operations: r.operations.Load(), Heap: heap[0].Value.Uint64()}
	if err := context.Cause(ctx); err != nil {
		s.Error = err.Error()
	}
	if r.store != nil {
		s.SnapshotBytes = r.store.Group().SnapshotBytes()
		s.FirstIndex = uint64(r.store.Group().First())
	}
	return s
}
