package policy

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var now = time.Unix(1e9, 0)

// busy returns an instance with four handlers, whose jobs have the given ages.
func busy(id uint64, ages ...time.Duration) Instance {
	in := Instance{ID: id, Handlers: 4, Limit: 4}
	for _, age := range ages {
		in.Jobs = append(in.Jobs, &Job{Since: now.Add(-age)})
	}
	return in
}

func assign(fresh int, parked []*Job, instances ...Instance) Plan {
	return Assign(State{Now: now, Instances: instances, Fresh: fresh, Parked: parked, MaxAttempts: 10, MaxGrants: 100})
}

func TestAFailedJobWaitsForAnInstanceThatItHasNotTried(t *testing.T) {
	job := []*Job{{History: History{Attempts: 2, Tried: []uint64{1, 2}}, DueAt: now}}
	plan := assign(0, job, busy(1), busy(2), busy(3, 0, 0, 0, 0))
	require.Equal(t, Plan{Idle: true, Timed: true}, plan)
	require.Equal(t, []Grant{{Instance: 2}}, assign(0, job, busy(1), busy(2), busy(3, 0, 0, 0)).Grants)
	require.Equal(t, []Grant{{Instance: 0}}, assign(0, job, busy(1, 0), busy(2)).Grants, "not the latest again")
	require.Equal(t, []Grant{{Instance: 0}}, assign(0, job, busy(2)).Grants, "the only instance")
}

func TestAnOverdueJobRepeatsAnInstanceOnlyIfTheUntriedOnesAreBusy(t *testing.T) {
	j := &Job{History: History{Attempts: 1, Tried: []uint64{1}}, Since: now, DueAt: now.Add(-briefWait)}
	plan := assign(0, []*Job{j, j}, busy(1), busy(2, 0, 0, 0))
	require.Equal(t, []Grant{{Instance: 1, Job: 0}, {Instance: 0, Job: 1}}, plan.Grants)

	j.Attempts = 9
	require.Equal(t, Plan{Idle: true, Timed: true}, assign(0, []*Job{j}, busy(1), busy(2, 0, 0, 0, 0)))
	j.DueAt = now.Add(-lastChanceWait)
	require.Len(t, assign(0, []*Job{j}, busy(1), busy(2, 0, 0, 0, 0)).Grants, 1)
}

func TestFreshAndParkedJobsTakeTurns(t *testing.T) {
	plan := assign(9, []*Job{{}, {}, {}}, busy(1))
	require.Equal(t, []Grant{{Job: 0}, {Job: NextFresh}, {Job: 1}, {Job: NextFresh}}, plan.Grants)
}

func TestOtherJobsRunBesideATrialButPreferAnotherInstance(t *testing.T) {
	suspects := []*Job{{History: History{Attempts: 3, Crashes: 3, Among: 2}}}
	plan := assign(3, suspects, busy(1), busy(2, 0, 0))
	require.Equal(t, []Grant{{Trial: true}, {1, NextFresh, false}, {1, NextFresh, false}, {0, NextFresh, false}},
		plan.Grants)
}

func TestAnInstanceIsEmptiedOnlyBrieflyComparedWithTheSuspectsWait(t *testing.T) {
	last := []*Job{{History: History{Attempts: 9, Crashes: 9, Among: 1}, Since: now.Add(-time.Minute)}}
	require.Len(t, assign(1, last, busy(1, time.Minute)).Grants, 1, "the fresh job goes on")
	require.Equal(t, Plan{Timed: true}, assign(1, last, busy(1, time.Second)))
	require.Equal(t, []Grant{{Instance: 1, Trial: true}}, assign(1, last, busy(1, 0, 0, 0, 0), busy(2)).Grants)
}

// One instance runs sixteen jobs, of which the first crashes it at once. The others succeed if it doesn't run.
func TestTheCauseOfCrashesIsFoundAndNoOtherJobIsBuried(t *testing.T) {
	for _, maxAttempts := range []int{1, 2, 4, 10} {
		var ready []*Job
		for range 16 {
			ready = append(ready, &Job{})
		}
		poison := ready[0]
		crashes := 0
		for len(ready) > 0 {
			in := Instance{ID: uint64(crashes), Handlers: 16, Limit: 16}
			plan := Assign(State{Instances: []Instance{in}, Parked: ready, MaxAttempts: maxAttempts, MaxGrants: 16})
			require.NotEmpty(t, plan.Grants)
			ending := Ending{Result: Succeeded, Instance: in.ID, Interrupted: len(plan.Grants)}
			for _, grant := range plan.Grants {
				if ready[grant.Job] == poison {
					ending.Result = Crashed
					crashes++
				}
				ending.Repeaters += min(ready[grant.Job].Crashes, 1)
			}
			for _, grant := range plan.Grants {
				j := ready[grant.Job]
				ending.Trial = grant.Trial
				var fate Fate
				fate, j.History = Judge(j.History, ending, maxAttempts)
				require.True(t, fate != Bury || j == poison)
				ready[grant.Job] = nil
				if fate != Bury && fate != Finish {
					ready = append(ready, j)
				}
			}
			ready = slices.DeleteFunc(ready, func(j *Job) bool { return j == nil })
		}
		require.Equal(t, max(2, maxAttempts), crashes)
	}
}

