package policy

import (
	"slices"
	"time"
)

const (
	// drainRatio limits how long an instance is emptied for a suspect, relative to how long the suspect has waited.
	drainRatio = 10
	// patience is how long a last attempt waits for a trial. Trials bound the number of crashes, but they run one by
	// one, so after this time the cause is found by halving instead.
	patience = 30 * time.Second
	// A retry waits for a busy instance until briefWait after it was due. Without a wait, an instance that fails at
	// once would use up its attempts, since that always has a free handler. Without a limit, a slow instance would
	// get all retries. A job that needs all its attempts for the untried instances waits for lastChanceWait.
	briefWait      = 10 * time.Second
	lastChanceWait = 30 * time.Second
)

// Job is a job that is ready or assigned.
type Job struct {
	History
	// Since is when the job became ready, or was assigned. It is not stored.
	Since time.Time `msgpack:"-"`
	// DueAt is when a ready job's pause ended, or long ago if it was told to run now. It is not stored.
	DueAt time.Time `msgpack:"-"`
}

// Instance is an instance that takes jobs.
type Instance struct {
	ID uint64
	// Handlers is how many jobs it runs at a time, and Limit how many it wants to have, including prefetched ones.
	Handlers, Limit int
	// Jobs are in the order in which they were assigned.
	Jobs []*Job
	// LastGrant orders the instances by when they last got a job, and TookParked says whether that was a parked one.
	LastGrant  uint64
	TookParked bool
}

// State is all that Assign needs to know.
type State struct {
	Now       time.Time
	Instances []Instance
	// Fresh counts the ready jobs that come straight from the stream, and so have no history.
	Fresh int
	// Parked has the other ready jobs, in the order in which they became ready.
	Parked      []*Job
	MaxAttempts int
	// MaxGrants limits Plan.Grants.
	MaxGrants int
	// Crowded is set if the parked jobs fill the memory, so that their waits hold up other due jobs.
	Crowded bool
}

// NextFresh is the Grant.Job of the first fresh job that no earlier grant has.
const NextFresh = -1

// Grant assigns a job. Instance and Job are indexes into State.Instances and State.Parked.
type Grant struct {
	Instance, Job int
	// Trial is set if the job has to be the only suspect in its process.
	Trial bool
}

// Plan is the result of Assign.
type Plan struct {
	Grants []Grant
	// Limited is set if only State.MaxGrants has kept back a job.
	Limited bool
	// Idle is set if a handler stays free, because it may run none of the ready jobs.
	Idle bool
	// Timed is set if time alone may change the plan.
	Timed bool
}

// Assign assigns ready jobs to instances, so that no handler stays free while a job may run on it. A job may run on
// any instance, with two exceptions:
//
//   - A job that has failed prefers the instances that it has not tried, since only some may be able to handle it.
//     If those are busy, it waits for a limited time.
//   - A job that is suspected of crashing its process shares its instance with a limited number of other jobs.
func Assign(s State) Plan {
	p := planner{State: s, taken: make([]bool, len(s.Parked)), slots: make([]slot, len(s.Instances))}
	p.impatient = slices.ContainsFunc(s.Parked, func(j *Job) bool {
		return j.share(s.MaxAttempts) == 1 && s.Now.Sub(j.Since) >= patience
	})
	for i, in := range s.Instances {
		p.slots[i] = slot{Instance: in, index: i, share: unlimited}
		for _, j := range in.Jobs {
			p.slots[i].add(p.shareOf(j))
			p.slots[i].noTrial = p.slots[i].noTrial || j.IsSuspect(s.MaxAttempts)
		}
		p.lastGrant = max(p.lastGrant, in.LastGrant)
	}
	p.placeSuspects()
	p.placeOthers()
	p.plan.Idle = !p.plan.Limited && slices.ContainsFunc(p.slots, func(in slot) bool { return in.isFree() })
	return p.plan
}

// slot is an instance with the grants so far.
type slot struct {
	Instance
	index          int
	jobs, suspects int
	// share is the lowest share among the jobs, or 0 if the instance is being emptied.
	share int
	// noTrial is set if the instance has a suspect, even one that the planner's impatience lets run beside others.
	noTrial bool
	// next is the first parked job that the instance has not passed over. done is set once it finds no job.
	next int
	done bool
}

func (in *slot) add(share int) {
	in.jobs++
	in.share = min(in.share, share)
	if share != unlimited {
		in.suspects++
	}
}

func (in *slot) hasRoom() bool { return in.share > 0 && in.jobs < in.Limit }
func (in *slot) isFree() bool  { return in.share > 0 && in.jobs < in.Handlers }

// lessBusy compares the loads of two instances. Those with equal loads take turns.
func lessBusy(a, b *slot) bool {
	if difference := a.jobs*b.Handlers - b.jobs*a.Handlers; difference != 0 {
		return difference < 0
	}
	return a.LastGrant < b.LastGrant
}

// saferOrLessBusy prefers a free handler, and then an instance that no suspect may crash.
func saferOrLessBusy(a, b *slot) bool {
	switch {
	case a.isFree() != b.isFree():
		return a.isFree()
	case (a.suspects == 0) != (b.suspects == 0):
		return a.suspects == 0
	default:
		return lessBusy(a, b)
	}
}

