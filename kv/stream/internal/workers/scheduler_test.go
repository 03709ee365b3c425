package workers

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/streams/consumerkeys"
	"github.com/ledgerkv/ledgerkv/internal/api/streams/openbatch"
	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/stream/internal/workers/policy"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

var firstSeed = flag.Uint64("seed", tier.Seed(), "the first seed of the scheduler's model test")

const (
	modelGrace = 5 * time.Second
	// modelPause is the length of delays, backoffs and snoozes. It is too short to hide a missing grace period.
	modelPause = 2 * time.Second
)

// modelJob is what a user knows about a job.
type modelJob struct {
	offset uint64
	key    string
	// due is zero for a job without a delay.
	appended, due, notBefore time.Time
	attempts                 int
	// claim is zero unless a handler has the job.
	claim                         claim
	started, done, dead, canceled bool
}

func (j *modelJob) isOpen() bool { return !j.done && !j.canceled }

// modelExecutor writes the keys of an executor, and runs no handlers.
type modelExecutor struct {
	id, lastClaim uint64
	report        report
	jobs          []*modelJob
	trial         *modelJob
}

// world has a real scheduler and store. The test's goroutine makes the rounds, so a seed determines the run.
type world struct {
	*Config
	t      *testing.T
	random *rand.Rand

	scheduler *scheduler
	changes   chan model.WatchBatch
	stop      func()

	jobs      []*modelJob
	executors []*modelExecutor
	// busyUntil says for each key how long an executor that is cut off may still run its job.
	busyUntil map[string]time.Time
}

func TestTheJobsOfAKeyRunInOrderAndOneAtATime(t *testing.T) {
	for i := range tier.Pick[uint64](12, 300) {
		seed := *firstSeed + i
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			inWorld(t, seed, func(w *world) {
				for range 300 {
					w.step()
				}
			})
		})
	}
}

func TestAKeyWaitsForAHandlerThatIsCutOffInItsLastAttempt(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.append("a", false)
		w.append("a", false)
		for j := w.jobs[0]; !j.dead; {
			e := w.join()
			w.sleep(modelGrace)
			require.Equal(w.t, []*modelJob{j}, e.jobs)
			if j.claim.Trial {
				w.beginTrial(e, j)
			}
			w.cutOff(e)
			w.rounds()
		}
		w.join()
		w.rounds()
		for !w.jobs[1].started {
			alarm := w.scheduler.alarm()
			require.NotNil(w.t, alarm, "nothing else wakes the scheduler")
			<-alarm
			w.rounds()
		}
	})
}

func TestAKeyDoesNotWaitAfterACleanStop(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.append("a", false)
		first := w.join()
		w.rounds()
		second := w.join()
		w.leave(first)
		w.rounds()
		require.Equal(w.t, w.jobs, second.jobs)
	})
}

// inWorld runs events, and then checks that all jobs finish and leave nothing behind.
func inWorld(t *testing.T, seed uint64, events func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, random: rand.New(rand.NewPCG(seed, 0)), stop: func() {}, busyUntil: map[string]time.Time{}}
		w.Config = &Config{
			Consumer:    Consumer{DB: openStore(t, seed), Stream: "in", Keys: "c/", Origin: new(openbatch.Origin)},
			Log:         slog.New(slog.DiscardHandler),
			MaxAttempts: 2 + w.random.IntN(2),
			Backoff:     func(int) time.Duration { return modelPause },
			heap:        func() int64 { return 0 },
		}
		defer func() { w.stop() }()
		w.write(model.SetRetention(w.Stream, model.Retention{}))
		w.elect()
		events(w)
		w.drain()
		w.checkNothingIsLeft()
	})
}

// openStore returns a store on a simulated disk. Package kvtest imports this one, so it can't be used.
func openStore(t *testing.T, seed uint64) model.DB {
	group := kv.StoreGroup(1, "kv")
	group.SegmentSize = 1 << 20
	host, err := kv.OpenHost(t.Context(), kv.HostOptions{
		Node: node.Options{
			Dir: "data", FS: disk.New(seed), Owners: 1, Seed: seed, Clock: bubbleClock{time.Now()},
			Logger: slog.New(slog.DiscardHandler),
		},
		Groups: []kv.GroupOptions{group},
		Engine: kv.BTree,
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, host.Close()) })
	time.Sleep(time.Second) // A write that came before the election would pause, and so shift the times of the run.
	return host.Store("kv")
}