func TestJudge(t *testing.T) {
	before := History{Attempts: 2, Crashes: 1, Among: 2, Tried: []uint64{7}}
	failed := History{Attempts: 3, Tried: []uint64{7, 8}}
	crashed := func(among int) History { return History{Attempts: 3, Crashes: 2, Among: among, Tried: failed.Tried} }
	for name, c := range map[string]struct {
		ending      Ending
		maxAttempts int
		fate        Fate
		history     History
	}{
		"returned":           {Ending{Result: Returned}, 3, Requeue, before},
		"snoozed":            {Ending{Result: Snoozed}, 3, Snooze, History{Attempts: 2, Tried: before.Tried}},
		"failed":             {Ending{Result: Failed}, 4, Retry, failed},
		"failed last":        {Ending{Result: Failed}, 3, Bury, failed},
		"excused last":       {Ending{Result: Excused}, 3, Retry, failed},
		"rejected":           {Ending{Result: Rejected}, 9, Bury, failed},
		"crashed":            {Ending{Result: Crashed, Interrupted: 9, Repeaters: 5}, 3, Restart, crashed(5)},
		"trial beside a job": {Ending{Result: Crashed, Trial: true, Interrupted: 2}, 3, Retry, crashed(1)},
		"trial alone":        {Ending{Result: Crashed, Trial: true, Interrupted: 1}, 3, Bury, crashed(1)},
	} {
		c.ending.Instance = 8
		fate, history := Judge(before, c.ending, c.maxAttempts)
		require.Equal(t, c.fate, fate, name)
		require.Equal(t, c.history, history, name)
	}
}

func TestTriedIsBoundedAndKeepsTheOthersAtARepetition(t *testing.T) {
	var h History
	for id := range uint64(2 * MaxTried) {
		h.Tried = h.tried(id)
	}
	require.Len(t, h.Tried, MaxTried)
	require.Equal(t, slices.Concat(h.Tried[1:], h.Tried[:1]), h.tried(MaxTried))
}

func TestNoHandlerStaysFreeWhileAJobMayRunOnIt(t *testing.T) {
	for seed := range uint64(3000) {
		random := rand.New(rand.NewPCG(seed, 0))
		s := State{Now: now, Fresh: random.IntN(6), MaxAttempts: 10, MaxGrants: 100}
		for id := range 1 + random.Uint64N(4) {
			in := busy(id, make([]time.Duration, random.IntN(6))...)
			in.Limit += random.IntN(3)
			in.TookParked = random.IntN(2) == 0
			s.Instances = append(s.Instances, in)
		}
		for range random.IntN(10) {
			j := &Job{}
			for range random.IntN(4) {
				j.Tried = j.tried(random.Uint64N(5))
			}
			s.Parked = append(s.Parked, j)
		}
		checkPlan(t, seed, s, Assign(s))
	}
}

func checkPlan(t *testing.T, seed uint64, s State, plan Plan) {
	loads := map[int]int{}
	left := slices.Clone(s.Parked)
	for _, grant := range plan.Grants {
		loads[grant.Instance]++
		if grant.Job == NextFresh {
			s.Fresh--
			continue
		}
		require.NotNil(t, left[grant.Job], "seed %d: a job is granted twice", seed)
		left[grant.Job] = nil
	}
	require.GreaterOrEqual(t, s.Fresh, 0, "seed %d", seed)
	for i, in := range s.Instances {
		load := len(in.Jobs) + loads[i]
		require.LessOrEqual(t, load, max(in.Limit, len(in.Jobs)), "seed %d", seed)
		waits := func(j *Job) bool { return j != nil } // All are overdue.
		if load < in.Handlers {
			require.True(t, plan.Idle && s.Fresh == 0 && !slices.ContainsFunc(left, waits), "seed %d", seed)
		}
	}
}
