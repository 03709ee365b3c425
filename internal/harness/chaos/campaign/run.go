package campaign

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/harness/chaos/history"
	"github.com/ledgerkv/ledgerkv/internal/harness/chaos/process"
	"github.com/ledgerkv/ledgerkv/internal/harness/chaos/proxy"
	"github.com/ledgerkv/ledgerkv/internal/harness/testproc"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// smallDisk is the node with the small disk, where one can be mounted.
const smallDisk, smallDiskBytes = "n3", 256 << 20

// limits are so small that the nodes see in minutes what normally takes days: trims, snapshots, and
// followers that catch up from a snapshot.
var limits = process.Limits{
	SegmentSize: 64 << 10, KeepBytes: 64 << 10, ImageEveryEntries: 100, ImageBytesPerSecond: 1 << 20,
}

const (
	// The bounds of the length of a storm, during which faults are injected. A period without
	// faults follows each storm.
	leastStorm, mostStorm = 6 * time.Second, 20 * time.Second
	calm                  = 2 * time.Second
	// recoveryTimeout is how long the cluster may take to serve again after all faults have ended,
	// and convergeTimeout how long the replicas may take to converge.
	recoveryTimeout = 30 * time.Second
	convergeTimeout = 90 * time.Second
	// turnEvery is how often the run checks whether something is due.
	turnEvery = 20 * time.Millisecond
)

// world is the state of a run.
type world struct {
	opts    options
	dir     string
	network *proxy.Network
	cluster *process.Cluster
	rec     *history.Recorder
	tally   *tally
	watch   *watch
	faults  *faults
	story   *os.File
	// lastProgress is when the run last made progress.
	lastProgress time.Duration
	workload     *workload
	watchers     *watchers
	progress     *progress
}

// run performs a whole run. It returns an error if the run itself could not be completed;
// violations are in the report.
func run(ctx context.Context, o options) (report, error) {
	w := &world{opts: o, dir: o.dir, tally: newTally()}
	r, err := w.live(ctx)
	if err = errors.Join(err, w.close()); err != nil {
		return r, fmt.Errorf("%w\nwhat there is of the run is in %s", err, w.dir)
	}
	if len(r.violations) > 0 || o.keep || o.dir != "" {
		r.kept = w.dir
	} else if err := os.RemoveAll(w.dir); err != nil {
		return r, err
	}
	r.print(o.out)
	return r, nil
}

func (w *world) live(ctx context.Context) (report, error) {
	if err := w.prepare(ctx); err != nil {
		return report{}, err
	}
	if err := w.storms(ctx); err != nil {
		return report{}, err
	}
	return w.finish()
}

// prepare builds and starts everything.
func (w *world) prepare(ctx context.Context) (err error) {
	if w.dir == "" {
		if w.dir, err = os.MkdirTemp("", "ledgerkv-chaos-"); err != nil {
			return err
		}
	} else if err = os.MkdirAll(w.dir, 0o755); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	if w.opts.program == "" {
		if w.opts.program, err = testproc.LedgerKV.Build(ctx, w.dir); err != nil {
			return err
		}
	}
	if w.rec, err = history.NewRecorder(filepath.Join(w.dir, "history.jsonl")); err != nil {
		return err
	}
	if w.story, err = os.Create(filepath.Join(w.dir, "faults.log")); err != nil {
		return err
	}
	w.network = proxy.New()
	if err = w.makeCluster(); err != nil {
		return err
	}
	if err = w.cluster.StartAll(); err != nil {
		return err
	}
	if err = awaitLeaders(ctx, w.cluster); err != nil {
		return err
	}
	fmt.Fprintf(w.opts.out, "seed %d, engine %s, %d writers, %v, in %s\n",
		w.opts.seed, w.opts.engine, w.opts.writers, w.opts.length, w.dir)
	w.watch = startWatch(w.cluster, w.tally)
	w.faults = &faults{
		rng:      rand.New(rand.NewPCG(w.opts.seed, 0)),
		cluster:  w.cluster,
		network:  w.network,
		watch:    w.watch,
		tally:    w.tally,
		now:      w.rec.Now,
		eventLog: w.story,
		down:     map[string]bool{},
		frozen:   map[string]bool{},
		cuts:     map[[2]string]int{},
	}
	w.progress = newProgress(w)
	if w.workload, err = startWorkload(w.rec, w.cluster.Endpoints, w.opts.writers, w.tally); err == nil {
		w.watchers, err = w.workload.startWatchers()
	}
	return err
}