// bubbleClock follows only the virtual time. A node's default clock also reads the system's.
type bubbleClock struct{ began time.Time }

func (c bubbleClock) Monotonic() raft.Monotonic { return raft.Monotonic(time.Since(c.began)) }
func (bubbleClock) Wall() int64                 { return time.Now().UnixNano() }

func pick[T any](w *world, from ...T) T { return from[w.random.IntN(len(from))] }

func (w *world) step() {
	if len(w.executors) < 2 {
		w.join()
	}
	e := pick(w, w.executors...)
	open := slices.DeleteFunc(slices.Clone(w.jobs), func(j *modelJob) bool { return !j.isOpen() })
	switch event := w.random.IntN(30); {
	case len(open) == 0, event < 5 && len(open) < 10:
		w.append(pick(w, "", "a", "a", "b", "c"), w.random.IntN(3) == 0)
	case event == 5:
		w.elect()
	case event == 6:
		e.report.Limit = 0
		w.write(w.reportOf(e))
	case event == 7 && e.trial == nil:
		w.leave(e)
	case event == 8, event == 9:
		w.cutOff(e)
	case event == 10:
		w.order(cancelDir, pick(w, open...))
	case event == 11:
		w.order(hurryDir, pick(w, open...))
	case event < 17, len(e.jobs) == 0:
		time.Sleep(time.Second)
	default:
		w.advance(e, pick(w, e.jobs...), pick(w, policy.Succeeded, policy.Succeeded, policy.Succeeded, policy.Succeeded,
			policy.Failed, policy.Failed, policy.Excused, policy.Returned, policy.Snoozed, policy.Rejected))
	}
	if w.random.IntN(2) == 0 {
		w.rounds()
	}
}

func (w *world) write(ops ...model.Op) model.TxnResult {
	result, err := w.DB.Txn(w.t.Context(), model.Do(ops...))
	require.NoError(w.t, err)
	return result
}

func (w *world) read(prefix []byte) []model.Item {
	result, err := w.DB.Range(w.t.Context(), model.RangeOptions{Prefix: prefix})
	require.NoError(w.t, err)
	return result.Items
}

// elect replaces the scheduler with one that knows only what is stored.
func (w *world) elect() {
	w.stop()
	ctx, cancel := context.WithCancel(w.t.Context())
	s := newTerm(w.Config, model.Version([]byte("deposed")).Equals(0)).newScheduler()
	w.scheduler = s
	w.changes = make(chan model.WatchBatch, 256)
	ended := make(chan error)
	go func() {
		ended <- s.watch(ctx, model.WatchOptions{Prefix: w.Keys.key(liveDir), Initial: true}, w.changes)
	}()
	w.stop = func() {
		cancel()
		<-ended
		s.setBusy(false)
	}
	_, err := s.load(ctx, w.changes)
	require.NoError(w.t, err)
}

// rounds runs the scheduler until it has nothing to do.
func (w *world) rounds() {
	s, ctx := w.scheduler, w.t.Context()
	for range 100 {
		synctest.Wait()
		require.NoError(w.t, s.receive(ctx, nil, w.changes, false))
		if len(s.unread) == 0 && s.state.Next < uint64(len(w.jobs)) {
			read, err := w.DB.ReadStream(ctx, w.Stream, model.StreamReadOptions{Offset: s.state.Next})
			require.NoError(w.t, err)
			s.addPage(page{StreamPage: read, readAt: time.Now()})
		}
		before := s.revision
		require.NoError(w.t, s.turn(ctx))
		if s.revision == before && len(s.ready.canceled) == 0 {
			return
		}
		for _, e := range w.executors {
			w.takeClaims(e)
		}
	}
	w.t.Fatal("the scheduler keeps writing")
}

