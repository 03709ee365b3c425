package pebble

import (
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// At full speed, a fold, a flush or a compaction takes a processor from the commits, on all replicas at the same
// moment. So each pauses after a step, for pauseFactor times as long as that took, and at most for maxPause.
const (
	pauseFactor = 3
	maxPause    = 20 * time.Millisecond
	// busyPeriod is how long a job goes on pausing after a commit.
	busyPeriod = 50 * time.Millisecond
	// A job stops pausing after fewSearches, because the work that it has left makes each search of Pebble slower.
	fewSearches = 1000
	// compactionCategory is how Pebble labels the tables of a compaction.
	compactionCategory vfs.DiskWriteCategory = "pebble-compaction"
)

// pacer slows one job down, a fold or the writing of a table, while commits arrive.
type pacer struct {
	health *health
	// resumed is when the current step began.
	resumed time.Time
	// commits is the last value of health.commits, and busyUntil is busyPeriod after that was seen.
	commits   uint64
	busyUntil time.Time
	// searches is health.searches as of the start of the job.
	searches int64
}

func newPacer(h *health) *pacer {
	return &pacer{health: h, resumed: time.Now(), commits: h.commits.Load(), searches: h.searches.Load()}
}

// endStep blocks for the pause after a step, and reports whether there was one.
func (p *pacer) endStep() (paused bool) {
	worked := time.Since(p.resumed)
	// In virtual time, work takes no time. A pause under a mutex would never end there.
	paused = worked > 0 && p.mayPause()
	if paused {
		p.health.sleep(min(pauseFactor*worked, maxPause))
	}
	p.resumed = time.Now()
	return paused
}

func (p *pacer) mayPause() bool {
	now := time.Now()
	if commits := p.health.commits.Load(); commits != p.commits {
		p.commits = commits
		p.busyUntil = now.Add(busyPeriod)
	}
	searched := p.health.searches.Load()-p.searches > fewSearches
	return now.Before(p.busyUntil) && !searched && p.health.hasSlack()
}

// hasSlack reports whether nobody waits for background work, and commits are far from having to.
func (h *health) hasSlack() bool {
	if h.waiters.Load() > 0 || h.failing.Load() || h.isClosing() {
		return false
	}
	return !h.load.reaches(loadHurries) && h.flushed.Load() >= h.awaited.Load() &&
		h.sublevels.Load() < h.stopSublevels.Load()/3*2
}

// isFlushingBatch reports whether a large batch is on its way to the disk.
func (h *health) isFlushingBatch() bool {
	return h.written.Load()-h.flushed.Load() >= h.stopBytes/stopMemTables
}

// pacedFile is a table for which each write ends a step.
type pacedFile struct {
	vfs.File
	pacer    *pacer
	category vfs.DiskWriteCategory
}

func (f pacedFile) Write(p []byte) (int, error) {
	paused := f.pacer.endStep()
	// A compaction also waits for the flush of a fold, or their shares of the processor would add up.
	for paused && f.category == compactionCategory && f.pacer.health.isFlushingBatch() && f.pacer.mayPause() {
		f.pacer.health.sleep(maxPause)
	}
	n, err := f.File.Write(p)
	f.pacer.resumed = time.Now() // Waiting for the disk is no work.
	return n, err
}
