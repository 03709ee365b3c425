package workers

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/stream/internal/workers/policy"
)

const (
	// windowJobs and scheduler.share limit the window, and separately the parked messages that are loaded.
	windowJobs = 4096
	pageJobs   = 1024
	// longestSleep is how often the clocks are checked while a job waits. A step of a clock is noticed within twice that.
	longestSleep = time.Minute
	// replanPause is the time between rounds while the plan depends on the time.
	replanPause = time.Second
	// gatherTime is how long the scheduler collects acknowledgements while all executors have work for prefetchTime.
	gatherTime = prefetchTime / 10
)

// job is an unfinished message in the scheduler's memory.
type job struct {
	ticket
	inWindow bool
	// message is nil if the job is parked, or was gone from the stream when the window was loaded.
	message *model.Message
	// claim is the number of the job's claim, and owner is its executor, if it has one.
	claim uint64
	owner *member
	trial bool
	// outOfTurn is set if the job was loaded only to enter its lane.
	outOfTurn bool
}

// term is what an elected instance keeps when it loads its state again.
type term struct {
	*Config
	elected model.Compare
	clock   storeClock
	// maxBytes shrinks if the store has a low limit on the size of an entry.
	maxBytes int
	// entryBytes is an entry size that the store is known to accept. No larger one is tried before probeAfter.
	entryBytes int
	probeAfter time.Time
	// overQuota is set until quotaUntil. Afterwards maxParts, the limit of round.bodies, grows again.
	overQuota  error
	quotaUntil time.Time
	maxParts   int
}

// scheduler decides what runs where. One goroutine owns it. It changes its memory ahead of each
// commit, so it is discarded after any error.
type scheduler struct {
	*term
	state  state
	record record
	// revision is that of the record, and seen is the newest one that was read.
	revision, seen model.Revision
	round          round
	// reserved is set while the keys of reserveDir exist.
	reserved bool
	share    share
	// busy is set while the scheduler counts among busySchedulers.
	busy bool

	// unread is the part of the last page that has yet to enter the window, and unreadSince is when it came.
	unread      []*job
	unreadSince int64
	// window is ordered by offset. It includes jobs that have left it in this round.
	window     []*job
	windowSize int
	// early are the jobs of the window that have a delay, and gone are those without a message.
	early, gone []*job
	// gap describes the stream if messages are missing, and ended is set if the reader has met the gap.
	gap   model.StreamInfo
	ended bool

	// loaded has the parked jobs that are due, by ID. Those in arriving have yet to enter their lanes.
	loaded     map[uint64]*job
	loadedSize int
	arriving   []*job
	// due covers all other tickets in dueDir, and arrivals only those that have yet to enter their lanes.
	due, arrivals dueCursor
	// dueLimit is how many tickets the next read of dueDir returns.
	dueLimit int

	lanes map[string]*lane
	// vacant are the stored lanes whose first message has finished in this round.
	vacant []*lane

	ready   readyJobs
	members []*member
	// plan is the result of the last assignment.
	plan policy.Plan
	// pausedAt is the revision of the key pausedName, or 0 if there is none.
	pausedAt model.Revision
	orders   orders
	scout    scout
	// acks has the claims that were acknowledged by a handler's transaction.
	acks map[uint64]bool
}

func newTerm(config *Config, elected model.Compare) *term {
	return &term{Config: config, elected: elected, maxBytes: roundBytes, entryBytes: smallestEntry, maxParts: roundOps}
}

func (t *term) newScheduler() *scheduler {
	return &scheduler{term: t, round: newRound(), due: dueCursor{from: t.Keys.key(dueDir)}, dueLimit: duePage,
		loaded: map[uint64]*job{}, lanes: map[string]*lane{}, acks: map[uint64]bool{}}
}

// schedule runs schedulers until the instance is no longer elected, or an error is permanent.
func schedule(ctx context.Context, config *Config, elected model.Compare) error {
	t := newTerm(config, elected)
	for failures := 0; ; failures++ {
		began := time.Now()
		err := t.newScheduler().run(ctx)
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case err == errStale:
			if r, err := t.DB.Txn(ctx, model.If(elected)); err == nil && !r.Succeeded {
				return errExpelled
			}
		case errors.Is(err, model.ErrTooLarge) && t.maxBytes > 1:
			t.maxBytes /= 4
		case errors.Is(err, model.ErrQuota):
			t.pauseParking(ctx, err)
		case fault.IsPermanent(err):
			return err
		default:
			t.recordError(ctx, err)
		}
		if time.Since(began) > time.Second {
			failures = 0
		}
		_ = once.Pause(ctx, failures) // The next run notices the end of ctx.
	}
}

// recordError logs an error, and shows it in the record if the store can be written.
func (t *term) recordError(ctx context.Context, cause error) {
	t.Log.Warn("the workers' scheduler will retry", "err", cause)
	var r record
	item, err := t.DB.Get(ctx, t.Keys.key(recordName))
	if err == nil && json.Unmarshal(item.Value, &r) == nil && r.Work != nil && r.setError(cause) {
		unchanged := model.ModRevision(item.Key).Equals(item.ModRevision)
		_, _ = t.DB.Txn(ctx, model.If(t.elected, unchanged).Then(t.Keys.putRecord(r)))
	}
}

