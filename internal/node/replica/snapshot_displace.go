package replica

import (
	"errors"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

// A machine in memory may not fit beside the one that it replaces. While it loads its snapshot, it can displace the
// old one: the node stops using that, and the new machine frees its data. The old one stays current, and has to
// make its readers wait.
//
// Nothing changes on disk, so a crash has the same effect as in any installation. If the installation fails, the
// replica abandons the old machine, and rebuilds its state as repair_state.go describes.

var errDisplaced = errors.New("its memory was given to a snapshot, which could not be installed")

// displaceable returns the machine that an installation may displace, or nil. Snapshots loop.
func (m *snapshots) displaceable(r *Replica) *currentMachine {
	if n := m.lostMachineOf(r); n != nil && n.filling {
		return nil // Another snapshot is being read into it.
	}
	return r.snapshots.current.Load()
}

// Replaced returns the machine that the snapshot may displace, or nil.
func (p *pacedReader) Replaced() statemachine.Machine {
	if p.replaced == nil {
		return nil
	}
	return p.replaced.machine
}

// Displace returns once the node has stopped applying entries to the replaced machine, and reading snapshots of it.
// It fails if the replica is closing. REQUIRES: Replaced is not nil.
func (p *pacedReader) Displace() error {
	r := p.replica
	r.Log.Info("freeing the old state to make room for a snapshot; reads wait until that is loaded")
	// The applier sets inTurn before it checks displaced, so at least one side sees the other.
	r.apply.displaced.Store(p.replaced)
	for inUse := true; inUse; {
		inUse = r.apply.inTurn.Load()
		// The last pause lets the loop take over a snapshot that the applier has just begun.
		if !p.pause(struct{}{}) {
			return errClosing
		}
	}
	r.Node.snapshots.abortWriting(p.replaced.machine)
	return nil
}

// isDisplaced reports whether the current machine was displaced. Any goroutine.
func (s *applyState) isDisplaced() bool {
	displaced := s.displaced.Load()
	return displaced != nil && displaced == s.snapshots.current.Load()
}