// makeCluster makes the nodes, with a small disk if the system allows it.
func (w *world) makeCluster() (err error) {
	s := process.Settings{
		Program:        w.opts.program,
		Dir:            w.dir,
		Engines:        w.opts.engines(),
		Limits:         limits,
		Front:          w.network.Front,
		SmallDisk:      smallDisk,
		SmallDiskBytes: smallDiskBytes,
	}
	if probe, err := process.NewDisk(filepath.Join(w.dir, "probe"), 1<<20); err == nil {
		if err := probe.Close(); err != nil {
			return err
		}
	} else {
		w.tally.note("no disk was made full: %v", err)
		s.SmallDisk = ""
	}
	w.cluster, err = process.New(s)
	return err
}

// close shuts everything down, in dependency order.
func (w *world) close() error {
	var errs []error
	if w.progress != nil {
		w.progress.stop()
	}
	if w.workload != nil {
		w.workload.stop()
	}
	if w.watchers != nil {
		w.watchers.stop()
	}
	if w.watch != nil {
		w.watch.stop()
	}
	if w.cluster != nil {
		errs = append(errs, w.cluster.Close())
	}
	if w.network != nil {
		w.network.Close()
	}
	if w.rec != nil {
		errs = append(errs, w.rec.Close())
	}
	if w.story != nil {
		errs = append(errs, w.story.Close())
	}
	return errors.Join(errs...)
}

// storms runs the phase with faults. It ends early when ctx is done or a violation was found.
func (w *world) storms(ctx context.Context) error {
	end := w.rec.Now() + w.opts.length
	for n := 1; ctx.Err() == nil && w.rec.Now() < end && !w.tally.failed(); n++ {
		length := leastStorm + time.Duration(w.faults.rng.Int64N(int64(mostStorm-leastStorm)))
		w.progress.say(fmt.Sprintf("storm %d", n))
		w.faults.logf("storm %d for %v, %s", n, length.Round(time.Second), w.faults.newStorm())
		if err := w.storm(ctx, min(end, w.rec.Now()+length)); err != nil {
			return err
		}
		w.progress.say(fmt.Sprintf("calm %d", n))
		if err := w.heal(); err != nil {
			return err
		}
		w.compact()
		if err := w.turns(ctx, w.rec.Now()+calm, func() error { return nil }); err != nil {
			return err
		}
	}
	return nil
}

// stallThreshold is a gap between two turns that shows that the machine was overloaded. The nodes then
// got so little CPU time that their timing means nothing.
const stallThreshold = 500 * time.Millisecond

// beat records that the run is making progress, and notes a stall of the machine.
func (w *world) beat() {
	now := w.rec.Now()
	if late := now - w.lastProgress; w.lastProgress > 0 && late > stallThreshold {
		w.faults.begun = append(w.faults.begun, now)
		w.faults.logf("the machine stood still for %v", late.Round(time.Millisecond))
		w.tally.fault("(the machine stood still)")
	}
	w.lastProgress = now
}

// storm injects faults until a time.
func (w *world) storm(ctx context.Context, until time.Duration) error {
	next := w.rec.Now()
	return w.turns(ctx, until, func() error {
		if w.rec.Now() < next || len(w.faults.active) >= w.faults.maxActive {
			return nil
		}
		next = w.rec.Now() + time.Duration(w.faults.rng.ExpFloat64()*float64(w.faults.meanPause))
		return w.faults.draw()
	})
}