// run loads the state, and makes rounds until there is an error.
func (s *scheduler) run(ctx context.Context) error {
	var feeds sync.WaitGroup
	defer feeds.Wait()
	defer s.setBusy(false)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	changes := make(chan model.WatchBatch, 64)
	live := model.WatchOptions{Prefix: s.Keys.key(liveDir), Initial: true}
	feeds.Go(func() { cancel(s.watch(ctx, live, changes)) })
	start, err := s.load(ctx, changes)
	if err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	read := func(opts model.StreamReadOptions) (<-chan page, context.CancelFunc) {
		pages := make(chan page, 1)
		reading, stop := context.WithCancel(ctx)
		feeds.Go(func() {
			if err := s.follow(reading, opts, pages); reading.Err() == nil {
				cancel(err)
			}
		})
		return pages, stop
	}
	pages, _ := read(start)
	s.scout.read = read
	for err == nil {
		before := s.revision
		acks := len(s.acks)
		err = s.turn(ctx)
		if err == nil && acks > 0 && len(s.acks) == 0 {
			err = s.gather(ctx, changes)
		}
		if err == nil {
			idle := s.revision == before && len(s.ready.canceled) == 0 && !s.needsArrivals()
			err = s.receive(ctx, pages, changes, idle)
		}
	}
	return cmp.Or(context.Cause(ctx), err)
}

// gather postpones the next round while no handler needs it. Otherwise each commit of a handler would cause a round,
// which costs more than that commit.
func (s *scheduler) gather(ctx context.Context, changes <-chan model.WatchBatch) error {
	due := time.After(gatherTime)
	for len(s.orders.unread) == 0 && !s.round.changed && !slices.ContainsFunc(s.members, (*member).needsRound) {
		select {
		case batch := <-changes:
			if err := s.observe(batch); err != nil {
				return err
			}
		case <-due:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// receive takes in what has arrived. If idle is set, it first waits for something to do.
func (s *scheduler) receive(ctx context.Context, pages <-chan page, changes <-chan model.WatchBatch, idle bool) error {
	if s.windowFull() || len(s.gone) > 0 || len(s.unread) > 0 {
		pages = nil
	}
	ahead := s.pagesAhead()
	var err error
	if idle {
		select {
		case p := <-ahead:
			s.scout.note(p)
		case p := <-pages:
			s.addPage(p)
			pages = nil
		case batch := <-changes:
			err = s.observe(batch)
		case <-s.alarm():
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	for n := len(changes); n > 0 && err == nil; n-- {
		err = s.observe(<-changes)
	}
	if len(pages) > 0 && err == nil {
		s.addPage(<-pages)
	}
	if len(ahead) > 0 {
		s.scout.note(<-ahead)
	}
	return err
}

// alarm fires when time alone gives the scheduler something to do.
func (s *scheduler) alarm() <-chan time.Time {
	timed := s.due.next != never && (!s.loadedFull() || s.hasBlockedParked())
	replans := s.plan.Timed || slices.ContainsFunc(s.members, (*member).awaitsGrace)
	if !timed && s.overQuota == nil && !replans {
		return nil
	}
	wait := longestSleep
	if s.overQuota != nil {
		wait = time.Until(s.quotaUntil)
	}
	if replans {
		wait = min(wait, replanPause)
	}
	if left := s.due.next - s.clock.now(); timed && left < wait.Microseconds() {
		wait = time.Duration(left) * time.Microsecond
	}
	return time.After(wait)
}

// turn makes one round.
func (s *scheduler) turn(ctx context.Context) error {
	if !time.Now().Before(s.quotaUntil) {
		s.overQuota = nil
	}
	s.takeShare()
	if err := s.recheckClock(ctx); err != nil {
		return err
	}
	if err := s.loadDue(ctx); err != nil {
		return err
	}
	if err := s.loadArrivals(ctx); err != nil {
		return err
	}
	if err := s.fillWindow(ctx); err != nil {
		return err
	}
	if err := s.takeOrders(ctx); err != nil {
		return err
	}
	if len(s.orders.unread) > 0 { // Any job could be canceled, so none may be assigned or moved yet.
		return s.commit(ctx)
	}
	s.settle()
	s.dropCanceled()
	if err := s.advanceLanes(ctx); err != nil {
		return err
	}
	s.admit()
	passed, gap := s.passGap()
	s.assign()
	for s.plan.Limited && s.probeEntrySize(ctx) {
		s.assign()
	}
	s.copyClaimed()
	s.parkEarly()
	s.parkBlocked()
	s.postponeBlocked()
	s.keepReserve()
	if s.record.setError(cmp.Or(gap, s.overQuota)) {
		s.round.changed = true
		if gap != nil {
			s.Log.Error("the workers have stopped reading the stream", "err", gap)
		}
	}
	if err := s.commit(ctx); err != nil || !passed {
		return err
	}
	return errStale
}

func (s *scheduler) windowFull() bool {
	return len(s.window) >= windowJobs || s.share.filledBy(len(s.window), s.windowSize)
}

func (s *scheduler) loadedFull() bool {
	return len(s.loaded) >= windowJobs || s.share.filledBy(len(s.loaded), s.loadedSize)
}

// watch passes on the batches of a watch until it fails. The executor notices a replica that stays behind.
func (c Consumer) watch(ctx context.Context, opts model.WatchOptions, to chan<- model.WatchBatch) error {
	for batch, err := range c.DB.Watch(ctx, opts) {
		if err != nil {
			return err
		}
		select {
		case to <- batch:
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}
