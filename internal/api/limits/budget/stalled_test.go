package budget_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/raft"
)

func connectInOrder(t *testing.T, b *budget.Budget) *client {
	c := connect(t, b)
	c.InOrder = true
	return c
}

// write begins a write of some MiB to a group. It returns nil if that can't be done at once.
func (c *client) write(group string, mibs int) *budget.Hold {
	_, hold := c.request()
	if !hold.TryReserve(mibs*mib-budget.Overhead) || !hold.Enter(budget.Lane{Group: group}) {
		hold.Release()
		return nil
	}
	return hold
}

func finish(succeeded bool, holds ...*budget.Hold) {
	for _, hold := range holds {
		hold.Leave(succeeded)
		hold.Release()
	}
}

func TestAStuckGroupIsRefusedAndLeavesItsMemoryToOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := budget.New(0)
		c := connectInOrder(t, b)
		stuck, brief := c.write("stuck", 40), connectInOrder(t, b).write("other", 1)
		require.Nil(t, c.write("other", 40))
		time.Sleep(time.Second)
		require.Equal(t, 41*mib, b.Stats().Used["stalled"])
		require.Nil(t, c.write("stuck", 1))
		other := c.write("other", 40)
		require.NotNil(t, other, "the group has less than its part")
		finish(false, stuck, brief, other)
		again := c.write("stuck", 1)
		require.NotNil(t, again)
		finish(true, again)
		requireUnused(t, b)
	})
}

func TestRequestsOfAGroupThatAnswersDoNotStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := budget.New(0)
		c := connectInOrder(t, b)
		slow := c.write("busy", 30)
		for range 20 {
			time.Sleep(300 * time.Millisecond)
			finish(true, c.write("busy", 1))
		}
		require.Zero(t, b.Stats().Used["stalled"])
		finish(true, slow)
	})
}

func TestAGroupThatIsKnownToBeSlowStallsLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := budget.New(0)
		c := connectInOrder(t, b)
		first := c.write("distant", 1)
		time.Sleep(time.Second)
		finish(true, first)
		time.Sleep(time.Second)
		next := c.write("distant", 30)
		time.Sleep(1200 * time.Millisecond)
		require.Zero(t, b.Stats().Used["stalled"])
		time.Sleep(time.Second)
		require.Equal(t, 30*mib, b.Stats().Used["stalled"])
		finish(false, next)
	})
}

func TestStalledRequestsAreBoundedAndNothingWaitsForThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := budget.New(0)
		c := connectInOrder(t, b)
		first := c.write("a", 45)
		time.Sleep(time.Second)
		second := c.write("b", 45)
		began := time.Now()
		_, err := c.ask(10*mib, 0)
		require.ErrorIs(t, err, raft.ErrBusy)
		require.Less(t, time.Since(began), time.Second)
		require.Zero(t, c.call(t, 5*mib, 0))
		finish(false, first, second)
		requireUnused(t, b)
	})
}

func TestKnownWaitsLeaveRoomForOtherGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := budget.New(0)
		c := connectInOrder(t, b)
		first, second, other := c.write("a", 24), c.write("a", 1), c.write("b", 1)
		require.True(t, first.Stall())
		require.False(t, second.Stall())
		require.True(t, other.Stall())
		require.NoError(t, other.KeepMore(0))
		require.Equal(t, mib, b.Stats().Used["streams"])
		finish(false, first, second, other)
		requireUnused(t, b)
	})
}

// etcd's clients don't repeat refused requests.
func TestOtherConnectionsWaitForTheirStalledRequestsAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := budget.New(0)
		stuck := connect(t, b).write("stuck", 40)
		time.Sleep(time.Second)
		admitted := connect(t, b).write("stuck", 1)
		require.NotNil(t, admitted)
		waited := make(chan time.Duration)
		go func() { waited <- connect(t, b).call(t, 10*mib, 0) }()
		synctest.Wait()
		require.Zero(t, connectInOrder(t, b).call(t, 30*mib, 0))
		time.Sleep(3 * time.Second)
		finish(false, stuck, admitted)
		require.Equal(t, 3*time.Second, <-waited)
		requireUnused(t, b)
	})
}

func TestAConnectionWithinItsAllowanceIsNotRefusedForTheRequestsOfOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := budget.New(0)
		flood := connectInOrder(t, b).write("slow", 40)
		time.Sleep(time.Second)
		c := connectInOrder(t, b)
		var admitted []*budget.Hold
		for range 10 {
			_, hold := c.request()
			require.True(t, hold.TryReserve(0))
			if hold.Enter(budget.Lane{Group: "slow"}) {
				admitted = append(admitted, hold)
			} else {
				hold.Release()
			}
			time.Sleep(time.Second) // A request that has stalled still counts.
		}
		require.Len(t, admitted, 4)
		finish(false, append(admitted, flood)...)
		requireUnused(t, b)
	})
}

func TestRequestsThatWaitForMemoryDoNotGetTheirGroupRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := budget.New(0)
		ctx, building := connect(t, b).request()
		require.NoError(t, read(ctx, 143*mib))
		ctx, flood := connectInOrder(t, b).request()
		require.True(t, flood.TryReserve(40*mib))
		require.True(t, flood.Enter(budget.Lane{Group: "healthy"}))
		done := make(chan error)
		go func() { done <- read(ctx, 10*mib) }()
		time.Sleep(3 * time.Second)

		other := connectInOrder(t, b).write("healthy", 20)
		building.Release()
		require.NoError(t, <-done)
		require.NotNil(t, other)
		finish(true, flood, other)
		requireUnused(t, b)
	})
}
