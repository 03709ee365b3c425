package replica

import (
	"time"

	"github.com/ledgerkv/ledgerkv/raft"
)

const (
	// maxSpareSegments limits the removed segment files that a group with a state machine keeps for reuse. A new file
	// has to be filled with zeros first, which doubles the writes to the device. By default, a snapshot frees this
	// many.
	maxSpareSegments = 16
	// A log gives its spare segments back if it grows by less than 1/spareShare of a segment in sparePeriod.
	sparePeriod = time.Minute
	spareShare  = 16
)

// spareWatch notices when a log no longer needs its spare segments. Raft loop.
type spareWatch struct {
	// The log ended at end when it was last checked.
	checkedAt raft.Monotonic
	end       raft.Position
	// released is the log's base when the spares were last given back. Only a trim makes new ones.
	released raft.Index
}

// check has the provisioner remove the spares of a log that has gone quiet.
func (w *spareWatch) check(r *Replica, now raft.Monotonic) {
	if r.opts.Factory == nil || now.Sub(w.checkedAt) < sparePeriod {
		return
	}
	end, base := r.Ledger.End(), r.Ledger.BaseID().Index
	quiet := end < w.end+raft.Position(r.opts.SegmentSize/spareShare)
	w.checkedAt = now
	w.end = end
	if quiet && base != w.released {
		w.released = base
		r.provision.sparesUnused.Store(true)
		r.Node.provisioner.work.Add(r)
	}
}
