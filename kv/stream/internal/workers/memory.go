package workers

import (
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
)

// Under a memory limit, the schedulers of a process that hold messages share 1/heapShare of the live heap equally.

const (
	heapShare      = 16
	minWindowBytes = 1 << 20
	maxWindowBytes = 64 << 20
	// windowPages is the least number of pages that fit in a window. About as many are on their way to it.
	windowPages = 4
)

// busySchedulers counts the schedulers of the process that hold messages.
var busySchedulers atomic.Int64

// memoryShare returns how many bytes of messages a scheduler may hold.
func (c *Config) memoryShare() int {
	heap := c.heap()
	if heap == 0 {
		return maxWindowBytes
	}
	share := heap / heapShare / max(busySchedulers.Load(), 1)
	return int(min(max(share, minWindowBytes), maxWindowBytes))
}

func (c *Config) pageBytes() int { return min(c.memoryShare()/windowPages, kvlimit.DefaultPageBytes) }

// share is a scheduler's part of the memory.
type share struct{ bytes, handlers int }

// filledBy reports whether a number of jobs with a total size leave no memory for another one.
func (s share) filledBy(jobs, size int) bool {
	if jobs < s.handlers {
		return size >= maxWindowBytes // Otherwise a few large, long jobs would keep all other handlers idle.
	}
	return size >= s.bytes
}

// takeShare sets the share for one round. A share that changed between a round and the wait after it could make
// the scheduler wait for neither its reader nor its scout.
func (s *scheduler) takeShare() {
	s.setBusy(len(s.window)+len(s.unread)+len(s.loaded) > 0)
	s.share = share{bytes: s.memoryShare()}
	for _, m := range s.members {
		if m.alive {
			s.share.handlers += m.report.Concurrency
		}
	}
}

func (s *scheduler) setBusy(busy bool) {
	switch {
	case busy && !s.busy:
		busySchedulers.Add(1)
	case !busy && s.busy:
		busySchedulers.Add(-1)
	}
	s.busy = busy
}
