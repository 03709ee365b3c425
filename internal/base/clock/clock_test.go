package clock_test

import (
	"errors"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
)

// machine is one that can be suspended, and whose time of day can be set.
type machine struct {
	awake, slept, set time.Duration
	asked             int
	broken            error
}

func (m *machine) Now() (awake, wall time.Duration) { return m.awake, m.awake + m.slept + m.set }

func (m *machine) Elapsed() (time.Duration, error) {
	m.asked++
	return time.Hour + m.awake + m.slept, m.broken
}

func TestSuspendsCount(t *testing.T) {
	t.Parallel()
	seed := tier.Seed()
	t.Logf("seed %d", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	m := &machine{awake: 7 * time.Second}
	c := clock.New(m)
	for range 10_000 {
		switch random.IntN(4) {
		case 0:
			m.slept += time.Duration(random.Int64N(int64(10*time.Hour))) + 2*time.Millisecond
		case 1:
			m.set += time.Duration(random.Int64N(int64(time.Hour))) - time.Hour/2
		}
		m.awake += time.Duration(random.Int64N(int64(time.Millisecond)))
		require.Equal(t, m.awake-7*time.Second+m.slept, c.Now())
	}
}

// The system is asked when something has changed, and rarely otherwise: each question costs as much
// as ten readings.
func TestAskingIsRare(t *testing.T) {
	t.Parallel()
	m := &machine{}
	c := clock.New(m)
	m.asked = 0
	for range 100_000 {
		m.awake += time.Microsecond
		c.Now()
	}
	require.LessOrEqual(t, m.asked, 10)
}

// A suspend is soon detected even if the time of day was set back by its length.
func TestAHiddenSuspendIsFound(t *testing.T) {
	t.Parallel()
	m := &machine{}
	c := clock.New(m)
	m.slept, m.set = time.Hour, -time.Hour
	m.awake += 11 * time.Millisecond
	require.Equal(t, time.Hour+11*time.Millisecond, c.Now())
}

// A test in virtual time reads the process's clock, too. It must not move that clock for others.
func TestVirtualTimeIsNoSuspend(t *testing.T) {
	t.Parallel()
	m := &machine{}
	c := clock.New(m)
	const years = 27 * 365 * 24 * time.Hour
	m.awake, m.slept, m.set = -years, years, 2*time.Millisecond-years // the system's clock is unaffected
	require.Equal(t, -years, c.Now())
	*m = machine{awake: time.Second}
	require.Equal(t, time.Second, c.Now())
}

// Where nothing counts suspends, or no longer, the clock goes on as Go's does.
func TestWithoutASystemClock(t *testing.T) {
	t.Parallel()
	m := &machine{broken: errors.New("not in this sandbox")}
	c := clock.New(m)
	require.ErrorIs(t, c.Missing(), m.broken)
	m.awake += time.Second
	m.slept += time.Hour
	require.Equal(t, time.Second, c.Now())

	m = &machine{}
	c = clock.New(m)
	m.slept += time.Hour
	require.Equal(t, time.Hour, c.Now())
	m.broken = errors.New("no longer")
	m.awake += time.Second
	require.Equal(t, time.Hour+time.Second, c.Now())
}

// The system clock keeps pace with Go's, and never decreases across goroutines.
func TestTheSystemsClock(t *testing.T) {
	t.Parallel()
	c := clock.System()
	before := c.Now()
	began := time.Now()
	var readers sync.WaitGroup
	for range 4 {
		readers.Go(func() {
			for last := c.Now(); time.Since(began) < 50*time.Millisecond; {
				now := c.Now()
				if now < last {
					t.Errorf("%v after %v", now, last)
				}
				last = now
			}
		})
	}
	readers.Wait()
	require.GreaterOrEqual(t, c.Now()-before, 50*time.Millisecond)
}

// What a read by a lease pays for its clock, beside what Go's costs and what asking the system each
// time would.
func BenchmarkClock(b *testing.B) {
	start := time.Now()
	for name, read := range map[string]func(){
		"Go's":     func() { time.Since(start) },
		"this one": func() { clock.System().Now() },
	} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				read()
			}
		})
	}
}
