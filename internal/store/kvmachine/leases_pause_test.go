package kvmachine

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
)

// reading returns the reading of the lease clock.
func (t *leaseTable) reading() uint64 { return t.clock }

// clocked is a machine with the lease 1, and the clocks of a leader and a follower.
type clocked struct {
	fed
	leader, follower LeaseClock
	term             node.Term
	now              time.Duration
}

const month = 30 * 24 * time.Hour

func newClocked(t *testing.T, ttl time.Duration) *clocked {
	c := &clocked{fed: newFed(t), term: 1}
	c.ok(AppendGrant(nil, 1, ttl))
	return c
}

// pass lets time pass, and returns the number of clock entries.
func (c *clocked) pass(d time.Duration) (entries int) {
	for end := c.now + d; ; c.now += ClockInterval {
		if entry, _ := c.leader.Entry(c.Machine, c.now, c.term, node.Index(c.Applied())); entry != nil {
			c.ok(entry)
			entries++
		}
		c.follower.Entry(c.Machine, c.now, 0, node.Index(c.Applied()))
		if c.now >= end {
			return entries
		}
	}
}

func (c *clocked) left(id model.LeaseID) time.Duration {
	status, err := c.LeaseStatus(id)
	require.NoError(c.t, err)
	return status.Left
}

func TestALongLeaseCausesFewEntriesAndExpiresOnTime(t *testing.T) {
	const ttl = 12 * time.Hour
	c := newClocked(t, ttl)
	require.Less(t, c.pass(10*time.Minute), 25)
	require.InDelta(t, ttl-10*time.Minute, c.left(1), float64(2*ClockInterval))
	c.pass(ttl - c.now)
	require.Len(t, c.Leases(), 1)
	c.pass(2 * ClockInterval)
	require.Empty(t, c.Leases())
}

func TestAPauseDoesNotCountAgainstLaterGrantsAndRenewals(t *testing.T) {
	c := newClocked(t, month)
	c.pass(10 * time.Minute)
	c.ok(AppendRenew(nil, 1))
	require.Equal(t, month, c.left(1))
	require.Equal(t, 1, c.pass(0), "a write ends the pause at once")
	require.Zero(t, c.pass(time.Minute))
	require.Equal(t, month-time.Minute+milliseconds(clockError), c.left(1))

	c.ok(AppendGrant(nil, 2, time.Second))
	c.pass(time.Second)
	require.Len(t, c.Leases(), 2)
	c.pass(ClockInterval)
	require.Len(t, c.Leases(), 1)
}

func TestASuspendDuringAPauseCountsAsOneInterval(t *testing.T) {
	c := newClocked(t, month)
	c.pass(time.Minute)
	before := c.left(1)
	c.now += 2 * month
	c.put("k", 0)
	c.pass(0)
	require.Equal(t, before-ClockInterval, c.left(1))
}

func TestALongLeaseAgesAcrossRestartsAndLeaderChanges(t *testing.T) {
	c := newClocked(t, month)
	for range 10 {
		c.pass(time.Minute)
		c.leader, c.follower = c.follower, c.leader
		c.term++
	}
	require.InDelta(t, month-10*time.Minute, c.left(1), float64(time.Second))
	for range 10 {
		c.leader = LeaseClock{}
		c.follower = LeaseClock{}
		c.pass(time.Minute)
	}
	require.Less(t, c.left(1), month-15*time.Minute)
}

func TestTheClockDoesNotPauseWhileThereIsAReservation(t *testing.T) {
	c := newClocked(t, month)
	c.pass(time.Minute)
	c.put("k", 0)
	c.pass(0)
	txn := model.If(model.Version([]byte("k")).Equals(0)).Then(model.Delete([]byte("k")))
	txn.Reservation = model.Reservation{ID: 1, TTL: time.Second, Spans: []model.Span{{From: []byte("k")}}}
	c.ok(InSession(AppendTxn(nil, txn), 1, 1, 1))
	c.pass(time.Second)
	require.Len(t, c.reservations.list, 1)
	c.pass(2 * ClockInterval)
	require.Empty(t, c.reservations.list)
}

// renew renews a lease as a leader does, and reports whether a clock entry has joined the renewal.
func (c *clocked) renew(id model.LeaseID) (joined bool) {
	var entry []byte
	if c.leader.JoinWrite() {
		entry, _ = c.leader.Entry(c.Machine, c.now, c.term, node.Index(c.Applied()))
	}
	c.ok(AppendRenew(nil, id))
	if entry != nil {
		c.ok(entry)
	}
	return entry != nil
}

// newHeld returns a machine whose lease was just renewed, after long enough for full pauses.
func newHeld(t *testing.T, ttl time.Duration) *clocked {
	c := newClocked(t, ttl)
	for range 6 {
		c.pass(ttl / 4)
		c.renew(1)
	}
	return c
}

func TestALeaseThatIsRenewedInTimeNeedsNoOtherEntries(t *testing.T) {
	for _, ttl := range []time.Duration{5 * time.Second, 10 * time.Second, 30 * time.Second} {
		c := newHeld(t, ttl)
		for range 10 {
			require.Zero(t, c.pass(ttl/3), "TTL %v", ttl)
			require.True(t, c.renew(1))
		}
		c.pass(ttl)
		require.Len(t, c.Leases(), 1)
		c.pass(ClockInterval)
		require.Empty(t, c.Leases())
	}
}

