package scrubber

import (
	"errors"
	"iter"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/node/nodetest"
	"github.com/ledgerkv/ledgerkv/internal/node/process/processtest"
	"github.com/ledgerkv/ledgerkv/ledger"
)

// pieceBytes is what a check of the fake files reads, and what the scrubber may read in a tick.
const pieceBytes = 1000

// fakeFiles has a number of pieces for each scope.
type fakeFiles struct {
	pieces map[string]int
	// fault is returned with the first piece of each pass.
	fault error
	// read has the scope of each piece that was read.
	read     []string
	reported []error
}

func (f *fakeFiles) Scopes() iter.Seq2[Scope, func() []Check] {
	return func(yield func(Scope, func() []Check) bool) {
		for _, scope := range slices.Sorted(maps.Keys(f.pieces)) {
			if !yield(scope, func() []Check { return []Check{f.check(scope)} }) {
				return
			}
		}
	}
}

func (f *fakeFiles) check(scope string) Check {
	done := 0
	return func() (int, error) {
		if done == f.pieces[scope] {
			return 0, nil
		}
		done++
		f.read = append(f.read, scope)
		if done == 1 {
			return pieceBytes, f.fault
		}
		return pieceBytes, nil
	}
}

func (*fakeFiles) Stopped(Scope) bool { return false }

func (f *fakeFiles) Damaged(_ Scope, err error) { f.reported = append(f.reported, err) }

// ticksPerPass is the interval of newScrubber's passes.
const ticksPerPass = 100

// newScrubber returns a scrubber without the rest of a node, and a function that lets ticks pass.
func newScrubber(files Files) (s *Scrubber, pass func(ticks int)) {
	opts := nodetest.Options(1, disk.New(1), &nodetest.Clock{}, nil)
	opts.TickInterval = 10 * time.Millisecond
	opts.ScrubInterval = ticksPerPass * opts.TickInterval
	opts.ScrubBytesPerSecond = 100 * pieceBytes
	p := processtest.New(opts)
	s = New(p, files)
	return s, func(ticks int) {
		for range ticks {
			s.Tick(p.CountTick())
			processtest.Settle(p)
		}
	}
}

func TestASmallTargetDoesNotWaitForALargeOne(t *testing.T) {
	files := &fakeFiles{pieces: map[string]int{"large": 50, "small": 2}}
	_, pass := newScrubber(files)
	pass(4)
	require.Equal(t, []string{"large", "small", "large", "small"}, files.read)
	pass(ticksPerPass - 4)
	require.Len(t, files.read, 52, "the next passes are not due")
}

func TestDamageCountsUntilAPassNoLongerFindsIt(t *testing.T) {
	broken := errors.New("broken")
	files := &fakeFiles{pieces: map[string]int{"log": 3}, fault: broken}
	s, pass := newScrubber(files)
	count := func() int { return s.Damage.Count([]Scope{"log"}, nil, nil) }
	pass(2 * ticksPerPass)
	require.Equal(t, []error{broken, broken}, files.reported, "once in each pass")
	require.Equal(t, 1, count())
	files.fault = nil
	pass(1)
	require.Equal(t, 1, count(), "the pass has only begun")
	pass(ticksPerPass - 1)
	require.Zero(t, count())
}

func TestWhatCannotBeReadForNowIsNoDamage(t *testing.T) {
	for _, fault := range []error{ErrLater, ledger.ErrNoSpace} {
		files := &fakeFiles{pieces: map[string]int{"log": 3}, fault: fault}
		_, pass := newScrubber(files)
		pass(ticksPerPass)
		require.Len(t, files.read, 3)
		require.Empty(t, files.reported)
	}
}
