package restores

import (
	"context"
	"testing"
	"time"
)

// These replacements have fixed traps, for the orders of events that few seeds draw.

func playReplacement(t *testing.T, s shape, andBack bool, traps ...trap) {
	r := newRun(1)
	r.simulateTenant(t, s, func(x *tenant) { x.replace(x.moments[0], andBack, traps) })
	r.requireStruck(t, traps)
}

// The caller is back before the catalog's leader misses it.
func TestACallerThatRestartsLeavesNoHiddenGroup(t *testing.T) {
	playReplacement(t, fourNodes, false, trap{step: loading, fault: callerCrash, lasts: 100 * time.Millisecond})
}

func TestAReplacedStoreReachesTheArchiveAfterAnOutage(t *testing.T) {
	playReplacement(t, fourNodes, true, trap{step: swap, fault: outage, lasts: 10 * time.Second})
}

func TestNoHandleIsDeniedWhileTheReplacedStoreIsCutOff(t *testing.T) {
	playReplacement(t, shape{size: 5}, false, trap{step: swapped, fault: storeCutOff, lasts: 5 * time.Second})
}

func TestATimeBeforeTheSwapSelectsTheReplacedStore(t *testing.T) {
	r := newRun(1)
	r.simulateTenant(t, fourNodes, func(x *tenant) {
		x.replace(x.moments[0], false, nil)
		whileLoading := x.moments[len(x.moments)-2]
		x.replace(whileLoading, false, nil)
	})
}

// The archive must not have the drop of the replaced store before it has the new one.
func TestTheNameHasAStoreAfterAllDisksAreLostDuringAReplacement(t *testing.T) {
	for _, at := range []step{swapped, success} {
		t.Run(string(at), func(t *testing.T) {
			r := newRun(1)
			traps := []trap{{step: at, fault: secondLoss}}
			r.simulateTenant(t, fourNodes, func(x *tenant) {
				x.idle.Store(true) // The loss would take the latest writes with it.
				time.Sleep(time.Second)
				first := replacement{request: requestFor(x.moments[0]), from: x.present()}
				d := x.beginRound(first, x.moments[0], traps)
				h := d.swapping.caller.host.Load()
				x.operate(d, patience, func(ctx context.Context) {
					_, err := h.RestoreGroup(context.WithValue(ctx, callKey{}, true), first.request)
					x.logf("RestoreGroup returns %v", err)
					x.aimAtLoader(0)
				})
				x.endure(d, func() bool { return x.allReady() == nil })
				x.checkNothingIsLeft()
				x.checkService()
			})
			r.requireStruck(t, traps)
		})
	}
}
