package interleave

import (
	"flag"
	"math/rand/v2"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/ledgerkv/ledgerkv/internal/harness/interleave/point"
)

// Case is a piece of concurrent code.
type Case struct {
	Name string
	// Switches bounds the number of preemptions in an order: how often a goroutine has to yield
	// although it could continue. Most bugs need one or two.
	Switches int
	// Draws, unless 0, is how many orders are drawn instead of trying all: for many goroutines, or
	// long steps.
	Draws int
	// Try is called once for each order. together runs its functions concurrently in that order,
	// and returns when all of them have. Code outside of it runs without stops.
	//
	// Try runs in a bubble of testing/synctest: time is virtual, its goroutines must have ended
	// when it returns, and its channels can't be used outside.
	Try func(t *testing.T, together func(steps ...func()))
}

// stops is true if this binary has scheduling points; see withPoints.
const stops = false

var seed = flag.Uint64("interleave.seed", 0, "seed of the orders that are drawn; 0 takes a new one")

// one lets only one test at a time control the scheduling.
var one sync.Mutex

// Test tries cases in every order. It must be called from a top-level test, and be all that the
// test does.
func Test(t *testing.T, cases ...Case) {
	t.Helper()
	if !stops {
		rerunWithPoints(t)
		return
	}
	runCases(t, cases...)
}

// runCases tries cases with the scheduling points that this binary has.
func runCases(t *testing.T, cases ...Case) {
	one.Lock()
	defer one.Unlock()
	for _, c := range cases {
		t.Run(c.Name, c.run)
	}
}

func (c *Case) run(t *testing.T) {
	o := &orders{switches: c.Switches}
	if c.Draws > 0 {
		o.random = rand.New(rand.NewPCG(*seed, 0))
	}
	for more := true; more; more = o.next() || o.tried < c.Draws {
		o.tried++
		c.try(t, o)
		if t.Failed() {
			t.Fatalf("in order %d: the goroutines, as they began, went on %s", o.tried, o)
		}
	}
	t.Logf("%d orders", o.tried)
}

// try tries one order. A deadlock makes synctest panic, and fails that order.
func (c *Case) try(t *testing.T, o *orders) {
	defer func() {
		if r := recover(); r != nil {
			all := make([]byte, 1<<20)
			t.Errorf("%v\n%s", r, all[:runtime.Stack(all, true)])
		}
	}()
	synctest.Test(t, func(t *testing.T) {
		s := newStage(o)
		point.Direct(s)
		c.Try(t, s.together)
	})
}
