package history

import (
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/scan/paging"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

const (
	// scanIdle is how long a scan may pause between two pages or renewals.
	scanIdle = time.Minute
	// A scan delays compaction for up to scanHistory, and until scanHistoryBytes were written.
	scanHistory      = paging.MaxHold
	scanHistoryBytes = 4 * DefaultBytes
	// maxScans limits the number of revisions that are kept for scans.
	maxScans = 1024
	// longRenewals is the number of renewals, of which a reader sends one a second, that make a scan long.
	longRenewals = 30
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
	// renewals counts those of a paging.Hold. No page tells when such a reader is done, so its scan ends by idling.
	renewals int
	// began is the first sample at which the revision was history, or else the latest, or nil. read is the time of
	// the first sample after the latest page or renewal, unless fresh says that there was none yet.
	began *sample
	read  time.Duration
	fresh bool
	// lasting is set if extend has seen the scan.
	lasting bool
}

// NotePage is called with each page of a range that the replica has read, so that compaction waits for the next.
func (k *Maintainer) NotePage(opts *model.RangeOptions, page *model.RangeResult) {
	switch held := paging.Renewed(opts); {
	case held == 0:
		k.scans.note(opts, page)
	case held > page.Revision: // No reader has that revision, and its scan would never age.
	case held >= kvmachine.Of(k.group).Compacted():
		k.scans.renew(held)
	}
}

// renew records that a reader still needs a revision.
func (s *scans) renew(revision model.Revision) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if known := s.running[revision]; known != nil {
		known.renewals++
		known.fresh = true
		return
	}
	s.add(revision, &scan{renewals: 1, fresh: true})
}

// add begins a scan, unless there are too many. REQUIRES: mu.
func (s *scans) add(revision model.Revision, first *scan) {
	if s.running == nil {
		s.running = map[model.Revision]*scan{}
	}
	if len(s.running) < maxScans {
		s.running[revision] = first
	}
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
		if known.readers == 0 && known.renewals == 0 {
			delete(s.running, page.Revision)
		}
	case continues:
		s.add(page.Revision, &scan{readers: 1, fresh: true})
	}
}

// oldest returns the oldest revision that a scan needs, or now.revision. It forgets abandoned scans.
func (s *scans) oldest(now sample, compacted model.Revision) model.Revision {
	s.mu.Lock()
	defer s.mu.Unlock()
	oldest := now.revision
	for revision, scan := range s.running {
		// Readers of an idle store share a revision, and must not use up each other's time. A new machine counts from 0.
		if scan.began == nil || scan.began.revision <= revision || scan.began.written > now.written {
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

// OldestScan returns the oldest revision that a scan is reading or a slow watch needs, or newest.
func (k *Maintainer) OldestScan(newest model.Revision) model.Revision {
	if cursor := kvmachine.OldestWatch(kvmachine.Of(k.group)); cursor != 0 {
		newest = min(newest, cursor-1)
	}
	k.scans.mu.Lock()
	defer k.scans.mu.Unlock()
	for revision := range k.scans.running {
		newest = min(newest, revision)
	}
	return newest
}

// extend raises a member's limits if a scan has lasted since the previous call. A leader needs that only in case
// another member takes over, so it spends the entries on long scans alone.
func (s *scans) extend(limits *kvmachine.MemberSettings, leads bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, scan := range s.running {
		needed := !leads || scan.renewals >= longRenewals
		if needed && scan.lasting {
			raiseForScan(limits)
		}
		scan.lasting = true
	}
}

// raiseForScan raises a member's limits to those of a scan, unless its history never expires.
func raiseForScan(limits *kvmachine.MemberSettings) {
	if limits.Keep >= 0 {
		limits.Keep = max(limits.Keep, scanHistory)
		limits.Bytes = max(limits.Bytes, scanHistoryBytes)
	}
}