type planner struct {
	State
	plan  Plan
	slots []slot
	// taken marks the parked jobs that placeOthers must pass over.
	taken     []bool
	lastGrant uint64
	// impatient is set if a job has waited too long for a trial.
	impatient bool
}

func (p *planner) shareOf(j *Job) int {
	share := j.share(p.MaxAttempts)
	if p.impatient && share == 1 {
		return j.share(unlimited)
	}
	return share
}

// best returns the first of the eligible instances in an order, or nil.
func (p *planner) best(before func(a, b *slot) bool, eligible func(*slot) bool) (best *slot) {
	for i := range p.slots {
		if in := &p.slots[i]; eligible(in) && (best == nil || before(in, best)) {
			best = in
		}
	}
	return best
}

func (p *planner) grant(in *slot, job, share int) {
	if len(p.plan.Grants) >= p.MaxGrants {
		p.plan.Limited = true
		return
	}
	p.plan.Grants = append(p.plan.Grants, Grant{Instance: in.index, Job: job, Trial: share <= 1})
	p.lastGrant++
	in.LastGrant = p.lastGrant
	in.TookParked = job != NextFresh
	in.add(share)
	in.noTrial = in.noTrial || share != unlimited
}

// placeSuspects comes first, because other jobs would take the capacity that a suspect needs.
func (p *planner) placeSuspects() {
	for i, j := range p.Parked {
		share := p.shareOf(j)
		if share == unlimited {
			continue
		}
		p.taken[i] = true
		if share == 0 {
			p.isolate(i)
			continue
		}
		in := p.best(lessBusy, func(in *slot) bool {
			return in.hasRoom() && in.suspects < min(share, in.share) && (share > 1 || !in.noTrial)
		})
		if in != nil {
			p.grant(in, i, share)
		} else if share == 1 {
			p.plan.Timed = true // Its patience will end.
		}
	}
}

// isolate assigns a job to an instance of its own, or empties one for it. It takes only one instance from the other
// jobs.
//
// Emptying idles handlers until the instance's longest job ends. So an instance qualifies only while its jobs are
// young compared with the suspect's wait: at once if jobs are short, and in the end if all are long.
func (p *planner) isolate(job int) {
	p.plan.Timed = true
	if slices.ContainsFunc(p.slots, func(in slot) bool { return in.share == 0 }) {
		return
	}
	limit := p.Now.Sub(p.Parked[job].Since) / drainRatio
	in := p.best(lessBusy, func(in *slot) bool { return len(in.Jobs) == 0 || p.Now.Sub(in.Jobs[0].Since) <= limit })
	switch {
	case in == nil:
	case in.jobs == 0:
		p.grant(in, job, 0)
	default:
		in.share = 0
	}
}

// placeOthers lets each instance take fresh and parked jobs in turn, so that neither kind starves the other.
func (p *planner) placeOthers() {
	for !p.plan.Limited {
		in := p.best(saferOrLessBusy, func(in *slot) bool { return in.hasRoom() && !in.done })
		if in == nil {
			return
		}
		wasFree := in.isFree()
		switch {
		case p.Fresh > 0 && (in.TookParked || !p.findParked(in)):
			p.Fresh--
			p.grant(in, NextFresh, unlimited)
		case p.findParked(in):
			p.taken[in.next] = true
			p.grant(in, in.next, unlimited)
		default:
			in.done = true
		}
		if wasFree && !in.isFree() { // The others may now take jobs that they have left to this instance.
			for i := range p.slots {
				p.slots[i].next = 0
				p.slots[i].done = false
			}
		}
	}
}

// findParked advances in.next to a parked job that the instance may take, and reports whether there is one.
func (p *planner) findParked(in *slot) bool {
	for in.next < len(p.Parked) && (p.taken[in.next] || p.avoids(p.Parked[in.next], in)) {
		in.next++
	}
	return in.next < len(p.Parked)
}

// avoids reports whether a job is kept from an instance for the sake of another one.
func (p *planner) avoids(j *Job, in *slot) bool {
	rank := slices.IndexFunc(j.Tried, sameInstance(in.ID))
	if rank < 0 {
		return false
	}
	// An instance is better if the job has never failed on it, or longer ago.
	better, untried := 0, 0
	for i := range p.slots {
		other := &p.slots[i]
		otherRank := slices.IndexFunc(j.Tried, sameInstance(other.ID))
		if otherRank >= rank {
			continue
		}
		if other.isFree() && other.hasRoom() {
			return true
		}
		better++
		if otherRank < 0 {
			untried++
		}
	}
	failedHereLast := rank == len(j.Tried)-1
	lastChance := untried > 0 && p.MaxAttempts-j.Attempts <= untried
	waits := false
	switch {
	case better == 0, untried == 0 && !failedHereLast:
	case lastChance:
		waits = p.Now.Sub(j.DueAt) < lastChanceWait
	case !p.Crowded:
		waits = p.Now.Sub(j.DueAt) < briefWait
	}
	p.plan.Timed = p.plan.Timed || waits
	return waits
}
