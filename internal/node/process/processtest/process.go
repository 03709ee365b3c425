package processtest

import (
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/process"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// New returns the process of an admitted initial member. It fills in the defaults of opts.
func New(opts config.Options) *process.Process {
	opts.SetDefaults()
	p := process.New(opts, [16]byte{}, model.UUID{1}, map[raft.NodeID]model.UUID{}, 1, func() {})
	p.Self.ID.Store(&opts.ID)
	p.Self.SetState(process.StateFounder)
	return p
}

// Settle turns the loops of a process until none has anything to do.
func Settle(p *process.Process) {
	for busy := true; busy; {
		busy = false
		for _, l := range p.AllLoops() {
			if l.Ready() {
				l.Turn()
				busy = true
			}
		}
	}
}
