package clusters

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/node"
)

// This file has the step in which a placed group takes minutes to copy.

const (
	// slowRate is the rate at which the old replicas send snapshots, in bytes a second.
	slowRate = 64 << 10
	// slowChunks is the padding of the group's snapshots. At that rate, a chunk takes a second.
	slowChunks = 48
	// slowCopiesWithin allows for three copies that begin again once.
	slowCopiesWithin = 6 * slowChunks * time.Second
)

// slowBlueGreen requires that the old replicas stay until the new ones have a majority of a large group.
func (d *deployment) slowBlueGreen() bool {
	d.scaleTo(placedReplicas)
	d.settle()
	spec := node.NewGroup{Name: fmt.Sprintf("created%d", len(d.main.groups)), SegmentSize: segmentSize, Machine: true}
	spec.Replicas = placedReplicas
	spec.Settings = fmt.Sprint(len(d.main.groups))
	g := d.main.addGroup(0, spec.Name, true)
	g.replicas = placedReplicas
	g.padding = slowChunks
	if _, err := d.catalogLeader().node.Harness().CreateGroup(spec); err != nil {
		violate("group %q can't be created: %w", spec.Name, err)
	}
	d.await("a large group keeps its log", func() error {
		keepsLog := func(h *host) bool { return h.replica(g) != nil && h.replica(g).First() <= 1 }
		return need(g.last > 0 && !slices.ContainsFunc(d.replicas(), keepsLog), "%q is not trimmed", g.Name)
	})

	blue := d.replicas()
	for _, h := range blue {
		h.checkError(h.node.SetRates(slowRate, -1))
	}
	d.copiesAreSlow = true
	d.awaitReady(d.add(d.needed())...)
	began := d.now
	d.signal(blue...)
	for slices.ContainsFunc(blue, (*host).up) {
		if d.now > began+slowCopiesWithin {
			violate("one of %v still runs after %v", blue, slowCopiesWithin)
		}
		d.advance()
	}
	if d.now > began+catalog.CopyPatience {
		d.reached[waitedForCopies]++
	}
	d.discard(blue...)
	d.copiesAreSlow = false
	g.padding = 0
	return d.settle()
}

// awaitsCopies reports whether package kv waits beyond its bound, given what a leaving node waits for.
func awaitsCopies(waiting error) bool {
	wait, needed := errors.AsType[*catalog.CopyWait](waiting)
	return needed && !wait.Stalled()
}