func (w *world) sleep(d time.Duration) {
	time.Sleep(d)
	w.rounds()
}

func (w *world) takeClaims(e *modelExecutor) {
	item, err := w.DB.Get(w.t.Context(), w.Keys.numbered(claimsDir, e.id))
	require.NoError(w.t, err)
	list, err := decodeClaims(item.Key, item.Value)
	require.NoError(w.t, err)
	for _, c := range list.Claims {
		if c.Number <= e.lastClaim {
			continue
		}
		j := w.jobs[c.Offset]
		require.Empty(w.t, w.forbidsStart(j), "job %d", j.offset)
		require.Equal(w.t, j.attempts+1, c.Attempt, "the attempt of job %d", j.offset)
		require.Less(w.t, len(e.jobs), e.report.Limit, "the executor wants no further job")
		j.claim = c
		j.started = true
		e.lastClaim = c.Number
		e.jobs = append(e.jobs, j)
	}
}

// forbidsStart returns why a job must not start now, or "".
func (w *world) forbidsStart(j *modelJob) string {
	switch {
	case !j.isOpen(), j.claim.Number != 0:
		return "it is finished, canceled or running"
	case time.Now().Before(j.notBefore):
		return "it is not due"
	case j.key == "":
		return ""
	case time.Now().Before(w.busyUntil[j.key]):
		return "an executor that is cut off may still run a job of its key"
	}
	for _, other := range w.jobs {
		switch {
		case other == j, other.key != j.key:
		case other.claim.Number != 0:
			return fmt.Sprintf("job %d of its key is running", other.offset)
		case !other.isOpen():
		case other.started:
			return fmt.Sprintf("job %d of its key waits for a retry", other.offset)
		case other.offset < j.offset && other.due.Before(j.appended):
			return fmt.Sprintf("it overtakes job %d", other.offset)
		}
	}
	return ""
}

func (w *world) append(key string, delayed bool) {
	j := &modelJob{offset: uint64(len(w.jobs)), key: key, appended: time.Now()}
	m := model.Message{Key: []byte(key)}
	if delayed {
		m.Headers = []model.Header{{Name: consumerkeys.AfterHeader, Value: modelPause.String()}}
		j.due = j.appended.Add(modelPause)
		j.notBefore = j.due
	}
	require.Equal(w.t, j.offset, w.write(model.AppendMessage(w.Stream, m)).Results[0].Offset)
	w.jobs = append(w.jobs, j)
}

// order cancels a job or ends its pause. Consumer.Cancel would wait for a scheduler on another goroutine.
func (w *world) order(dir string, j *modelJob) {
	w.rounds()
	v, err := w.view(w.t.Context())
	require.NoError(w.t, err)
	found, err := v.locate(w.t.Context(), []uint64{j.offset})
	require.NoError(w.t, err)
	require.Len(w.t, found, 1, "job %d is lost", j.offset)
	_, err = v.writeOrders(w.t.Context(), dir, found, true)
	require.NoError(w.t, err)
	j.canceled = dir == cancelDir
	j.notBefore = time.Time{}
	w.rounds()
}

func (w *world) reportOf(e *modelExecutor) model.Op {
	return model.Put(w.Keys.numbered(reportDir, e.id), e.report.encode())
}

func (w *world) join() *modelExecutor {
	e := &modelExecutor{id: w.random.Uint64()}
	e.report = report{Concurrency: 2, Limit: pick(w, 2, 3), More: moreReport{Grace: modelGrace}}
	e.report.More.ReadsKeysFrom = pick(w, true, true, true, false)
	w.write(model.Put(w.Keys.numbered(memberDir, e.id), nil),
		model.Put(w.Keys.numbered(claimsDir, e.id), new(claimList).encode()), w.reportOf(e))
	w.executors = append(w.executors, e)
	return e
}

func (w *world) beginTrial(e *modelExecutor, j *modelJob) {
	require.Nil(w.t, e.trial, "an executor has two trials")
	e.trial = j
	w.write(model.Put(w.Keys.numbered(trialDir, e.id), nil))
}

