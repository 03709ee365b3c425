package sim

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
)

// drawReleases lets a third of the plans begin with the previous release, on all founders or on some. Most of those
// that have faults at all get an early upgrade. It also draws Crowds.
func (p *Plan) drawReleases(r *rand.Rand) {
	p.Crowds = r.IntN(4) > 0
	p.Upgraded = p.Nodes
	if r.IntN(3) > 0 {
		return
	}
	p.Upgraded = r.IntN(2) * (1 + r.IntN(p.Nodes-1))
	if p.Rough || p.MinorityFull || len(p.Faults) == 0 || r.IntN(8) == 0 {
		return
	}
	p.Faults = append(p.Faults, Fault{
		Kind: RaiseFormat, At: between(r, 300*time.Millisecond, p.Length/3),
		For: between(r, pace[RaiseFormat].least, 2*time.Second), Draw: r.Uint64(),
	})
	slices.SortStableFunc(p.Faults, func(a, b Fault) int { return int(a.At - b.At) })
}

// hasOlderFounder reports whether a founder begins with the previous release.
func (p *Plan) hasOlderFounder() bool { return p.Upgraded < p.Nodes }

// formatOf returns the highest entry format of the binary with which a founder begins.
func (p *Plan) formatOf(founder int) uint32 {
	if founder < p.Upgraded {
		return datadir.HighestFormat
	}
	return datadir.BaseFormat
}
