package pending

import (
	"container/heap"
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
)

const (
	// checkTick is how often the master looks for transactions to check.
	checkTick = 100 * time.Millisecond
	// checkWindow is how many checks of a producer group can be unanswered. A check counts for at
	// most answerTime, because clients drop checks silently.
	checkWindow = 256
	answerTime  = 10 * time.Second
)

// runChecks asks producers about their undecided transactions, until ctx is done. Each producer group
// has its own goroutine, so one that does not read delays no other.
func (s *Scheduler) runChecks(ctx context.Context) {
	var senders sync.WaitGroup
	defer senders.Wait()
	ticks := time.NewTicker(checkTick)
	defer ticks.Stop()
	for {
		select {
		case <-ticks.C:
		case <-ctx.Done():
			return
		}
		now := time.Now()
		for _, name := range s.groupsToCheck(now.UnixMilli()) {
			if s.opts.Producer(name) != nil {
				s.setChecking(name, true)
				senders.Go(func() {
					defer s.setChecking(name, false)
					s.checkGroup(ctx, name, now)
				})
			}
		}
	}
}

func (s *Scheduler) groupsToCheck(now int64) (names []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, g := range s.index.groups {
		if g.queue.first(now) != nil && !s.checking[name] {
			names = append(names, name)
		}
	}
	return names
}

func (s *Scheduler) setChecking(name string, checking bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.checking[name] = true
	if !checking {
		delete(s.checking, name)
	}
}

// checkGroup sends the checks that are due, the longest overdue first. A check that fails is
// repeated after the interval, like one that gets no answer.
func (s *Scheduler) checkGroup(ctx context.Context, name string, now time.Time) {
	for ctx.Err() == nil {
		ask := s.opts.Producer(name)
		if ask == nil {
			return
		}
		e, check := s.takeCheck(name, now.UnixMilli())
		if e == nil {
			return
		}
		var err error
		if check > s.opts.CheckMax {
			err = s.abandon(ctx, e)
		} else {
			var msg Message
			if msg, err = s.message(ctx, e); err == nil {
				msg.Check = check
				err = ask(ctx, msg)
			}
		}
		if err != nil && !errors.Is(err, kv.ErrNotFound) && ctx.Err() == nil {
			s.opts.Log.Warn("a transaction cannot be checked now", "group", name, "err", err)
			return
		}
	}
}

// takeCheck returns the group's next transaction to check, if there is one and the window has room.
// It also returns the number of that check, which exceeds CheckMax if it has had them all.
func (s *Scheduler) takeCheck(name string, now int64) (e *entry, check int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	g := s.index.groups[name]
	if g == nil {
		return nil, 0
	}
	if len(g.unanswered) >= checkWindow {
		maps.DeleteFunc(g.unanswered, func(_, until int64) bool { return until <= now })
	}
	if e = g.queue.first(now); e == nil || len(g.unanswered) >= checkWindow {
		return nil, 0
	}
	e.next = now + max(s.opts.CheckInterval.Milliseconds(), 1)
	heap.Fix(&g.queue, e.at)
	if e.unknown < s.opts.CheckMax {
		e.asked, g.unanswered[e.id] = true, now+answerTime.Milliseconds()
	}
	return e, e.unknown + 1
}

func (s *Scheduler) abandon(ctx context.Context, e *entry) error {
	first, err := ifUnchanged(ctx, s.opts.Store, e.id, e.Header, release(e.id, e.Header, abandoned))
	if err == nil && first {
		s.setAside.Add(1)
	}
	return err
}

// Undecided records that a producer has answered a check without a decision. Only such checks count
// toward Options.CheckMax: a producer that is absent or overloaded may well have committed.
func (s *Scheduler) Undecided(c Claim) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.index.entries[c.ID]; e != nil && e.asked && c.matches(e.Header) {
		e.asked = false
		e.unknown++
		delete(s.index.groups[e.Group].unanswered, c.ID)
	}
}
