package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/ledger"
)

// clockTolerance is how far an entry's time may be from the true time.
const clockTolerance = time.Second

// DrawWithWrongClock returns a plan in which one node's time of day jumps by seconds to years, among other faults.
// The members don't change, so that node stays a minority.
func DrawWithWrongClock(seed uint64) Plan {
	d, r := Draw(seed), rand.New(rand.NewPCG(seed, 0xc10c))
	p := Plan{Seed: seed, Nodes: d.Nodes, Model: d.Model, Tick: d.Tick, Clients: d.Clients, Keys: d.Keys,
		Think: max(d.Think, 100*time.Millisecond), Profile: d.Profile, Quiet: d.Quiet, Leases: d.Leases,
		Length: between(r, 3*time.Second, 8*time.Second), Skew: make([]int, d.Nodes), WrongClock: 1 + r.IntN(d.Nodes)}
	p.Profile.Drop = 0 // A real connection can't lose a voter's clock reading and then deliver its vote.
	p.Faults = slices.DeleteFunc(drawFaults(r, p.Length), func(f Fault) bool {
		return f.Kind.destroysData() || f.Kind.changesMembers()
	})
	p.drawThroughout(JumpClock, r)
	p.CleanupAge = d.CleanupAge
	p.Held = d.Held
	p.Upgraded = d.Upgraded
	p.Crowds = d.Crowds
	return p
}

// jumpClock changes a node's time of day, or that of the plan's wrong clock.
func (w *World) jumpClock(l *host, r *rand.Rand) {
	if w.Plan.WrongClock == 0 {
		l.clock.jump += time.Duration(r.Int64N(int64(2*time.Hour))) - time.Hour
		return
	}
	w.hosts[w.Plan.WrongClock-1].clock.jump = time.Duration(r.IntN(3)-1) * drawClockError(r)
}

// drawClockError returns 5 seconds to 21 years.
func drawClockError(r *rand.Rand) time.Duration { return 5 * time.Second << r.IntN(28) }

// checkNotAhead checks that the wrong clock has not dated a committed entry in the future, whatever the faults.
func (k *laws) checkNotAhead(at int, rec *ledger.Record) {
	w := k.world
	if ahead := time.Duration(rec.Time-epoch) - w.Now(); w.Plan.WrongClock != 0 && ahead > clockTolerance {
		w.violate(fmt.Errorf("clocks: %s of group %d is dated %v in the future", rec.ID, at+1, ahead))
	}
}

// checkTimesAfterFaults has the node with the wrong clock lead the healed cluster. Writes must succeed and get the
// true time, whether that clock is behind, ahead or right.
func (w *World) checkTimesAfterFaults() error {
	if w.Plan.WrongClock == 0 {
		return nil
	}
	wrong, hosts := w.hosts[w.Plan.WrongClock-1], w.healthy()
	for at := range groupCount {
		if l := w.leader(hosts, at); l != nil && l != wrong {
			if err := l.groups[at].StartTransfer(wrong.id); err != nil {
				return err
			}
		}
	}
	for _, sign := range []time.Duration{-1, 1, 0} {
		// After this pause, a time that stands still is out of tolerance.
		began := w.Now() + 2*clockTolerance
		if err := w.run("a pause", 3*clockTolerance, func() bool { return w.Now() >= began }); err != nil {
			return err
		}
		wrong.clock.jump = sign * drawClockError(w.random)
		if err := w.settle("nodes with a wrong clock", hosts); err != nil {
			return err
		}
		for at, g := range wrong.groups {
			if behind := began - time.Duration(g.Ledger().Tip().Time-epoch); behind > clockTolerance {
				return fmt.Errorf("clocks: a write to group %d is dated %v before it began", at+1, behind)
			}
		}
	}
	return nil
}
