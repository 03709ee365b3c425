package sim

import (
	"math/rand/v2"
	"slices"
	"syscall"

	"github.com/ledgerkv/ledgerkv/internal/harness/sim/disk"
)

// drawFiles has nodes run out of open files, in an eighth of the plans.
func (p *Plan) drawFiles(r *rand.Rand) {
	if r.IntN(8) > 0 || p.MinorityFull {
		return
	}
	before := len(p.Faults)
	p.drawThroughout(NoFiles, r)
	if len(p.Faults) > before && r.IntN(2) == 0 { // nothing else restarts a node that does not get on
		p.Faults = slices.DeleteFunc(p.Faults, func(f Fault) bool { return f.Kind != NoFiles && f.Kind != HandOver && f.Kind != Burst })
	}
}

// denyFiles lets a node open no file until the fault ends. Nothing excuses a replica that stops:
// what can't be opened is not damaged, and the node has to go on by itself.
func (l *host) denyFiles() (remove func()) {
	l.troubled++ // a start may fail
	return l.disk.Inject(disk.Fault{Ops: []disk.OpKind{disk.OpOpen, disk.OpCreate, disk.OpList, disk.OpSyncDir}, Err: syscall.EMFILE})
}
