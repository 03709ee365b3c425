package stream_test

import (
	"context"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

var (
	daySeed  = flag.Uint64("days.seed", 1, "the first seed of TestWorkOnOrdinaryDays")
	daySeeds = flag.Uint64("days.seeds", 2, "the number of seeds of TestWorkOnOrdinaryDays")
)

const (
	// idleBound is how long a handler may stay free while a job may run on it.
	idleBound = 3 * time.Second
	// untriedWait is how long a retry waits for a busy instance that it has not tried.
	untriedWait = 10 * time.Second
	// The bound does not hold during an outage and for electionTime after it, or for takeoverTime after a crash.
	electionTime = 3 * time.Second
	takeoverTime = 12 * time.Second

	dayHandlers = 3
	dayBackoff  = 300 * time.Millisecond
	hotKey      = "hot"
)

// task is a job, and what the test knows of it.
type task struct {
	id    int
	key   string
	takes time.Duration
	// Only replica 0 can handle a novel task. A flaky one fails once, and a sleepy one snoozes once.
	novel, flaky, sleepy bool

	// notBefore is when the task may run, if its key allows that.
	notBefore time.Time
	running   *life
	done      bool
	failedOn  []*life
	// crashed is set if a crash may have used up an attempt.
	crashed bool
}

// life is one call of Work.
type life struct {
	replica     int
	began       time.Time
	stop        context.CancelFunc
	returned    chan struct{}
	ended, slow bool
	// busy counts the running handlers, and started all that were called.
	busy, started int
	// idle has, for each task that may run here, since when a handler has been free for it.
	idle map[*task]time.Time
}

// day runs three replicas of a service through ordinary events.
type day struct {
	t       *testing.T
	cluster *kvtest.Cluster
	client  kv.DB
	random  *rand.Rand
	// sleepAfter is set for even seeds.
	sleepAfter time.Duration

	mu    sync.Mutex
	tasks []*task
	// lanes has the unfinished tasks by key.
	lanes     map[string][]*task
	lives     [3]*life
	calmAfter time.Time
}

// TestWorkOnOrdinaryDays checks that a free handler never idles while a job may run, that only failures and crashes
// use up attempts or interrupt handlers, and that jobs keep their time and order and commit once.
func TestWorkOnOrdinaryDays(t *testing.T) {
	for seed := *daySeed; seed < *daySeed+*daySeeds && !t.Failed(); seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { runDay(t, seed) })
		})
	}
}

func runDay(t *testing.T, seed uint64) {
	d := &day{t: t, random: rand.New(rand.NewPCG(seed, 0)), lanes: map[string][]*task{}}
	d.cluster = kvtest.NewWith(t, 3, kvtest.Options{Seed: seed})
	d.client = d.cluster.Client()
	if seed%2 == 0 {
		d.sleepAfter = shortSleep
	}
	for i := range d.lives {
		d.start(i)
	}
	f := fixture{t, t.Context(), d.client}
	f.background(func(ctx context.Context) error {
		for ; ctx.Err() == nil && !t.Failed(); time.Sleep(100 * time.Millisecond) {
			d.checkIdleHandlers()
		}
		<-ctx.Done()
		return nil
	})
	if d.sleepAfter > 0 {
		d.trickle(f)
	}
	events := []func(){d.deploy, d.canary, d.outage, d.slowReplica, d.addHotKey, d.crash}
	for _, i := range d.random.Perm(len(events)) {
		d.addMix()
		time.Sleep(time.Duration(d.random.IntN(3000)) * time.Millisecond)
		events[i]()
	}
	d.addMix()
	f.eventually(func() bool { return len(d.unfinished()) == 0 || t.Failed() }, func() any { return d.unfinished() })
	for _, l := range d.lives {
		d.end(l)
		<-l.returned
	}
	var want []string
	for _, task := range d.tasks {
		if task.done {
			want = append(want, fmt.Sprint(task.id))
		}
	}
	require.ElementsMatch(t, want, f.bodies("out"))
}

// locked runs change under the lock.
func (d *day) locked(change func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	change()
}

