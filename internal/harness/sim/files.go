package sim

import (
	"math/rand/v2"
	"slices"
	"syscall"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
)

// drawFiles makes nodes run out of file descriptors, in an eighth of the plans.
func (p *Plan) drawFiles(r *rand.Rand) {
	if r.IntN(8) > 0 || p.MinorityFull {
		return
	}
	before := len(p.Faults)
	p.drawThroughout(NoFiles, r)
	if len(p.Faults) > before && r.IntN(2) == 0 { // so that no other fault restarts a stuck node
		p.Faults = slices.DeleteFunc(p.Faults, func(f Fault) bool {
			return f.Kind != NoFiles && f.Kind != HandOver && f.Kind != Burst
		})
	}
}

// denyFiles makes every open of a file fail until the fault ends. That is no excuse for a replica
// to stop: a file that can't be opened is not damaged, and the node has to recover by itself.
func (l *host) denyFiles() (remove func()) {
	l.diskFaults++ // a start may fail
	return l.disk.Inject(disk.Fault{
		Ops: []disk.OpKind{disk.OpOpen, disk.OpCreate, disk.OpList, disk.OpSyncDir}, Err: syscall.EMFILE,
	})
}
