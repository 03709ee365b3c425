package history

import (
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

const (
	// scanIdle is how long a scan may pause between two pages.
	scanIdle = time.Minute
	// A scan delays compaction for up to scanHistory, and until scanHistoryBytes were written.
	scanHistory      = time.Hour
	scanHistoryBytes = 4 * DefaultBytes
	// maxScans limits the number of revisions that are kept for scans.
	maxScans = 1024
)

// scans are the reads of several pages that a replica is serving, such as backups. A leader does not
// compact their revisions. A follower has the leader keep them by recording larger history limits.
// It is safe for concurrent use.
type scans struct {
	mu      sync.Mutex
	running map[model.Revision]*scan
}

// scan is the state of the scans at one revision.
type scan struct {
	readers int
	// began is the first sample after the first page, or nil. read is the time of the first sample after
	// the latest page, unless fresh says that there was none yet.
	began *sample
	read  time.Duration
	fresh bool
	// lasting is set if extend has seen the scan.
	lasting bool
}

// NotePage is called with each page of a range that the replica has read, so that compaction waits for the next.
func (k *Maintainer) NotePage(opts *model.RangeOptions, page *model.RangeResult) {
	k.scans.note(opts, page)
}

// note records a page that was read. Only a page that is cut short by its size begins a scan, since a
// caller with a limit often wants no more.
func (s *scans) note(opts *model.RangeOptions, page *model.RangeResult) {
	continues := page.More && page.Count != opts.Limit
	if opts.MaxBytes == 0 || (!continues && opts.Revision == model.Latest) {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	known := s.running[page.Revision]
	switch {
	case known != nil && continues:
		known.fresh = true
		if opts.Revision == model.Latest {
			known.readers++
		}
	case known != nil:
		known.readers--
		if known.readers == 0 {
			delete(s.running, page.Revision)
		}
	case continues && len(s.running) < maxScans:
		if s.running == nil {
			s.running = map[model.Revision]*scan{}
		}
		s.running[page.Revision] = &scan{readers: 1, fresh: true}
	}
}

// oldest returns the oldest revision that a scan needs, or now.revision. It forgets abandoned scans.
func (s *scans) oldest(now sample, compacted model.Revision) model.Revision {
	s.mu.Lock()
	defer s.mu.Unlock()
	oldest := now.revision
	for revision, scan := range s.running {
		if scan.began == nil || scan.began.written > now.written { // A new machine counts from 0.
			scan.began = new(now)
		}
		if scan.fresh {
			scan.read = now.time
			scan.fresh = false
		}
		if revision < compacted || now.time-scan.read >= scanIdle {
			delete(s.running, revision)
		} else if now.time-scan.began.time < scanHistory && now.written-scan.began.written < scanHistoryBytes {
			oldest = min(oldest, revision)
		}
	}
	return oldest
}

// OldestScan returns the oldest revision that a scan is reading, or newest.
func (k *Maintainer) OldestScan(newest model.Revision) model.Revision {
	k.scans.mu.Lock()
	defer k.scans.mu.Unlock()
	for revision := range k.scans.running {
		newest = min(newest, revision)
	}
	return newest
}

// extend raises a member's limits if a scan has lasted since the previous call.
func (s *scans) extend(limits *kvmachine.MemberSettings) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, scan := range s.running {
		if scan.lasting && limits.Keep >= 0 {
			limits.Keep = max(limits.Keep, scanHistory)
			limits.Bytes = max(limits.Bytes, scanHistoryBytes)
		}
		scan.lasting = true
	}
}
