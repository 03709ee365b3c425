package workers

import (
	"cmp"
	"context"
	"slices"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// lane orders the messages of one key. Only the first may run. Parked messages come first: one with
// its ticket in dueDir, and then a queue. The messages in the window follow.
type lane struct {
	name string
	// stored is set if the lane has a parked message, and therefore a key.
	stored bool
	queue  queueBounds
	// first is the first parked message, if it is loaded.
	first  *job
	window []*job
	// arriving counts the lane's jobs in scheduler.arriving.
	arriving int
}

// queueBounds says that a lane's queue has the numbers [Head, Tail).
type queueBounds struct{ Head, Tail uint64 }

// loadLanes brings the lanes of jobs into memory. REQUIRES: the round has changed no lane.
func (s *scheduler) loadLanes(ctx context.Context, jobs []*job) error {
	var unknown []*lane
	var keys [][]byte
	for _, j := range jobs {
		if j.Lane == "" || s.lanes[j.Lane] != nil || (j.inWindow && j.Outside) {
			continue
		}
		l := &lane{name: j.Lane}
		s.lanes[j.Lane] = l
		if s.state.Lanes > 0 {
			unknown = append(unknown, l)
			keys = append(keys, s.Keys.key(laneDir+l.name))
		}
	}
	items, err := s.getAll(ctx, s.seen, keys)
	for i := 0; i < len(items) && err == nil; i++ {
		if items[i].ModRevision != 0 {
			unknown[i].stored = true
			err = decode(keys[i], items[i].Value, &unknown[i].queue)
		}
	}
	return err
}

func (s *scheduler) saveLane(l *lane) {
	s.round.write(model.Put(s.Keys.key(laneDir+l.name), encodeCompact(l.queue)))
}

// enqueue makes a loaded job the last parked message of its lane, and reports whether it is the first.
func (s *scheduler) enqueue(l *lane, j *job) (first bool) {
	first = !l.stored
	j.Outside = false
	s.round.setStatus(&j.ticket, waiting)
	if first {
		l.stored = true
		l.first = j
		s.state.Lanes++
		s.putDue(j)
	} else {
		s.round.write(model.Put(s.Keys.queued(l.name, l.queue.Tail), encode(&j.ticket)))
		l.queue.Tail++
		s.unload(j)
	}
	s.saveLane(l)
	return first
}

// leaveLane lets the next message run, once the first one of a lane has finished.
func (s *scheduler) leaveLane(j *job) {
	l := s.lanes[j.Lane]
	switch {
	case l == nil:
		return
	case !l.stored:
		pop(&l.window)
	case l.queue.Head < l.queue.Tail:
		s.vacant = append(s.vacant, l)
		return
	default:
		l.stored = false
		s.state.Lanes--
		s.round.write(model.Delete(s.Keys.key(laneDir + l.name)))
	}
	if len(l.window) > 0 {
		s.makeReady(l.window[0])
	}
}

// advanceLanes moves the next ticket of each vacant lane from its queue to dueDir.
func (s *scheduler) advanceLanes(ctx context.Context) error {
	keys := make([][]byte, len(s.vacant))
	for i, l := range s.vacant {
		keys[i] = s.Keys.queued(l.name, l.queue.Head)
	}
	tickets, err := s.readTickets(ctx, keys)
	if err != nil {
		return err
	}
	now := s.clock.now()
	othersDue := s.due.next <= now
	for i, l := range s.vacant {
		s.round.write(model.Delete(keys[i]))
		l.queue.Head++
		s.saveLane(l)
		j := &job{ticket: tickets[i]}
		j.Due = now
		if !othersDue && !s.loadedFull() {
			s.keepLoaded(j)
			l.first = j
			s.makeReady(j)
		}
		s.putDue(j)
	}
	s.vacant = nil
	return nil
}

// admit gives the delayed and resent messages that are due their places in their lanes, behind all
// messages that were appended before them.
func (s *scheduler) admit() {
	s.arriving = slices.DeleteFunc(s.arriving, func(j *job) bool {
		l := s.lanes[j.Lane]
		for len(l.window) > 0 && (!l.stored || l.window[0].Offset < j.Offset) {
			if !s.canPark() {
				return false
			}
			s.park(l.window[0])
		}
		if s.roundFull() {
			return false
		}
		l.arriving--
		s.round.write(model.Delete(s.Keys.due(j.Due, j.ID)))
		first := s.enqueue(l, j)
		switch {
		case first && j.outOfTurn: // The stored lane now keeps its key's order, and loadDue will load it again.
			s.unload(j)
			s.putDue(j)
		case first:
			s.makeReady(j)
		}
		return true
	})
}

// parkBlocked parks the messages behind a retry. If blocked messages fill the window while a free handler could
// run a later one, it also parks the longest lanes. It forgets the lanes without a job in memory.
func (s *scheduler) parkBlocked() {
	starved := s.isStarved() && s.hasWorkAhead()
	var blocked []*lane
	for name, l := range s.lanes {
		switch {
		case len(l.window) == 0:
			if l.first == nil && l.arriving == 0 {
				delete(s.lanes, name)
			}
		case l.stored && l.first == nil, starved && (l.stored || len(l.window) > 1):
			blocked = append(blocked, l)
		}
	}
	slices.SortFunc(blocked, func(a, b *lane) int {
		return cmp.Or(len(b.window)-len(a.window), cmp.Compare(a.window[0].Offset, b.window[0].Offset))
	})
	for _, l := range blocked {
		for len(l.window) > 0 && s.canPark() {
			s.park(l.window[0])
		}
	}
}

// pop removes and returns the first element of a queue.
func pop[T any](queue *[]*T) *T {
	first := (*queue)[0]
	(*queue)[0] = nil
	*queue = (*queue)[1:]
	return first
}
