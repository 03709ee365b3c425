package workers

import (
	"bytes"
	"slices"
	"strconv"
	"strings"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

const crashText = "the instance crashed or lost contact with the store"

// parse is the inverse of numbered.
func (k Keys) parse(key []byte) (dir string, n uint64) {
	name := string(key[len(k):])
	end := strings.LastIndexByte(name, '/') + 1
	n, err := strconv.ParseUint(name[end:], 16, 64)
	if err != nil {
		return "", 0
	}
	return name[:end], n
}

// observe takes in changes under liveDir. They arrive in order, so the end of an executor is seen
// after everything that it has committed.
func (s *scheduler) observe(batch model.WatchBatch) error {
	s.seen = max(s.seen, batch.Revision)
	for _, event := range batch.Events {
		if bytes.Equal(event.Item.Key, s.Keys.key(wakeName)) {
			s.dueFrom = s.Keys.key(dueDir)
			s.nextDue = 0
			s.round.changed = true // The commit detects a reset.
		} else if err := s.observeKey(event); err != nil {
			return err
		}
	}
	return nil
}

func (s *scheduler) observeKey(event model.Event) error {
	switch dir, n := s.Keys.parse(event.Item.Key); {
	case dir == memberDir:
		s.member(n).alive = !event.Deleted
	case dir == trialDir:
		s.member(n).inTrial = !event.Deleted
	case dir == reserveDir:
		s.reserved = !event.Deleted
	case event.Deleted:
	case dir == ackDir:
		s.acks[n] = true
	case dir == reportDir:
		m := s.member(n)
		m.report = report{}
		if err := decode(event.Item.Key, event.Item.Value, &m.report); err != nil {
			return err
		}
		m.outcomes = make(map[uint64]outcome, len(m.report.Outcomes))
		for _, o := range m.report.Outcomes {
			m.outcomes[o.Claim] = o
		}
	}
	return nil
}

// settle ends the claims that have an outcome, and removes the executors that have ended.
func (s *scheduler) settle() {
	s.members = slices.DeleteFunc(s.members, func(m *member) bool {
		m.jobs = slices.DeleteFunc(m.jobs, func(j *job) bool { return s.settleClaim(m, j) })
		if m.changed {
			s.round.bytes += claimBytes * len(m.jobs)
		}
		if m.alive || len(m.jobs) > 0 {
			return false
		}
		s.round.write(model.Delete(s.Keys.numbered(claimsDir, m.id)))
		s.round.write(model.Delete(s.Keys.numbered(reportDir, m.id)))
		s.round.write(model.Delete(s.Keys.numbered(trialDir, m.id)))
		return true
	})
}

// settleClaim reports whether it has ended the claim of a job.
func (s *scheduler) settleClaim(m *member, j *job) bool {
	o, reported := m.outcomes[j.claim]
	switch {
	case m.alive && m.inTrial: // The handler may still crash after its commit, and the next claim would be blamed.
		return false
	case s.acks[j.claim]:
		o.Result = succeeded
	case reported:
	case m.report.Left, !m.alive && j.alone && !m.inTrial:
		o.Result = returned
	case !m.alive:
		o = outcome{Result: crashed, Error: crashText}
	default:
		return false
	}
	needsCopy := j.message != nil && o.Result != succeeded && o.Result != returned
	if s.roundFull() || needsCopy && !s.canPark() {
		return false
	}
	s.deleteAck(j.claim)
	j.owner = nil
	m.changed = true
	if needsCopy {
		s.park(j)
	}
	switch {
	case o.Result == succeeded:
		s.finish(j)
	case j.inWindow && j.message == nil: // It is part of a gap.
	case o.Result == returned, o.Result == unreadable:
		s.makeReady(j)
	default:
		j.FailedOn = m.id
		s.fail(j, o)
	}
	return true
}

func (s *scheduler) deleteAck(number uint64) {
	if s.acks[number] {
		delete(s.acks, number)
		s.round.write(model.Delete(s.Keys.numbered(ackDir, number)))
	}
}

func (s *scheduler) finish(j *job) {
	if j.inWindow {
		s.leaveWindow(j)
	} else {
		s.unload(j)
		s.round.setStatus(&j.ticket, "")
		s.round.write(model.Delete(s.Keys.due(j.Due, j.ID)))
		for n := range parts(j.Size) {
			s.round.write(model.Delete(s.Keys.part(j.ID, n)))
		}
	}
	s.leaveLane(j)
}

// fail counts an attempt of a parked job. Only a failure that is the message's own can be its last.
func (s *scheduler) fail(j *job, o outcome) {
	s.unload(j)
	s.round.write(model.Delete(s.Keys.due(j.Due, j.ID)))
	j.Attempts++
	j.Crashes++
	if o.Result != crashed {
		j.Crashes = 0
	}
	guilty := o.Result == failed || o.Result == crashed && j.alone
	if guilty && j.Attempts >= s.MaxAttempts {
		j.Error = o.Error
		s.putDead(j)
		s.leaveLane(j)
		return
	}
	j.Due = s.clock.now()
	if guilty || o.Result == excused {
		j.Due += max(s.Backoff(j.Attempts), 0).Microseconds()
	}
	s.round.setStatus(&j.ticket, retrying)
	s.putDue(j)
}