// unfinished leaves out the hot key, whose backlog outlasts the test.
func (d *day) unfinished() (all []task) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, task := range d.tasks {
		if !task.done && task.key != hotKey {
			all = append(all, *task)
		}
	}
	return all
}

func (d *day) start(replica int) {
	ctx, stop := context.WithCancel(d.t.Context())
	l := &life{replica: replica, began: time.Now(), stop: stop, returned: make(chan struct{})}
	d.locked(func() { d.lives[replica] = l })
	opts := stream.WorkOptions{
		Concurrency: dayHandlers, MaxAttempts: math.MaxInt, Logger: quiet,
		StopTimeout: time.Duration(d.random.IntN(2)) * time.Second,
		SleepAfter:  d.sleepAfter,
		Backoff:     func(int) time.Duration { return dayBackoff },
	}
	db := d.cluster.Store(replica)
	go func() {
		defer close(l.returned)
		_ = ints.Work(ctx, db, "c", opts, func(ctx context.Context, job intJob) error { return d.handle(ctx, l, job) })
	}()
	d.t.Cleanup(func() { <-l.returned })
}

func (d *day) end(l *life) {
	d.locked(func() { l.ended = true })
	l.stop()
}

func (d *day) add(n int, model task) {
	first := len(d.tasks)
	d.locked(func() {
		for i := range n {
			task := model
			task.id = first + i
			task.notBefore = time.Now()
			d.tasks = append(d.tasks, &task)
			d.lanes[task.key] = append(d.lanes[task.key], &task)
		}
	})
	fixture{d.t, d.t.Context(), d.client}.enqueue(first, first+n, stream.Key(model.key))
}

func (d *day) addMix() {
	for range 6 {
		d.add(1, task{
			key:   "abc"[:d.random.IntN(4)],
			takes: time.Duration(d.random.IntN(500)) * time.Millisecond,
			flaky: d.random.IntN(4) == 0, sleepy: d.random.IntN(4) == 0,
		})
	}
	d.add(1, task{key: fmt.Sprint("long", len(d.tasks)), takes: 15 * time.Second})
	d.add(1, task{takes: 15 * time.Second})
}

// trickle adds single jobs at about the time when the instances fall asleep. The other events leave no lull.
func (d *day) trickle(f fixture) {
	f.awaitSleep()
	for range 20 {
		d.add(1, task{key: "a"[:d.random.IntN(2)], flaky: d.random.IntN(8) == 0, sleepy: d.random.IntN(8) == 0})
		f.eventually(func() bool { return len(d.unfinished()) == 0 || d.t.Failed() }, func() any { return d.unfinished() })
		time.Sleep(time.Duration(d.random.Int64N(int64(3 * d.sleepAfter))))
	}
}

func (d *day) deploy() {
	for _, i := range d.random.Perm(3) {
		l := d.lives[i]
		d.end(l)
		time.Sleep(time.Duration(d.random.IntN(2)) * 2 * time.Second)
		d.cluster.Stop(i)
		<-l.returned
		time.Sleep(time.Second)
		d.cluster.Restart(i)
		d.start(i)
		time.Sleep(3 * time.Second)
	}
}

func (d *day) canary() {
	d.add(8, task{novel: true, takes: time.Second})
	time.Sleep(5 * time.Second)
}

func (d *day) outage() {
	const length = 4 * time.Second
	d.locked(func() { d.calmAfter = time.Now().Add(length + electionTime) })
	for i := range 3 {
		d.cluster.Isolate(i)
	}
	time.Sleep(length)
	d.cluster.Heal()
	time.Sleep(electionTime)
}

// slowReplica slows down the replica with the most free handlers, once it has prefetched many short jobs.
func (d *day) slowReplica() {
	var l *life
	d.locked(func() { l = slices.MinFunc(d.lives[:], func(a, b *life) int { return a.busy - b.busy }) })
	var before int
	d.locked(func() { before = l.started })
	d.add(600, task{takes: 5 * time.Millisecond})
	// It takes about 50 short jobs until an instance has forgotten the long ones, and prefetches.
	for deadline := time.Now().Add(idleBound); !l.slow; time.Sleep(5 * time.Millisecond) {
		d.locked(func() { l.slow = l.started-before >= 70 || time.Now().After(deadline) })
	}
	time.Sleep(8 * time.Second)
	d.locked(func() { l.slow = false })
}

