package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// After each step, longJobs start. They run through the next longJobSteps steps.
	longJobs     = 3
	longJobSteps = 2
	// jobKeys is how many keys the short jobs share. Every second one has a key.
	jobKeys = 64
	// jobLimit is how long the workers may take to catch up after a step.
	jobLimit = time.Minute
)

// finishedJob is what the service's handlers have committed for a job or a tick.
type finishedJob struct {
	Commits, Attempt int
	Created          time.Time
}

func isTick(id string) bool { return strings.HasPrefix(id, "tick-") }

// longJob is where a long job was last seen running.
type longJob struct {
	replica *replica
	attempt int
}

// jobs enqueues short jobs as its requests, and long ones between the steps.
type jobs struct {
	lastID atomic.Int64

	mu           sync.Mutex
	acknowledged []string

	// Only afterStep uses the other fields.
	long map[string]longJob
	// unreleased are the long jobs that have to be running, oldest first.
	unreleased []string
	// lastFault is when the workers had noticed the last fault. It may have cost earlier jobs attempts.
	lastFault time.Time
	// finished and ticks are the totals after the last step.
	finished, ticks int
}

func newJobs() *jobs { return &jobs{long: map[string]longJob{}} }

func (j *jobs) request(ctx context.Context, r *replica) error {
	n := j.lastID.Add(1)
	id := fmt.Sprint("short-", n)
	path := "/jobs/" + id
	if n%2 == 0 {
		path += fmt.Sprint("?key=", n/2%jobKeys)
	}
	if err := r.call(ctx, "PUT", path, nil); err != nil {
		return err
	}
	j.acknowledge(id)
	return nil
}

func (j *jobs) acknowledge(id string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.acknowledged = append(j.acknowledged, id)
}

func (j *jobs) verify(ctx context.Context, r *replica) error {
	var finished map[string]finishedJob
	if err := r.call(ctx, "GET", "/jobs/finished", &finished); err != nil {
		return err
	}
	return checkCommits(finished)
}

func checkCommits(finished map[string]finishedJob) error {
	for id, job := range finished {
		if job.Commits != 1 {
			return fmt.Errorf("%s is doubled: expected 1 commit, found %d", id, job.Commits)
		}
	}
	return nil
}

// afterStep replaces the oldest long jobs, waits until the workers have caught up, and checks the attempts.
func (j *jobs) afterStep(ctx context.Context, s *site, fault bool) error {
	witness := s.running[0]
	// Until a killed instance is gone, it gets new jobs, which lose an attempt.
	err := await(ctx, jobLimit, "the workers' instances are not the replicas", func(ctx context.Context) error {
		var instances int
		err := witness.call(ctx, "GET", "/jobs/instances", &instances)
		if err == nil && instances != len(s.running) {
			return fmt.Errorf("expected %d, found %d", len(s.running), instances)
		}
		return err
	})
	if err != nil {
		return err
	}
	now := time.Now()
	if fault {
		j.lastFault = now
	}
	// The long jobs are located before any is released, because a finished one has no replica.
	moved, err := j.locateLong(ctx, s, fault)
	if err != nil {
		return err
	}
	if err := j.replaceLong(ctx, witness); err != nil {
		return err
	}
	if _, err := j.locateLong(ctx, s, false); err != nil {
		return err
	}
	finished, err := j.awaitFinished(ctx, witness, now)
	if err != nil {
		return err
	}
	ticks := 0
	for id := range finished {
		if isTick(id) {
			ticks++
		}
	}
	s.meter.worked(len(finished)-ticks-j.finished, moved, ticks-j.ticks)
	j.finished = len(finished) - ticks
	j.ticks = ticks
	if err := checkCommits(finished); err != nil {
		return err
	}
	return j.checkAttempts(finished)
}

// replaceLong releases the long jobs that have run for enough steps, and enqueues new ones.
func (j *jobs) replaceLong(ctx context.Context, r *replica) error {
	for len(j.unreleased) > longJobs*(longJobSteps-1) {
		id := j.unreleased[0]
		j.unreleased = j.unreleased[1:]
		if err := r.call(ctx, "PUT", "/jobs/"+id+"/released", nil); err != nil {
			return err
		}
		j.acknowledge(id)
	}
	for i := range longJobs {
		id := fmt.Sprint("long-", j.lastID.Add(1))
		path := "/jobs/" + id + "?long=true"
		if i == 0 {
			path += "&key=" + id
		}
		if err := r.call(ctx, "PUT", path, nil); err != nil {
			return err
		}
		j.long[id] = longJob{attempt: 1}
		j.unreleased = append(j.unreleased, id)
	}
	return nil
}

// locateLong waits until all unreleased jobs run, and returns how many have changed their replica.
func (j *jobs) locateLong(ctx context.Context, s *site, fault bool) (moved int, err error) {
	found := map[string]longJob{}
	err = await(ctx, jobLimit, "a long job is not running", func(ctx context.Context) error {
		clear(found)
		for _, r := range s.running {
			var attempts map[string]int
			if err := r.call(ctx, "GET", "/jobs/running", &attempts); err != nil {
				return err
			}
			for id, attempt := range attempts {
				found[id] = longJob{r, attempt}
			}
		}
		for _, id := range j.unreleased {
			if found[id].replica == nil {
				return fmt.Errorf("no replica has %s", id)
			}
		}
		return nil
	})
	if err != nil {
		return 0, err
	}
	for _, id := range j.unreleased {
		before, now := j.long[id], found[id]
		if now.attempt != before.attempt && !fault {
			return 0, usedAttempt(id, before.attempt, now.attempt)
		}
		if before.replica != nil && now.replica != before.replica {
			s.log.Printf("%s has moved from %v to %v, in attempt %d", id, before.replica, now.replica, now.attempt)
			moved++
		}
		j.long[id] = now
	}
	return moved, nil
}

// awaitFinished waits for the jobs that are acknowledged so far, and for a tick after the given time.
func (j *jobs) awaitFinished(ctx context.Context, r *replica, after time.Time) (map[string]finishedJob, error) {
	j.mu.Lock()
	expected := slices.Clone(j.acknowledged)
	j.mu.Unlock()
	var finished map[string]finishedJob
	err := await(ctx, jobLimit, "the workers have not caught up", func(ctx context.Context) error {
		finished = nil
		if err := r.call(ctx, "GET", "/jobs/finished", &finished); err != nil {
			return err
		}
		return checkProgress(finished, expected, after)
	})
	return finished, err
}

func checkProgress(finished map[string]finishedJob, expected []string, tickAfter time.Time) error {
	for _, id := range expected {
		if finished[id].Commits == 0 {
			return fmt.Errorf("%s is not finished", id)
		}
	}
	for id, job := range finished {
		if isTick(id) && job.Created.After(tickAfter) {
			return nil
		}
	}
	return fmt.Errorf("there is no tick after %s", tickAfter.Format(time.TimeOnly))
}

// checkAttempts returns an error if a job has used an attempt that no fault explains.
func (j *jobs) checkAttempts(finished map[string]finishedJob) error {
	for _, id := range slices.Sorted(maps.Keys(finished)) {
		job := finished[id]
		long, isLong := j.long[id]
		switch {
		case isLong && job.Attempt != long.attempt:
			return usedAttempt(id, long.attempt, job.Attempt)
		case !isLong && job.Attempt != 1 && job.Created.After(j.lastFault):
			return usedAttempt(id, 1, job.Attempt)
		}
	}
	return nil
}

func usedAttempt(id string, expected, found int) error {
	return fmt.Errorf("%s has used up an attempt without a fault: expected attempt %d, found %d", id, expected, found)
}
