package clusters

import (
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/harness/manualnet"
	"github.com/ledgerkv/ledgerkv/internal/node/loop"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/node/transport"
)

// fault is a fault that lasts for a while. It destroys no durable data.
type fault struct {
	until time.Duration
	end   func()
}

// runFaults ends the faults whose time is over, and sometimes begins one.
func (w *world) runFaults() {
	w.faults = slices.DeleteFunc(w.faults, func(f fault) bool {
		if f.until <= w.now {
			f.end()
		}
		return f.until <= w.now
	})
	if w.calm || w.random.Float64() >= w.faultRate*moment.Seconds() {
		return
	}
	switch h := pick(w.random, filter(w.hosts, (*host).up)); {
	case h == nil:
	case w.deployment != nil && w.oneIn(8):
		w.deployment.beginLongFault(h)
	default:
		w.beginFault(h)
	}
}

func (w *world) beginFault(h *host) {
	switch w.random.IntN(10) {
	case 0:
		w.reached[killed]++
		h.stop(false)
	case 1:
		h.disk.CrashAt(h.disk.Ops() + 1 + w.random.IntN(20))
	case 2, 3:
		h.cutAtFile = pick(w.random, []string{"CLUSTER", "CLUSTER", "NODE", "catalog", "GROUP"})
	case 4:
		h.full = true
		h.wasFull = true
		h.disk.SetCapacity(h.disk.Used() + 1)
		w.endLater(h, diskFull, func() {
			h.full = false
			h.disk.SetCapacity(0)
		})
	case 5:
		w.separate(h, partitioned, w.network.Cut, func(from, to node.NodeID) {
			w.network.Heal(from, to)
			w.network.Break(from, to) // A connection that has lost data does not continue.
		})
	case 6:
		w.separate(h, framesHeld, w.network.Hold, w.network.Release)
	case 7:
		w.network.SetClassFaults(transport.Control, manualnet.Faults{Drop: 0.1, Duplicate: 0.05})
		w.endLater(h, framesLost, func() { w.network.SetFaults(manualnet.Faults{}) })
	default:
		name := pick(w.random, []string{"catalog", "catalog", "syncer", "applier", "images", "provisioner"})
		h.delayed = h.loops[slices.IndexFunc(h.loops, func(l *loop.Loop) bool { return l.Name() == name })]
		w.endLater(h, loopDelayed, func() { h.delayed = nil })
	}
}

// separate disturbs all directions to and from a host, or some of them.
func (w *world) separate(h *host, situation string, begin, end func(from, to node.NodeID)) {
	var directions [][2]node.NodeID
	for _, x := range w.hosts {
		if x.endpoint != h.endpoint {
			directions = append(directions, [2]node.NodeID{h.endpoint, x.endpoint}, [2]node.NodeID{x.endpoint, h.endpoint})
		}
	}
	if w.oneIn(2) {
		directions = filter(directions, func([2]node.NodeID) bool { return w.oneIn(2) })
	}
	for _, d := range directions {
		begin(d[0], d[1])
	}
	w.endLater(h, situation, func() {
		for _, d := range directions {
			end(d[0], d[1])
		}
	})
}

func (w *world) endLater(h *host, situation string, end func()) {
	f := fault{w.now + w.upTo(6*electionTimeout), end}
	w.tracef("%v: %s until %v", h, situation, f.until.Round(moment))
	w.reached[situation]++
	w.faults = append(w.faults, f)
}

// pauseFaults ends all faults. No new one begins until calm is reset.
func (w *world) pauseFaults() {
	w.tracef("the faults pause")
	w.calm = true
	for _, f := range w.faults {
		f.end()
	}
	w.faults = nil
	for _, h := range w.hosts {
		h.cutAtFile = ""
		h.disk.ClearFaults()
	}
}
