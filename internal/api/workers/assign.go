package workers

import (
	"cmp"
	"slices"
)

// crashesUntilAlone is the number of crashes in a row after which a message runs alone.
const crashesUntilAlone = 2

// claimBytes is about the size of an encoded claim.
const claimBytes = 32

// member is the scheduler's view of an executor.
type member struct {
	id     uint64
	alive  bool
	report report
	// inTrial is set while the executor has a key in trialDir.
	inTrial bool
	// outcomes are those of the report, by claim.
	outcomes map[uint64]outcome
	// jobs are ordered by claim. changed is set if the stored list differs.
	jobs    []*job
	changed bool
	// lastClaim makes members with equal loads take turns.
	lastClaim uint64
}

// member returns the member with an ID, which it adds if necessary.
func (s *scheduler) member(id uint64) *member {
	if i := slices.IndexFunc(s.members, func(m *member) bool { return m.id == id }); i >= 0 {
		return s.members[i]
	}
	m := &member{id: id}
	s.members = append(s.members, m)
	return m
}

func (m *member) take(j *job, number uint64, alone bool) {
	j.owner = m
	j.claim = number
	j.alone = alone
	m.jobs = append(m.jobs, j)
	m.lastClaim = number
}

func (m *member) list(generation uint64) *claimList {
	list := &claimList{Generation: generation, Claims: make([]claim, len(m.jobs))}
	for i, j := range m.jobs {
		list.Claims[i] = claim{j.claim, j.Offset, j.ID, j.Size, j.Due, j.Attempts + 1, j.alone}
	}
	return list
}

func (m *member) accepting() bool { return m.alive && m.report.Limit > 0 }
func (m *member) isolated() bool  { return len(m.jobs) > 0 && m.jobs[0].alone }
func (m *member) underused() bool {
	return m.accepting() && !m.isolated() && len(m.jobs) < m.report.Concurrency
}

// lessBusy reports whether m should get a job before other, which may be nil.
func (m *member) lessBusy(other *member) bool {
	if other == nil {
		return true
	}
	difference := len(m.jobs)*other.report.Concurrency - len(other.jobs)*m.report.Concurrency
	return difference < 0 || difference == 0 && m.lastClaim < other.lastClaim
}

// readyJobs wait for an executor. Jobs from the stream and parked jobs take turns, after the
// last attempts and the suspects of a crash.
type readyJobs struct{ stream, parked, final, suspects []*job }

func (r *readyJobs) empty() bool { return len(r.stream)+len(r.parked) == 0 }

func (s *scheduler) makeReady(j *job) {
	switch {
	case j.owner != nil: // A predecessor has assigned it.
	case j.Crashes >= crashesUntilAlone, j.Crashes > 0 && j.Attempts+1 >= s.MaxAttempts:
		s.ready.suspects = append(s.ready.suspects, j)
	case j.Attempts > 0 && j.Attempts+1 >= s.MaxAttempts:
		s.ready.final = append(s.ready.final, j)
	case j.inWindow:
		s.ready.stream = append(s.ready.stream, j)
	default:
		s.ready.parked = append(s.ready.parked, j)
	}
}

// assign gives the ready jobs to the executors that have room.
func (s *scheduler) assign() {
	s.atMaxClaims = false
	if slices.ContainsFunc(s.gone, func(j *job) bool { return j.owner != nil }) {
		return // A message is running whose key is unknown.
	}
	reserved := s.assignSuspect()
	s.ready.final = slices.DeleteFunc(s.ready.final, func(j *job) bool { return s.assignFinal(j, reserved) })
	for !s.ready.empty() {
		queue := &s.ready.stream
		if len(*queue) == 0 || len(s.ready.parked) > 0 && s.state.LastClaim%2 == 0 {
			queue = &s.ready.parked
		}
		m := s.choose((*queue)[0], reserved)
		if m == nil {
			return
		}
		s.grant(m, pop(queue), false)
	}
}

// assignSuspect lets one message at a time run alone. It returns the member that is being emptied.
func (s *scheduler) assignSuspect() (reserved *member) {
	if len(s.ready.suspects) == 0 || slices.ContainsFunc(s.members, (*member).isolated) {
		return nil
	}
	for _, m := range s.members {
		if m.accepting() && m.lessBusy(reserved) {
			reserved = m
		}
	}
	if reserved != nil && len(reserved.jobs) == 0 {
		s.grant(reserved, pop(&s.ready.suspects), true)
	}
	return reserved
}

// assignFinal assigns a last attempt, unless it has to wait for another member than the one on which
// the job has failed. A broken instance that fails at once always has room.
func (s *scheduler) assignFinal(j *job, reserved *member) bool {
	other := func(m *member) bool { return m.accepting() && m.id != j.FailedOn }
	m := s.choose(j, reserved)
	if m == nil || !other(m) && slices.ContainsFunc(s.members, other) {
		return false
	}
	s.grant(m, j, false)
	return true
}

// choose returns the least busy member with room, or nil. It avoids the one on which the job has failed.
func (s *scheduler) choose(j *job, reserved *member) *member {
	var best, failedOn *member
	claims := 0
	for _, m := range s.members {
		claims += len(m.jobs)
		switch {
		case !m.accepting(), m.isolated(), m == reserved, len(m.jobs) >= m.report.Limit:
		case m.id == j.FailedOn:
			failedOn = m
		case m.lessBusy(best):
			best = m
		}
	}
	if claims >= s.maxClaims() {
		s.atMaxClaims = best != nil || failedOn != nil
		return nil
	}
	return cmp.Or(best, failedOn)
}

func (s *scheduler) grant(m *member, j *job, alone bool) {
	s.state.LastClaim++
	m.take(j, s.state.LastClaim, alone)
	m.changed = true
}