// turns ends the faults that are due and calls more, repeatedly until a time.
func (w *world) turns(ctx context.Context, until time.Duration, more func() error) error {
	ticker := time.NewTicker(turnEvery)
	defer ticker.Stop()
	for ctx.Err() == nil && w.rec.Now() < until && !w.tally.failed() {
		w.beat()
		if err := errors.Join(w.faults.endDue(false), w.watch.revive(), more()); err != nil {
			return err
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
		}
	}
	return nil
}

// heal ends all faults and requires that the cluster serves writes again.
func (w *world) heal() error {
	if err := w.faults.endDue(true); err != nil {
		return err
	}
	healed := w.rec.Now()
	ctx, cancel := context.WithTimeout(context.Background(), recoveryTimeout)
	defer cancel()
	served := make(chan error, 1)
	go func() { served <- w.workload.progressed(ctx) }()
	ticker := time.NewTicker(turnEvery)
	defer ticker.Stop()
	for {
		select {
		case err := <-served:
			if err != nil {
				w.tally.violate(fmt.Sprintf("%v after all faults ended (at %v): %v",
					recoveryTimeout, healed, err))
			}
			return nil
		case <-ticker.C:
			w.beat()
			if err := w.watch.revive(); err != nil {
				return err
			}
		}
	}
}

// keepRevisions is how many revisions are kept when the store is compacted between storms.
const keepRevisions = 500

func (w *world) compact() {
	ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
	defer cancel()
	last, err := w.cluster.Client.Range(ctx, client.RangeOptions{Limit: 1})
	if err == nil && last.Revision > keepRevisions {
		err = w.cluster.Client.Compact(ctx, last.Revision-keepRevisions)
	}
	if err != nil && !errors.Is(err, client.ErrUnavailable) && !errors.Is(err, client.ErrUncertain) {
		w.tally.violate(fmt.Sprintf("compacting the store: %v", err))
	}
}

// finish ends all faults, waits for the replicas to converge, and checks the history.
func (w *world) finish() (report, error) {
	if err := w.heal(); err != nil {
		return report{}, err
	}
	w.progress.say("converging")
	w.workload.stop()
	ctx, cancel := context.WithTimeout(context.Background(), convergeTimeout)
	defer cancel()
	if err := endLeases(ctx, w.cluster.Client); err != nil {
		w.tally.violate(err.Error())
	}
	compared, others, err := w.converge(ctx)
	if err != nil {
		w.tally.violate(err.Error())
	}
	w.progress.say("checking")
	ops := w.rec.Ops()
	result := history.Check(ops, history.Options{Others: others})
	return w.report(ops, result, compared), nil
}

// converge waits until all replicas are the same, reads everything, and compares the states and,
// once the nodes are stopped, the ledgers. others are the revisions written outside the history.
func (w *world) converge(ctx context.Context) (compared map[string]int, others map[uint64]bool, err error) {
	for {
		look, cancel := context.WithTimeout(ctx, 2*time.Second)
		err = w.cluster.Converged(look)
		cancel()
		if err == nil || ctx.Err() != nil {
			break
		}
		if err := w.watch.revive(); err != nil {
			return nil, nil, err
		}
	}
	if err != nil {
		return nil, nil, err
	}
	nodes, err := w.cluster.Client.Status(ctx)
	if err != nil {
		return nil, nil, err
	}
	var last model.Index
	for _, n := range nodes {
		for _, g := range n.Groups {
			if g.Name == process.LogGroup {
				last = g.Last
			}
		}
	}
	revision, err := w.workload.readAll(ctx, w.cluster.Client, w.opts.writers+2, last)
	if err != nil {
		return nil, nil, err
	}
	if others, err = w.watchers.finish(ctx, revision, w.rec.Ops()); err != nil {
		return nil, nil, err
	}
	if err := w.cluster.SameState(ctx); err != nil {
		return nil, others, err
	}
	w.watch.stop()
	if err := w.cluster.StopAll(); err != nil {
		return nil, nil, err
	}
	compared, err = w.cluster.SameLedgers()
	return compared, others, err
}
