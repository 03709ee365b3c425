package memlimit

import (
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// cache has bytes that no reader waits for, and needed bytes that one does.
type cache struct {
	add           func(int64)
	mu            sync.Mutex
	spare, needed int64
	releases      int
}

func joinCaches(p *Pool, n int) (caches []*cache) {
	for range n {
		c := new(cache)
		c.add = p.Join(func(keep int64) {
			c.mu.Lock()
			freed := c.spare + max(c.needed-keep, 0)
			c.spare, c.needed = 0, min(c.needed, keep)
			c.releases++
			c.mu.Unlock()
			if freed > 0 {
				c.add(-freed)
			}
		})
		caches = append(caches, c)
	}
	return caches
}

func (c *cache) grow(spare, needed int64) {
	c.mu.Lock()
	c.spare += spare
	c.needed += needed
	c.mu.Unlock()
	c.add(spare + needed)
}

func TestAPoolFreesTheCachesThatWereUsedLongestAgo(t *testing.T) {
	c := joinCaches(NewPool(100, 200), 3)
	c[0].grow(30, 0)
	c[1].grow(40, 0)
	c[0].grow(0, 0)
	c[2].grow(40, 0)
	require.Equal(t, []int64{30, 0, 40}, []int64{c[0].spare, c[1].spare, c[2].spare})
}

func TestAPoolTakesWhatReadersNeedOnlyFromTheLargestCaches(t *testing.T) {
	c := joinCaches(NewPool(100, 200), 3)
	c[0].grow(0, 20)
	c[1].grow(0, 100)
	c[2].grow(0, 70)
	require.EqualValues(t, 100, c[1].needed)
	c[2].grow(0, 30)
	require.Equal(t, []int64{20, 65, 65}, []int64{c[0].needed, c[1].needed, c[2].needed})
}

func TestStuckReadersDoNotCauseATrimAtEveryChange(t *testing.T) {
	c := joinCaches(NewPool(1000, 4000), 2)
	c[0].grow(0, 2000)
	for range 1000 {
		c[1].grow(1, 0)
	}
	require.LessOrEqual(t, c[0].releases, 5)
	require.LessOrEqual(t, c[1].spare, int64(250))
}

func TestAPoolStaysWithinItsLargestSizeAndForgetsEmptyCaches(t *testing.T) {
	p := NewPool(100, 200)
	caches := joinCaches(p, 8)
	var wg sync.WaitGroup
	for _, c := range caches {
		wg.Go(func() {
			for range 500 {
				c.grow(3, 7)
			}
		})
	}
	wg.Wait()
	require.LessOrEqual(t, p.used, int64(200))
	for _, c := range caches {
		c.add(-c.spare - c.needed)
	}
	require.Zero(t, p.used)
	require.Zero(t, p.shares.Len())
}
