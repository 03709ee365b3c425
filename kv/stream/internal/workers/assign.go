package workers

import (
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/kv/stream/internal/workers/policy"
)

// claimBytes is about the size of an encoded claim.
const claimBytes = 32

// member is the scheduler's view of an executor.
type member struct {
	id     uint64
	alive  bool
	report report
	// graceEnd is set once the executor has ended with a claim that has to last until its handlers have stopped.
	graceEnd time.Time
	// inTrial is set while the executor has a key in trialDir.
	inTrial bool
	// outcomes are those of the report, by claim.
	outcomes map[uint64]outcome
	// jobs are ordered by claim. changed is set if the stored list differs.
	jobs    []*job
	changed bool
	// lastClaim and tookParked describe the executor's last claim.
	lastClaim  uint64
	tookParked bool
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

func (m *member) take(j *job, number uint64, trial bool, now time.Time) {
	j.owner = m
	j.claim = number
	j.trial = trial
	j.Since = now
	m.jobs = append(m.jobs, j)
	m.lastClaim = number
}

func (m *member) stopping() bool { return m.report.Limit == 0 }

func (m *member) awaitsGrace() bool { return !m.graceEnd.IsZero() }

// needsRound reports whether the executor has ended, or may run out of claims within gatherTime.
func (m *member) needsRound() bool {
	wanted := m.report.Limit - m.report.Concurrency
	queued := len(m.jobs) - m.report.Concurrency
	switch {
	case !m.alive, m.stopping():
		return true
	case wanted >= maxPrefetch: // Its claims may last much less than prefetchTime.
		return true
	default:
		return queued < max(wanted/2, m.report.Concurrency)
	}
}

func (s *scheduler) claimsOf(m *member) *claimList {
	list := &claimList{Generation: s.state.Generation, Claims: make([]claim, len(m.jobs))}
	list.More.KeysFrom = s.record.KeysFrom
	for i, j := range m.jobs {
		list.Claims[i] = claim{j.claim, j.Offset, j.ID, j.Size, j.Due, j.Attempts + 1, j.trial}
		if s.isCanceled(j) {
			list.More.Canceled = append(list.More.Canceled, j.claim)
		}
	}
	return list
}

// readyJobs wait for an executor, or to be dropped. The fresh ones were in the window when they became ready.
type readyJobs struct{ fresh, parked, canceled []*job }

func (s *scheduler) makeReady(j *job) {
	switch {
	case j.owner != nil: // A predecessor has assigned it.
	case s.isCanceled(j):
		s.ready.canceled = append(s.ready.canceled, j)
	case j.inWindow:
		s.ready.fresh = append(s.ready.fresh, j)
	default:
		j.Since = time.Now()
		j.DueAt = j.Since.Add(-time.Duration(max(s.clock.now()-j.Due, 0)) * time.Microsecond)
		s.ready.parked = append(s.ready.parked, j)
	}
}

// assign carries out the policy's plan for the ready jobs.
func (s *scheduler) assign() {
	s.plan = policy.Plan{}
	keyUnknown := slices.ContainsFunc(s.gone, func(j *job) bool { return j.owner != nil })
	if s.pausedAt != 0 || keyUnknown { // Any job could have the key of the running message that is gone.
		return
	}
	state := policy.State{
		Now: time.Now(), Fresh: len(s.ready.fresh), Parked: policyJobs(s.ready.parked),
		MaxAttempts: s.MaxAttempts, MaxGrants: s.maxClaims(), Crowded: s.isCrowded(),
	}
	var members []*member
	for _, m := range s.members {
		state.MaxGrants -= len(m.jobs)
		if !m.alive || m.stopping() || (s.needsCopies(m) && !s.canPark()) {
			continue
		}
		members = append(members, m)
		state.Instances = append(state.Instances, policy.Instance{
			ID: m.id, Handlers: m.report.Concurrency, Limit: m.report.Limit, Jobs: policyJobs(m.jobs),
			LastGrant: m.lastClaim, TookParked: m.tookParked,
		})
	}
	s.plan = policy.Assign(state)
	for _, grant := range s.plan.Grants {
		m := members[grant.Instance]
		if grant.Job == policy.NextFresh && s.needsCopies(m) && !s.copyForKey(s.ready.fresh[0]) {
			s.round.changed = true // The next round plans again.
			continue
		}
		m.changed = true
		m.tookParked = grant.Job != policy.NextFresh
		s.state.LastClaim++
		if m.tookParked {
			m.take(s.ready.parked[grant.Job], s.state.LastClaim, grant.Trial, state.Now)
		} else {
			m.take(pop(&s.ready.fresh), s.state.LastClaim, grant.Trial, state.Now)
		}
	}
	s.ready.parked = slices.DeleteFunc(s.ready.parked, func(j *job) bool { return j.owner != nil })
}

func policyJobs(jobs []*job) []*policy.Job {
	all := make([]*policy.Job, len(jobs))
	for i, j := range jobs {
		all[i] = &j.Job
	}
	return all
}