func TestABusyStoreGetsOneClockEntryPerInterval(t *testing.T) {
	c := newHeld(t, time.Minute)
	c.pass(time.Second)
	entries := 0
	for range 1000 {
		if c.renew(1) {
			entries++
		}
		c.now += 10 * time.Millisecond
		entries += c.pass(0)
	}
	require.InDelta(t, int(10*time.Second/ClockInterval), entries, maxJoins+1)
}

// stall lets time pass in which the leader's entries are not applied, and then applies them.
func (c *clocked) stall(d time.Duration) {
	var entries [][]byte
	for end := c.now + d; c.now < end; c.now += ClockInterval {
		if entry, _ := c.leader.Entry(c.Machine, c.now, c.term, node.Index(c.Applied())); entry != nil {
			entries = append(entries, entry)
		}
	}
	for _, entry := range entries {
		c.ok(entry)
	}
}

func TestAnOutageInAPauseLeavesTimeToRenew(t *testing.T) {
	for ttl, left := range map[time.Duration]time.Duration{
		5 * time.Second: 3 * time.Second, 20 * time.Second: 10 * time.Second, time.Minute: 45 * time.Second,
	} {
		c := newHeld(t, ttl)
		c.stall(time.Hour)
		require.Greater(t, c.left(1), left-maxClockStep-ClockInterval, "TTL %v", ttl)
	}
}

func TestAStallStopsCountingAtTheFirstWrite(t *testing.T) {
	c := newHeld(t, time.Minute)
	c.pass(time.Second)
	require.True(t, c.leader.JoinWrite())
	c.stall(time.Hour)
	require.Greater(t, c.left(1), 58*time.Second)
}

func TestAPauseDoesNotCountWithoutALeader(t *testing.T) {
	c := newHeld(t, time.Minute)
	c.pass(5 * time.Second)
	for range 100 {
		c.now += ClockInterval
		c.follower.NoLeader(c.now)
		c.follower.Entry(c.Machine, c.now, 0, node.Index(c.Applied()))
	}
	c.leader, c.follower = c.follower, LeaseClock{}
	c.term++
	c.pass(time.Second)
	require.InDelta(t, 54*time.Second, c.left(1), float64(2*ClockInterval))
}

func TestAShortLeaseExpiresAlthoughLeadersChangeOrRestartOften(t *testing.T) {
	const ttl = 30 * time.Second
	for _, restart := range []bool{false, true} {
		c := newHeld(t, ttl)
		renewed := c.now
		for len(c.Leases()) > 0 {
			require.Less(t, c.now-renewed, 2*ttl)
			c.pass(time.Second)
			c.leader, c.follower = c.follower, c.leader
			if restart {
				c.leader, c.follower = LeaseClock{}, LeaseClock{}
			}
			c.term++
		}
		require.GreaterOrEqual(t, c.now-renewed, ttl)
	}
}

func TestARenewalInAPauseSurvivesAReload(t *testing.T) {
	c := newHeld(t, time.Minute)
	c.ok(AppendRenew(nil, 1))
	c.leases.replace(newLeaseTable())
	require.NoError(t, c.load(false))
	c.ok(AppendClock(nil, c.leases.reading()+10_000))
	require.Equal(t, time.Minute, c.left(1))
}

func TestAPauseDoesNotDelayALeaseWhoseReadingRepeatsTheLastOne(t *testing.T) {
	const ttl = 30 * time.Second
	c := newHeld(t, ttl)
	require.True(t, c.renew(1), "a second write within a millisecond")
	c.pass(ttl)
	require.Len(t, c.Leases(), 1)
	c.pass(3 * ClockInterval)
	require.Empty(t, c.Leases())
}

func TestAnExpiryPausesBetweenStepsUnlessWritersKeepUp(t *testing.T) {
	c := newClocked(t, month)
	add := func(prefix, id model.LeaseID) {
		for part := range 4 {
			var txn model.Txn
			for i := range maxEndedKeys / 4 {
				txn = txn.Then(leased(fmt.Sprintf("%d/%d/%d", prefix, part, i), id))
			}
			c.ok(AppendTxn(nil, txn))
		}
	}
	for id := model.LeaseID(2); id <= 5; id++ {
		c.ok(AppendGrant(nil, id, time.Second))
		add(id, id)
	}
	for len(c.Leases()) == 5 {
		c.now += ClockInterval
		c.pass(0)
	}
	require.Len(t, c.Leases(), 4)
	const step = 30 * time.Millisecond
	c.now += step
	entry, wait := c.leader.Entry(c.Machine, c.now, c.term, node.Index(c.Applied()))
	require.Nil(t, entry)
	require.Equal(t, step, wait)
	c.now += wait
	require.Equal(t, 1, c.pass(0))
	require.Len(t, c.Leases(), 3)

	c.now += step
	require.Zero(t, c.pass(0))
	add(1, 1)
	require.Equal(t, 1, c.pass(0), "as many keys were added as have expired")
	require.Len(t, c.Leases(), 2)
}
