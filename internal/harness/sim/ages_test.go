package sim

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// distantClock is ahead of the true time, in both of its readings.
type distantClock struct {
	node.Clock
	ahead time.Duration
}

func (c distantClock) Wall() int64               { return c.Clock.Wall() + int64(c.ahead) }
func (c distantClock) Monotonic() raft.Monotonic { return c.Clock.Monotonic().Add(c.ahead) }

// No disk lasts as long as KeepFor, and each new node's clocks are a month ahead of the previous one's.
func TestEntriesExpireOnTimeWhileAllDisksAreReplaced(t *testing.T) {
	const keep, late = 20 * time.Second, 2 * time.Second
	for seed := uint64(1); seed <= tier.Pick[uint64](1, 5); seed++ {
		m := &members{t: t}
		opts := powerOptions(seed, false, nil)
		opts.Groups[logAt].KeepBytes = 0
		opts.Groups[logAt].KeepFor = keep
		var ahead time.Duration
		opts.Clock = func(int) node.Clock { return distantClock{&m.clock, ahead} }
		m.Cluster = NewCluster(opts)
		m.startAll()
		var entries []timedEntry
		check := func() {
			leader := m.Leader(logGroup)
			if leader == nil || len(entries) == 0 {
				return
			}
			e := entries[0]
			if age := m.Now() - e.at; e.index < leader.node.Group(logGroup).First() {
				require.GreaterOrEqual(t, age, keep, "seed %d: entry %d is gone", seed, e.index)
				entries = entries[1:]
			} else if age > keep+late {
				t.Fatalf("seed %d: entry %d is still there after %v", seed, e.index, age)
			}
		}
		for turn := 0; m.Now() < 2*keep; turn++ {
			entries = append(entries, m.appendTimed())
			ahead += 30 * 24 * time.Hour
			s := m.servers[turn%len(m.servers)]
			s.rejoins = true
			s.Wipe()
			require.NoError(t, s.Start())
			m.until("the node to rejoin", func() bool {
				check()
				return s.node.Admitted() && s.node.Joining() == nil
			})
		}
		require.NoError(t, m.Violation(), "seed %d", seed)
	}
}

// timedEntry is an entry of the log, with the true time just before it was appended.
type timedEntry struct {
	index raft.Index
	at    time.Duration
}

func (m *members) appendTimed() timedEntry {
	m.runFor(100 * time.Millisecond)
	m.until("a leader", func() bool { return m.Leader(logGroup) != nil })
	e := timedEntry{at: m.Now()}
	g := m.Leader(logGroup).node.Group(logGroup)
	started, err := g.Append(m.t.Context(), replica.AppendOptions{Async: true}, []byte("entry"))
	require.NoError(m.t, err)
	m.until("an acknowledgement", func() bool {
		result, known, err := started.Pending.Poll()
		require.NoError(m.t, err)
		e.index = result.Index
		return known
	})
	return e
}
