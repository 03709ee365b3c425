package workers

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/streams/openbatch"
	calloutcome "github.com/ledgerkv/ledgerkv/internal/base/outcome"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

const (
	// readWait is how long a read waits for a message before it is renewed.
	readWait = 24 * time.Hour
	// promptRead is the longest pause between two reads after which new messages count as fresh.
	promptRead = 100 * time.Millisecond
)

// page is the result of a read of the stream.
type page struct {
	model.StreamPage
	readAt time.Time
	// fresh means that the reader was waiting for these messages.
	fresh bool
	// gap means that the next message is gone. Only Info is set.
	gap bool
}

// follow sends the pages of the stream, up to a gap. It returns when a read fails or ctx ends.
func (c *Config) follow(ctx context.Context, opts model.StreamReadOptions, to chan<- page) error {
	opts.Limit = pageJobs
	var reachedEnd time.Time
	for ; ctx.Err() == nil; opts.Wait = readWait {
		p := page{fresh: time.Since(reachedEnd) < promptRead}
		opts.MaxBytes = c.pageBytes()
		var err error
		p.StreamPage, err = c.DB.ReadStream(calloutcome.Patient(openbatch.Unrelated(ctx)), c.Stream, opts)
		p.readAt = time.Now()
		p.gap = errors.Is(err, model.ErrCompacted) || errors.Is(err, model.ErrStreamDeleted)
		if p.gap {
			p.Info, err = c.streamInfo(ctx)
		}
		if err != nil && !errors.Is(err, model.ErrNoStream) {
			return err
		}
		p.Next = max(p.Next, opts.Offset)
		if p.Next >= p.Info.Next {
			reachedEnd = p.readAt
		}
		select {
		case to <- p:
		case <-ctx.Done():
		}
		if p.gap {
			<-ctx.Done()
		}
		opts.Offset = p.Next
		opts.Generation = p.Info.Generation
		opts.Seen = max(opts.Seen, p.Revision)
		opts.SkipRemoved = false
	}
	return ctx.Err()
}

func (s *scheduler) addPage(p page) {
	if p.gap {
		s.gap = p.Info
		s.ended = true
		return
	}
	s.round.changed = s.round.changed || p.Next != s.state.Next || p.Info.Generation != s.state.Generation
	s.state.Generation = p.Info.Generation
	s.state.Next = p.Next - uint64(len(p.Messages))
	s.seen = max(s.seen, p.Revision)
	jobs := make([]*job, len(p.Messages))
	for i, m := range p.Messages {
		jobs[i] = newJob(m.Offset, detach(m))
	}
	if n := len(jobs); n > 0 {
		s.clock.observe(p.Messages[n-1].Time, p.readAt, p.fresh)
	}
	s.unread = jobs
	s.unreadSince = s.clock.now()
}

// fillWindow moves unread jobs into the window. REQUIRES: the round has changed no lane.
func (s *scheduler) fillWindow(ctx context.Context) error {
	if len(s.unread) == 0 {
		return nil
	}
	n := len(s.unread)
	if s.overQuota == nil { // Otherwise the delayed messages may be unable to enter their lanes.
		n = s.firstOvertaker()
	}
	s.state.Next += uint64(n)
	s.round.changed = s.round.changed || n > 0
	err := s.addJobs(ctx, s.unread[:n])
	s.unread = slices.Delete(s.unread, 0, n)
	return err
}

// firstOvertaker returns the index of the first unread job that could overtake a delayed message of its key
// which was due when the job was appended, or len(s.unread).
func (s *scheduler) firstOvertaker() int {
	outside := map[string]int64{} // the earliest due time for each lane
	note := func(j *job) {
		if due, ok := outside[j.Lane]; !ok || j.Due < due {
			outside[j.Lane] = j.Due
		}
	}
	for _, j := range slices.Concat(s.early, s.arriving) {
		note(j)
	}
	// Without this limit, a slow local clock would make all keys wait for the backoff of one.
	latest := min(s.unreadSince, s.clock.now())
	for i, j := range s.unread {
		if j.Outside {
			note(j)
		} else if j.Lane != "" {
			appended := min(j.message.Time.UnixMicro()+1, latest)
			if due, ok := outside[j.Lane]; (ok && due <= appended) || s.nextArrival() <= appended {
				return i
			}
		}
	}
	return len(s.unread)
}

// newJob returns a job for the window. m is nil if the message is gone.
func newJob(offset uint64, m *model.Message) *job {
	j := &job{ticket: ticket{Offset: offset}, inWindow: true, message: m}
	if m == nil {
		return j
	}
	due, replaced, err := planDelay(m, time.Now())
	if err != nil {
		j.Error = errorText(err)
	}
	j.Size = m.Size()
	j.Lane = laneOf(m.Key)
	j.Due = due
	j.Replaced = replaced
	j.Outside = due != 0 || err != nil
	return j
}

// addJobs appends jobs to the window.
func (s *scheduler) addJobs(ctx context.Context, jobs []*job) error {
	if err := s.loadLanes(ctx, jobs); err != nil {
		return err
	}
	if err := s.discountLead(ctx, jobs); err != nil {
		return err
	}
	s.window = append(s.window, jobs...)
	for _, j := range jobs {
		s.windowSize += j.Size
		switch {
		case j.message == nil:
			s.gone = append(s.gone, j)
		case j.Outside:
			s.early = append(s.early, j)
		case j.Lane == "":
			s.makeReady(j)
		default:
			l := s.lanes[j.Lane]
			l.window = append(l.window, j)
			if !l.stored && len(l.window) == 1 {
				s.makeReady(j)
			}
		}
	}
	return nil
}

func (s *scheduler) leaveWindow(j *job) {
	s.windowSize -= j.Size
	s.round.changed = true
	j.inWindow = false
	j.message = nil
}

// passGap returns the gap at which the workers are stuck, if any. With SkipGaps it moves past the gap
// instead, and reports whether the reader has to start again.
func (s *scheduler) passGap() (restart bool, gap error) {
	s.gone = slices.DeleteFunc(s.gone, func(j *job) bool {
		if s.SkipGaps && j.inWindow && j.owner == nil {
			s.leaveWindow(j)
			s.record.Skipped++
		}
		return !j.inWindow
	})
	if len(s.gone) > 0 && !s.SkipGaps {
		return false, s.Gap(s.state.Generation, s.gone[0].Offset, s.gap)
	}
	if !s.ended {
		return false, nil
	}
	gap = s.Gap(s.state.Generation, s.state.Next, s.gap)
	switch {
	case gap == nil: // The stream has changed again since the read.
		return true, nil
	case !s.SkipGaps:
		return false, gap
	case len(s.window) > 0: // The restart would lose the only copies of these messages.
		return false, nil
	case errors.Is(gap, model.ErrStreamDeleted):
		s.state.Generation = 0
		s.state.Next = 0
	default:
		s.record.Skipped += s.gap.First - s.state.Next
		s.state.Generation = s.gap.Generation
		s.state.Next = s.gap.First
	}
	s.Log.Warn("the workers are moving past a gap", "err", gap)
	s.round.changed = true
	return true, nil
}