// advance takes an attempt one step toward a result.
func (w *world) advance(e *modelExecutor, j *modelJob, result policy.Result) {
	switch {
	case j.claim.Trial && e.trial != j:
		w.beginTrial(e, j)
		return
	case j.done:
	case result == policy.Succeeded && w.random.IntN(2) == 0:
		j.done = true
		w.write(model.Put(w.Keys.numbered(ackDir, j.claim.Number), nil))
		if e.trial == j {
			return // A trial lasts until its handler returns.
		}
	default:
		e.report.add(outcome{Claim: j.claim.Number, Result: result, Snooze: modelPause})
		w.write(w.reportOf(e))
		w.note(j, result)
	}
	if e.trial == j {
		e.trial = nil
		w.write(model.Delete(w.Keys.numbered(trialDir, e.id)))
	}
	j.claim = claim{}
	e.jobs = slices.DeleteFunc(e.jobs, func(other *modelJob) bool { return other == j })
}

func (w *world) note(j *modelJob, result policy.Result) {
	switch result {
	case policy.Succeeded:
		j.done = true
	case policy.Snoozed:
		j.notBefore = time.Now().Add(modelPause)
	case policy.Crashed:
		j.attempts++
	case policy.Failed, policy.Excused, policy.Rejected:
		j.attempts++
		j.notBefore = time.Now().Add(modelPause)
		j.done = result == policy.Rejected || (result == policy.Failed && j.attempts >= w.MaxAttempts)
		j.dead = j.done && !j.canceled
	}
}

// leave stops an executor cleanly, which hands back its jobs.
func (w *world) leave(e *modelExecutor) {
	e.report.Left = true
	e.report.Limit = 0
	w.write(w.reportOf(e))
	w.remove(e)
}

// cutOff ends an executor's lease while its handlers are running.
func (w *world) cutOff(e *modelExecutor) {
	w.rounds()
	for _, j := range e.jobs {
		awaitsTrial := j.claim.Trial && e.trial != j
		if j.done || awaitsTrial {
			continue
		}
		w.busyUntil[j.key] = time.Now().Add(modelGrace)
		switch {
		case e.report.Limit == 0: // It was stopping, so its jobs use no attempt.
		case e.trial == j && len(e.jobs) == 1:
			w.note(j, policy.Failed)
		default:
			w.note(j, policy.Crashed)
		}
	}
	w.remove(e)
}

func (w *world) remove(e *modelExecutor) {
	for _, j := range e.jobs {
		j.claim = claim{}
	}
	w.write(model.Delete(w.Keys.numbered(memberDir, e.id)))
	w.executors = slices.DeleteFunc(w.executors, func(other *modelExecutor) bool { return other == e })
}

// drain lets all jobs succeed, and removes the executors.
func (w *world) drain() {
	for len(w.executors) > 0 {
		w.cutOff(w.executors[0])
	}
	e := w.join()
	for idle := 0; idle < 3; idle++ {
		w.sleep(modelGrace)
		for len(e.jobs) > 0 {
			idle = 0
			w.advance(e, e.jobs[0], policy.Succeeded)
			w.rounds()
		}
	}
	w.leave(e)
	w.rounds()
}

func (w *world) checkNothingIsLeft() {
	var want, found, ids []uint64
	for _, j := range w.jobs {
		require.False(w.t, j.isOpen(), "job %d never finishes", j.offset)
		if j.dead {
			want = append(want, j.offset)
		}
	}
	for letter, err := range w.DeadLetters(w.t.Context()) {
		require.NoError(w.t, err)
		found = append(found, letter.Message.Offset)
		ids = append(ids, letter.ID)
	}
	require.ElementsMatch(w.t, want, found, "the dead letters")
	require.NoError(w.t, w.Discard(w.t.Context(), ids))
	for _, dir := range []string{bodyDir, claimsDir, dueDir, laneDir, ackDir, cancelDir, hurryDir, reportDir, trialDir} {
		require.Empty(w.t, w.read(w.Keys.key(dir)), dir)
	}
	require.Zero(w.t, w.scheduler.state.Lanes)
}
