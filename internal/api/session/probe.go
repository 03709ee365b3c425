package session

import (
	"context"
	"sync/atomic"
)

// Probe is a context that tells whether it has reached a store. A store or client calls Of before it
// sends any write.
type Probe struct {
	context.Context
	arrived atomic.Bool
}

// Value notes a request for Key.
func (p *Probe) Value(k any) any {
	if _, ok := k.(Key); ok {
		p.arrived.Store(true)
	}
	return p.Context.Value(k)
}

// Arrived reports whether Of was called with p, or with a context that is derived from it.
func (p *Probe) Arrived() bool { return p.arrived.Load() }
