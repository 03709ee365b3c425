package clusters

import (
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/harness/manualnet"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/node/transport"
)

const (
	// Time advances in moments. Each node ticks in one of the moments of a tick.
	moment          = 50 * time.Millisecond
	tick            = 4 * moment
	electionTimeout = 5 * tick
	// patience is how long the operator waits under faults, and progressWithin how long without them.
	patience       = 6 * electionTimeout
	progressWithin = 100 * electionTimeout
	// maxRounds bounds the rounds of turns and frames in one moment.
	maxRounds = 32

	epoch = int64(1_700_000_000 * time.Second)
)

// world is the state of a run.
type world struct {
	plan    Plan
	random  *rand.Rand
	now     time.Duration
	network *manualnet.Network
	hosts   []*host
	// main is the cluster that the operator works on. twin has the same name, and is nil until it is needed.
	main, twin *cluster
	// awaitsUpgrade: the plan's step Upgrade is yet to come.
	awaitsUpgrade bool
	// fragile: a disk was lost since the cluster last converged.
	fragile bool

	// deployment is nil unless the plan has a service.
	deployment *deployment

	calm      bool
	faultRate float64
	faults    []fault

	writes       []write
	lastWrite    uint64
	writesPaused bool

	// inNode is set while the code under test runs.
	inNode       bool
	hash, events uint64
	reached      Reached
	trace        io.Writer
	logger       *slog.Logger
}

func newWorld(p Plan, trace io.Writer) *world {
	w := &world{
		plan: p, random: rand.New(rand.NewPCG(p.Seed, 0xc2)), network: manualnet.New(p.Seed),
		reached: Reached{}, trace: trace, logger: slog.New(slog.DiscardHandler),
		faultRate: p.FaultRate, awaitsUpgrade: slices.Contains(p.Steps, Upgrade),
	}
	w.network.SetDelay(func(node.NodeID, node.NodeID, transport.Class) time.Duration {
		if w.calm || !w.oneIn(8) {
			return 0
		}
		return w.upTo(tick)
	})
	return w
}

// Monotonic implements node.Clock.
func (w *world) Monotonic() node.Monotonic { return node.Monotonic(w.now) }

// Wall implements node.Clock.
func (w *world) Wall() int64 { return epoch + int64(w.now) }

func (w *world) oneIn(n int) bool { return w.random.IntN(n) == 0 }

func (w *world) upTo(d time.Duration) time.Duration { return time.Duration(w.random.Int64N(int64(d))) }

func (w *world) event(value int) {
	w.events++
	w.hash = (w.hash ^ uint64(value)) * 0x100000001b3
}

// advance runs one tick.
func (w *world) advance() {
	for phase := range int(tick / moment) {
		w.now += moment
		w.network.SetNow(w.now)
		w.inNode = true
		w.runFaults()
		for i, h := range w.hosts {
			if i%int(tick/moment) == phase {
				h.tick()
			}
		}
		if phase == 0 {
			w.network.Dial()
		}
		for i := 0; i < maxRounds && w.round(); i++ {
		}
		w.inNode = false
		w.writes = slices.DeleteFunc(w.writes, write.poll)
	}
	if w.deployment != nil {
		w.deployment.observe()
	}
}

// round turns some of the woken loops and delivers frames. It reports whether there was any work.
func (w *world) round() (busy bool) {
	for _, h := range w.hosts {
		busy = h.turnLoops() || busy
	}
	for {
		due, _, _ := w.network.Due()
		if due == 0 || w.oneIn(16) {
			return busy || due > 0
		}
		link, size := w.network.DeliverDue(w.random.IntN(due))
		w.event(size)
		checkFrame(w.runningAt(link.From), w.runningAt(link.To))
		busy = true
	}
}

// runningAt returns the host that runs at an endpoint of the network, or nil.
func (w *world) runningAt(endpoint node.NodeID) *host {
	for _, h := range w.hosts {
		if h.up() && h.endpoint == endpoint {
			return h
		}
	}
	return nil
}

func (w *world) sleep(d time.Duration) {
	for range d / tick {
		w.advance()
	}
}

// await runs until pending returns nil. If that takes long, the faults pause.
func (w *world) await(failure string, pending func() error) {
	wasCalm := w.calm
	pauseAt := w.now + patience
	if w.fragile && w.oneIn(2) {
		pauseAt += 10 * electionTimeout // A lost member is replaced only after this time.
	}
	for err := pending(); err != nil; err = pending() {
		if w.now > pauseAt+progressWithin {
			violate("%s: %w", failure, err)
		}
		if w.now > pauseAt && !w.calm {
			w.pauseFaults()
		}
		w.advance()
	}
	w.calm = wasCalm
}

// need returns an error unless ok is true.
func need(ok bool, format string, args ...any) error {
	if ok {
		return nil
	}
	return fmt.Errorf(format, args...)
}
