package node

import (
	"errors"
	"math"
	"reflect"
	"slices"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// scrubber is the loop that slowly rereads every file that a restart depends on, so that damage is
// found while other replicas still have the data. It stops no replica: one that has lost an entry
// still has its votes and its other entries.
//
// Each target has its own passes, the first as soon as it is opened. Passes that are under way take
// turns, so a small target never waits for a large one. Time is counted in ticks.
type scrubber struct {
	node *Node
	loop *Loop
	// perTick is how many bytes are read in a tick, on average; 0: none. passTicks is the least number
	// of ticks from the beginning of one pass to that of the next.
	perTick   atomic.Int64
	passTicks uint64
	// due is the tick at which the loop has something to read, and known are the groups that have
	// targets. Scrubber to ticker.
	due   atomic.Uint64
	known atomic.Pointer[groupTable]
	// damage is what the scrubber and other reads have found.
	damage damageTable

	// The rest belongs to the loop. reading are the targets with a pass under way, next in turn
	// first; waiting are the others.
	reading, waiting []*scrubTarget
	// resume is the tick before which the rate allows no read, and nextPass that at which a waiting
	// target is due.
	resume, nextPass uint64
	// unread is set if the last read failed for a temporary reason, such as too many open files.
	unread bool
}

// scrubTarget is a set of files that is read in passes.
type scrubTarget struct {
	scope scrubScope
	// begin returns the checks of a new pass, and checks holds those that are not finished.
	begin  func() []scrubCheck
	checks []scrubCheck
	// due is the tick at which the next pass may begin.
	due uint64
}

// scrubCheck reads the next piece of some files, as statemachine.Scrubber describes.
type scrubCheck func() (n int, err error)

// scrubScope identifies the owner of a target's files: a GroupID for a replica, a
// statemachine.Scrubber for a factory's machines, and nil for the node.
type scrubScope any

// scopesOf returns the scopes of all files on which a replica depends.
func scopesOf(o *GroupOptions) []scrubScope {
	if f, ok := o.Factory.(statemachine.Scrubber); ok && reflect.ValueOf(f).Comparable() {
		return []scrubScope{nil, o.ID, f}
	}
	return []scrubScope{nil, o.ID}
}

// stepCost is the minimum cost of a step, in bytes, so that many targets with little to read are
// spread over ticks.
const stepCost = 512

func newScrubber(n *Node) *scrubber {
	s := &scrubber{node: n, passTicks: uint64(n.opts.ScrubInterval / n.opts.TickInterval)}
	s.loop = n.newLoop("scrubber", deviceStep, s.turn)
	s.setRate(n.opts.ScrubBytesPerSecond)
	return s
}

// setRate sets the bytes per second. A negative rate stops the scrubber. Any goroutine.
func (s *scrubber) setRate(rate int64) {
	var perTick int64
	if rate >= 0 {
		perTick = max(1, int64(float64(rate)*s.node.opts.TickInterval.Seconds()))
	}
	s.perTick.Store(min(perTick, math.MaxInt/2)) // A turn adds to it in an int.
}

// tick wakes the loop when it has something to do. Ticker.
func (s *scrubber) tick(now uint64) {
	if s.perTick.Load() == 0 {
		return
	}
	if now >= s.due.Load() || s.known.Load() != s.node.groups.Load() {
		s.loop.notify()
	}
	if now+uint64(s.node.ticker.longest) > s.due.Load() {
		s.node.ticker.wakeAtNextTick() // the loop reads one tick's share per turn
	}
}

// turn reads a tick's share of bytes, and reports the damage that was found since the last turn.
// After a larger piece it waits for proportionally more ticks.
func (s *scrubber) turn() (more bool) {
	defer s.reportDamage()
	perTick := int(s.perTick.Load())
	if perTick == 0 || !s.node.identity.admitted() || s.node.closeBegun.Load() {
		return false
	}
	now := s.node.ticks.Load()
	s.addTargets()
	s.beginPasses(now)
	if now >= s.resume {
		used := 0
		for used < perTick && len(s.reading) > 0 {
			used += max(s.readPiece(), stepCost)
		}
		s.resume = now + uint64((used+perTick-1)/perTick)
	}
	if len(s.reading) > 0 {
		s.due.Store(s.resume)
	} else {
		s.due.Store(s.nextPass)
	}
	return false
}

// addTargets adds the targets of the groups that were opened since the last turn.
func (s *scrubber) addTargets() {
	groups := s.node.groups.Load()
	if s.known.Swap(groups) == groups {
		return
	}
	have := map[scrubScope]bool{}
	for _, t := range slices.Concat(s.reading, s.waiting) {
		have[t.scope] = true
	}
	for _, r := range groups.order {
		if r.closing.requested.Load() {
			continue
		}
		for _, scope := range scopesOf(&r.opts) {
			if !have[scope] {
				have[scope], s.nextPass = true, 0
				s.waiting = append(s.waiting, &scrubTarget{scope: scope, begin: (&replicaChecks{r}).forScope(scope)})
			}
		}
	}
}

// beginPasses begins the passes that are due.
func (s *scrubber) beginPasses(now uint64) {
	if now < s.nextPass {
		return
	}
	s.nextPass = math.MaxUint64
	s.waiting = slices.DeleteFunc(s.waiting, func(t *scrubTarget) bool {
		if now < t.due {
			s.nextPass = min(s.nextPass, t.due)
			return false
		}
		s.damage.beginPass(t.scope)
		t.checks, t.due = t.begin(), now+s.passTicks
		s.reading = append(s.reading, t)
		return true
	})
}

// readPiece reads a piece of the target whose turn it is, and returns what that cost in bytes.
func (s *scrubber) readPiece() (cost int) {
	t := s.reading[0]
	s.reading = s.reading[1:]
	id, ofReplica := t.scope.(GroupID)
	r := s.node.replica(id)
	if stopped := ofReplica && (r == nil || r.failed()); stopped || len(t.checks) == 0 {
		if !stopped {
			s.damage.endPass(t.scope)
		}
		s.waiting, s.nextPass = append(s.waiting, t), min(s.nextPass, t.due)
		return 0
	}
	s.reading = append(s.reading, t)
	n, err := t.checks[0]()
	s.loop.step()
	wasUnread := s.unread
	s.unread = errors.Is(err, ledger.ErrNoSpace) || errors.Is(err, statemachine.ErrNoSpace)
	switch {
	case s.unread:
		if !wasUnread {
			s.node.opts.Logger.Warn("the scrubber can't read for now; it will try again", "err", err)
		}
		return int(s.perTick.Load())
	case errors.Is(err, errScrubLater):
		return max(n, int(s.perTick.Load()))
	case err != nil:
		s.damage.note(t.scope, err)
	case n == 0:
		t.checks = t.checks[1:]
	}
	return n
}
