package scrubber

import (
	"errors"
	"iter"
	"math"
	"slices"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/node/loop"
	"github.com/ledgerkv/ledgerkv/internal/node/process"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// Scrubber is the loop that slowly rereads every file that a restart depends on, so that damage is
// found while other replicas still have the data. It stops no replica: one that has lost an entry
// still has its votes and its other entries.
//
// Each target has its own passes, the first as soon as it is opened. Passes that are under way take
// turns, so a small target never waits for a large one. Time is counted in ticks.
type Scrubber struct {
	node  *process.Process
	files Files
	Loop  *loop.Loop
	// perTick is how many bytes are read in a tick, on average; 0: none. passTicks is the least number
	// of ticks from the beginning of one pass to that of the next.
	perTick   atomic.Int64
	passTicks uint64
	// due is the tick at which the loop has something to read. Scrubber to ticker.
	due atomic.Uint64
	// changed is set until the loop has added the targets of all open replicas. Any goroutine.
	changed atomic.Bool
	// Damage is what the scrubber and other reads have found.
	Damage damageTable

	// The rest belongs to the loop. reading are the targets with a pass under way, next in turn
	// first; waiting are the others.
	reading, waiting []*target
	// resume is the tick before which the rate allows no read, and nextPass that at which a waiting
	// target is due.
	resume, nextPass uint64
	// unread is set if the last read failed for a temporary reason, such as too many open files.
	unread bool
}

// target is a set of files that is read in passes.
type target struct {
	scope Scope
	// begin returns the checks of a new pass, and checks holds those that are not finished.
	begin  func() []Check
	checks []Check
	// due is the tick at which the next pass may begin.
	due uint64
}

// Check reads the next piece of some files, as statemachine.Scrubber describes.
type Check func() (n int, err error)

// Scope identifies what a target's files belong to: a GroupID for a replica, a
// statemachine.Scrubber for a factory's machines, and nil for the node.
type Scope any

// stepCost is the minimum cost of a step, in bytes, so that many targets with little to read are
// spread over ticks.
const stepCost = 512

// New adds the scrubber's loop to a process.
func New(n *process.Process, files Files) *Scrubber {
	s := &Scrubber{node: n, files: files, passTicks: uint64(n.Opts.ScrubInterval / n.Opts.TickInterval)}
	s.Loop = n.AddLoop("scrubber", process.DeviceStep, s.turn)
	s.NoteChange()
	s.SetRate(n.Opts.ScrubBytesPerSecond)
	return s
}

// SetRate sets the bytes per second. A negative rate stops the scrubber. Any goroutine.
func (s *Scrubber) SetRate(rate int64) {
	var perTick int64
	if rate >= 0 {
		perTick = max(1, int64(float64(rate)*s.node.Opts.TickInterval.Seconds()))
	}
	s.perTick.Store(min(perTick, math.MaxInt/2)) // A turn adds to it in an int.
}

// Tick wakes the loop when it has something to do. Ticker.
func (s *Scrubber) Tick(now uint64) {
	if s.perTick.Load() == 0 {
		return
	}
	if now >= s.due.Load() || s.changed.Load() {
		s.Loop.Notify()
	}
	if now+uint64(s.node.Ticker.Longest) > s.due.Load() {
		s.node.WantTick() // the loop reads one tick's share per turn
	}
}

// turn reads a tick's share of bytes, and reports the damage that was found since the last turn.
// After a larger piece it waits for proportionally more ticks.
func (s *Scrubber) turn() (more bool) {
	defer s.reportDamage()
	perTick := int(s.perTick.Load())
	if perTick == 0 || !s.node.Self.Admitted() || s.node.IsClosing() {
		return false
	}
	now := s.node.CurrentTick()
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
func (s *Scrubber) addTargets() {
	if !s.changed.Swap(false) {
		return
	}
	have := map[Scope]bool{}
	for _, t := range slices.Concat(s.reading, s.waiting) {
		have[t.scope] = true
	}
	for scope, begin := range s.files.Scopes() {
		if !have[scope] {
			have[scope] = true
			s.nextPass = 0
			s.waiting = append(s.waiting, &target{scope: scope, begin: begin})
		}
	}
}

// beginPasses begins the passes that are due.
func (s *Scrubber) beginPasses(now uint64) {
	if now < s.nextPass {
		return
	}
	s.nextPass = math.MaxUint64
	s.waiting = slices.DeleteFunc(s.waiting, func(t *target) bool {
		if now < t.due {
			s.nextPass = min(s.nextPass, t.due)
			return false
		}
		s.Damage.beginPass(t.scope)
		t.checks, t.due = t.begin(), now+s.passTicks
		s.reading = append(s.reading, t)
		return true
	})
}

// readPiece reads a piece of the target whose turn it is, and returns what that cost in bytes.
func (s *Scrubber) readPiece() (cost int) {
	t := s.reading[0]
	s.reading = s.reading[1:]
	if stopped := s.files.Stopped(t.scope); stopped || len(t.checks) == 0 {
		if !stopped {
			s.Damage.endPass(t.scope)
		}
		s.waiting, s.nextPass = append(s.waiting, t), min(s.nextPass, t.due)
		return 0
	}
	s.reading = append(s.reading, t)
	n, err := t.checks[0]()
	s.Loop.Step()
	wasUnread := s.unread
	s.unread = errors.Is(err, ledger.ErrNoSpace) || errors.Is(err, statemachine.ErrNoSpace)
	switch {
	case s.unread:
		if !wasUnread {
			s.node.Opts.Logger.Warn("the scrubber can't read for now; it will try again", "err", err)
		}
		return int(s.perTick.Load())
	case errors.Is(err, ErrLater):
		return max(n, int(s.perTick.Load()))
	case err != nil:
		s.Damage.Note(t.scope, err)
	case n == 0:
		t.checks = t.checks[1:]
	}
	return n
}

// ErrLater is returned by a check that is to be repeated in a later tick.
var ErrLater = errors.New("the file is being written")

// Once makes a check that ends after one call of f, not counting calls that could not read.
func Once(f Check) Check {
	done := false
	return func() (int, error) {
		if done {
			return 0, nil
		}
		n, err := f()
		done = !errors.Is(err, ledger.ErrNoSpace) && !errors.Is(err, ErrLater)
		return n, err
	}
}

// Files has the files that the scrubber reads. Its methods are called on the scrubber's loop.
type Files interface {
	// Scopes yields the scopes of each open replica, with the function that returns the checks of a new pass.
	Scopes() iter.Seq2[Scope, func() []Check]
	// Stopped reports whether a scope is that of a replica which has stopped.
	Stopped(scope Scope) bool
	// Damaged reports a damaged place, once in each pass.
	Damaged(scope Scope, err error)
}

// NoteChange says that a replica was opened or closed. Any goroutine.
func (s *Scrubber) NoteChange() { s.changed.Store(true) }

// Forget drops the targets and the damage of some scopes. Scrubber.
func (s *Scrubber) Forget(unused []Scope) {
	isUnused := func(t *target) bool { return slices.Contains(unused, t.scope) }
	s.reading = slices.DeleteFunc(s.reading, isUnused)
	s.waiting = slices.DeleteFunc(s.waiting, isUnused)
	s.NoteChange()

	s.Damage.mu.Lock()
	defer s.Damage.mu.Unlock()
	for _, scope := range unused {
		delete(s.Damage.places, scope)
	}
}
