package replica

import (
	"errors"

	"github.com/ledgerkv/ledgerkv/raft"
)

// diskUse is the usage of the leader's disk, for the retention rules. The zero value has no effect
// on them, and also means that the usage is unknown.
type diskUse struct {
	// crowded is set if the disk is fuller than GroupOptions.TrimAnyHourFrom.
	crowded bool
	// freeTo is the position below which the log has to be removed for the disk to be no fuller
	// than GroupOptions.TrimAnyAgeFrom, or 0 if nothing has to be. As it is a position and not a
	// number of bytes, a second check before the first trim is done removes nothing more.
	freeTo uint64
	// used is the share of the disk that is in use.
	used float64
}

// requestDiskUse asks the provisioner to measure the disk usage (measureDisk), as that may block.
// If the disk is too full, proposeTrim is called with the result.
func (rt *retention) requestDiskUse() {
	if rt.driver.leads() && rt.opts.WatchesDisk() && !rt.r.space.useWanted.Swap(true) {
		rt.r.Node.provisioner.work.Add(rt.r)
	}
}

// measureDisk finds out how full the disk is, and has the Raft loop trim the log if that is too full.
func (p *provisionState) measureDisk() {
	base := uint64(p.ledger.Base().Position)
	space, err := p.ledger.DiskSpace()
	if err == nil && space.Total == 0 {
		err = errors.New("the file system reports no size")
	}
	if unknown := err != nil; unknown != p.diskUseUnknown {
		p.diskUseUnknown = unknown
		if unknown {
			p.r.Log.Warn("can't measure the disk usage; meanwhile the log is trimmed only by size and age", "err", err)
		}
	}
	if err != nil {
		return
	}
	taken, total := float64(space.Total-min(space.Free, space.Total)), float64(space.Total)
	use, opts := diskUse{used: taken / total}, p.r.liveOpts.Load()
	use.crowded = opts.TrimAnyHourFrom > 0 && use.used > opts.TrimAnyHourFrom
	// Leaving is space of segments that are no longer part of the log: it will be free soon.
	surplus := taken - total*opts.TrimAnyAgeFrom - float64(space.Leaving)
	if opts.TrimAnyAgeFrom > 0 && surplus > 0 {
		use.freeTo = base + uint64(surplus) + 1
	}
	if use.crowded || use.freeTo > 0 {
		p.r.tell(diskCrowded{use})
	}
}

// limitByDisk returns the limit at which a trim removes the segments below disk.freeTo, or 0 if all
// may stay. It is one above the first entry that is to stay, so that a trim removes the segment
// before that entry.
func (rt *retention) limitByDisk(disk diskUse) raft.Index {
	end := uint64(rt.ledger.End())
	if disk.freeTo == 0 || end == 0 {
		return 0
	}
	return rt.segmentAt(min(disk.freeTo+rt.opts.SegmentSize-1, end-1)) + 1
}