// addHotKey adds more messages than the scheduler holds in memory.
func (d *day) addHotKey() { d.add(5500, task{key: hotKey, takes: time.Second}) }

func (d *day) crash() {
	i := d.random.IntN(3)
	l := d.lives[i]
	d.locked(func() {
		d.calmAfter = time.Now().Add(takeoverTime)
		l.ended = true
		for _, task := range d.tasks {
			task.crashed = true
		}
	})
	d.cluster.Crash(i)
	<-l.returned
	d.cluster.Restart(i)
	d.start(i)
	time.Sleep(takeoverTime)
}

func (d *day) handle(ctx context.Context, l *life, job intJob) error {
	task, takes, result := d.begin(l, job)
	select {
	case <-time.After(takes):
	case <-ctx.Done():
		result = ctx.Err()
	}
	if result == nil {
		result = job.Commit(ctx, func(tx *kv.Tx) error {
			tx.Append("out", fmt.Append(nil, job.Value))
			return nil
		})
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	l.busy--
	task.running = nil
	switch snooze, snoozed := result.(stream.Snooze); {
	case result == nil:
		task.done = true
		d.lanes[task.key] = slices.DeleteFunc(d.lanes[task.key], isDone)
	case snoozed:
		task.sleepy = false
		task.notBefore = time.Now().Add(time.Duration(snooze))
	case result == errBroken:
		task.flaky = false
		task.failedOn = append(task.failedOn, l)
		task.notBefore = time.Now().Add(dayBackoff)
	default:
		assert.True(d.t, l.ended, "job %d is interrupted on a running instance: %v", task.id, result)
	}
	return result
}

func isDone(t *task) bool { return t.done }

func (t *task) avoids(l *life) bool {
	return slices.Contains(t.failedOn, l) && time.Since(t.notBefore) < untriedWait
}

// begin checks that a job may start, and returns how long its attempt takes and how it ends.
func (d *day) begin(l *life, job intJob) (_ *task, takes time.Duration, result error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	task := d.tasks[job.Value]
	assert.False(d.t, task.done, "job %d runs after its commit", task.id)
	assert.Nil(d.t, task.running, "job %d runs twice at a time", task.id)
	assert.True(d.t, task.key == "" || task.done || d.lanes[task.key][0] == task, "job %d is out of order", task.id)
	if !task.crashed { // A crash can lose the result of an attempt.
		assert.False(d.t, time.Now().Before(task.notBefore), "job %d is early", task.id)
		assert.Equal(d.t, len(task.failedOn)+1, job.Attempt, "the attempt of job %d", task.id)
	}
	untried := func(other *life) bool {
		return !other.ended && time.Since(other.began) > idleBound && !slices.Contains(task.failedOn, other)
	}
	assert.False(d.t, task.avoids(l) && slices.ContainsFunc(d.lives[:], untried),
		"job %d repeats an instance", task.id)
	task.running = l
	l.busy++
	l.started++
	switch {
	case task.flaky, task.novel && l.replica != 0:
		return task, 0, errBroken
	case task.sleepy:
		return task, 0, stream.Snooze(2 * time.Second)
	case l.slow:
		return task, max(task.takes, 700*time.Millisecond), nil
	}
	return task, task.takes, nil
}

func (d *day) checkIdleHandlers() {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := time.Now()
	var ready []*task
	for key, lane := range d.lanes {
		if key != "" {
			lane = lane[:min(1, len(lane))]
		}
		for _, task := range lane {
			if task.running == nil && now.After(task.notBefore) && now.After(d.calmAfter) {
				ready = append(ready, task)
			}
		}
	}
	for _, l := range d.lives {
		before := l.idle
		l.idle = map[*task]time.Time{}
		for _, task := range ready {
			if l.ended || l.busy == dayHandlers || task.avoids(l) {
				continue
			}
			since, ok := before[task]
			if !ok {
				since = now
			}
			l.idle[task] = since
			if !assert.LessOrEqual(d.t, now.Sub(since), idleBound, "replica %d idles beside %+v", l.replica, *task) {
				return
			}
		}
	}
}
