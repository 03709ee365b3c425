package workers

import (
	"bytes"
	"context"
	"math"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/keylog"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

const (
	never = math.MaxInt64
	// A round reads duePage tickets from dueDir, and up to maxDuePage while all that it reads are due.
	duePage    = 256
	maxDuePage = 2048
	// postponement is how long postponeBlocked keeps a job out of memory.
	postponement = time.Minute
)

// dueCursor is a place in dueDir. No ticket that it has yet to load is below the key from, or due before next.
type dueCursor struct {
	from []byte
	next int64
}

// include moves the cursor back to a ticket, if it has passed that.
func (c *dueCursor) include(key []byte, due int64) {
	c.next = min(c.next, due)
	if bytes.Compare(key, c.from) < 0 {
		c.from = key
	}
}

// copyMessage moves a job's message from the window into keys.
func (s *scheduler) copyMessage(j *job) {
	m := j.message
	data := encodeCompact(&body{m.Revision, m.Time.UnixNano(), m.Key, s.headersOfCopy(j), m.Body})
	s.leaveWindow(j)
	s.state.LastID++
	s.keepCanceled(j, s.state.LastID)
	j.ID = s.state.LastID
	j.Size = len(data)
	for n := range parts(j.Size) {
		op := model.Put(s.Keys.part(j.ID, n), data[n*partBytes:min((n+1)*partBytes, j.Size)])
		s.round.bodies = append(s.round.bodies, op)
		s.round.bytes += opBytes(op)
	}
}

// park parks a job that has no earlier message of its key in the window. A job that is ready or
// claimed stays so.
func (s *scheduler) park(j *job) {
	s.copyMessage(j)
	s.keepLoaded(j)
	j.Due = s.clock.now()
	if j.owner != nil {
		j.owner.changed = true
	}
	if l := s.lanes[j.Lane]; l != nil {
		s.enqueue(l, pop(&l.window))
		return
	}
	s.round.setStatus(&j.ticket, waiting)
	s.putDue(j)
}

// parkEarly parks the delayed messages, even those that are due, so that they keep their order.
func (s *scheduler) parkEarly() {
	for len(s.early) > 0 && s.canPark() {
		j := pop(&s.early)
		s.copyMessage(j)
		if j.Error != "" {
			s.putDead(j)
			continue
		}
		s.round.setStatus(&j.ticket, delayed)
		s.putDue(j)
	}
}

func (s *scheduler) putDue(j *job) {
	key := s.Keys.due(j.Due, j.ID)
	s.round.write(model.Put(key, encode(&j.ticket)))
	if s.loaded[j.ID] != nil {
		return
	}
	s.due.include(key, j.Due)
	if j.isArrival() {
		s.arrivals.include(key, j.Due)
	}
}

// reschedule makes a loaded job due again after a pause.
func (s *scheduler) reschedule(j *job, pause time.Duration) {
	s.unload(j)
	s.round.write(model.Delete(s.Keys.due(j.Due, j.ID)))
	j.Due = s.clock.now() + max(pause, 0).Microseconds()
	s.putDue(j)
}

// hasBlockedParked reports whether a handler is free while there are suspects that postponeBlocked can put off.
// With any other job, the alarm would fire again and again for rounds that free no memory.
func (s *scheduler) hasBlockedParked() bool {
	later := s.ready.parked[len(s.ready.parked)/2:]
	return s.plan.Idle && slices.ContainsFunc(later, func(j *job) bool { return j.IsSuspect(s.MaxAttempts) })
}

// isCrowded reports whether a parked job is due for which there is no memory.
func (s *scheduler) isCrowded() bool { return s.loadedFull() && s.due.next <= s.clock.now() }

// postponeBlocked frees memory if suspects that wait for particular instances fill it, and so keep other due jobs
// from a free handler. Other retries stay: their wait ends soon, and would begin again with a new due time.
func (s *scheduler) postponeBlocked() {
	if !s.hasBlockedParked() || !s.isCrowded() {
		return
	}
	keep := len(s.ready.parked) / 2
	for i := len(s.ready.parked) - 1; i >= keep && !s.roundFull(); i-- {
		if j := s.ready.parked[i]; j.IsSuspect(s.MaxAttempts) {
			s.reschedule(j, postponement)
			s.ready.parked = slices.Delete(s.ready.parked, i, i+1)
		}
	}
}

func (s *scheduler) putDead(j *job) {
	j.Due = s.clock.now()
	s.round.setStatus(&j.ticket, dead)
	s.round.write(model.Put(s.Keys.numbered(deadDir, j.ID), encode(&j.ticket)))
	s.Log.Warn("a message is becoming a dead letter", "offset", j.Offset, "attempts", j.Attempts,
		"err", keylog.Cut(j.Error))
}

// loadDue loads parked messages whose time has come. REQUIRES: the round has changed no ticket.
func (s *scheduler) loadDue(ctx context.Context) error {
	if s.due.next > s.clock.now() || s.loadedFull() {
		return nil
	}
	return s.loadPage(ctx, false)
}

// loadPage loads the due jobs among the next tickets. Out of turn, it loads only arrivals, and ignores the limit on
// memory, because they don't stay there.
func (s *scheduler) loadPage(ctx context.Context, outOfTurn bool) error {
	c, limit := &s.due, s.dueLimit
	if outOfTurn {
		c, limit = &s.arrivals, maxDuePage
	}
	now := s.clock.now()
	read, err := s.DB.Range(ctx, model.RangeOptions{
		From: c.from, To: model.PrefixEnd(s.Keys.key(dueDir)), Limit: limit,
		Level: model.AtLeastRevision(s.seen),
	})
	if err != nil {
		return err
	}
	s.seen = max(s.seen, read.Revision)
	if !read.More {
		c.next = never
	}
	var jobs, premature []*job
	size := s.loadedSize
	for _, item := range read.Items {
		j := &job{outOfTurn: outOfTurn}
		if err := decode(item.Key, item.Value, &j.ticket); err != nil {
			return err
		}
		if j.Status == delayed && j.Due <= now {
			if err := s.askClock(ctx); err != nil {
				return err
			}
			now = s.clock.now()
		}
		full := !outOfTurn && s.share.filledBy(len(s.loaded)+len(jobs), size)
		if j.Due > now || full {
			c.next = j.Due
			break
		}
		c.from = append(item.Key, 0)
		c.next = max(c.next, j.Due)
		if outOfTurn && !j.isArrival() {
			continue
		}
		switch {
		case s.loaded[j.ID] != nil:
		case j.isPremature(now):
			premature = append(premature, j)
		default:
			j.Replaced = nil
			jobs = append(jobs, j)
			size += j.Size
		}
	}
	if err := s.restoreDelays(ctx, premature); err != nil {
		return err
	}
	s.dueLimit = min(max(2*len(jobs), duePage), maxDuePage)
	return s.addParked(ctx, jobs)
}

// addParked takes in jobs whose tickets are in dueDir.
func (s *scheduler) addParked(ctx context.Context, jobs []*job) error {
	if err := s.loadLanes(ctx, jobs); err != nil {
		return err
	}
	for _, j := range jobs {
		s.keepLoaded(j)
		switch l := s.lanes[j.Lane]; {
		case l == nil:
			s.makeReady(j)
		case j.Outside:
			l.arriving++
			s.arriving = append(s.arriving, j)
		default:
			l.first = j
			s.makeReady(j)
		}
	}
	return nil
}

func (s *scheduler) keepLoaded(j *job) {
	s.loaded[j.ID] = j
	s.loadedSize += j.Size
}

func (s *scheduler) unload(j *job) {
	delete(s.loaded, j.ID)
	s.loadedSize -= j.Size
	if l := s.lanes[j.Lane]; l != nil && l.first == j {
		l.first = nil
	}
}
