package memlimit

import (
	"container/list"
	"math"
	"slices"
	"sync"
)

// Pool is an allowance that the caches of many groups share. A cache may use what the others don't.
//
// Beyond its usual size, the pool frees what no reader waits for, beginning with the caches that were used longest
// ago. Beyond its largest size, it also cuts the largest caches down to an equal share. It is safe for concurrent use.
type Pool struct {
	usual, largest int64
	// trimming is held during a trim. Other caches that grow meanwhile wait, so that they can't outrun it.
	trimming sync.Mutex

	mu sync.Mutex
	// shares has each *share that holds memory, the most recently used last. used is their total.
	shares list.List
	used   int64
	// trimAbove is the use beyond which the next trim begins.
	trimAbove int64
}

// share is one cache's part of a Pool. bytes and place are guarded by the pool's mu.
type share struct {
	release func(keep int64)
	bytes   int64
	place   *list.Element
}

// Unbounded is the largest size of a pool that frees only what no reader waits for.
const Unbounded = math.MaxInt64

// IsBounded reports whether the pool may free what a reader waits for.
func (p *Pool) IsBounded() bool { return p.largest != Unbounded }

// NewPool returns a pool with the given sizes in bytes. REQUIRES: usual <= largest.
func NewPool(usual, largest int64) *Pool {
	return &Pool{usual: usual, largest: largest, trimAbove: usual}
}

// Join adds an empty cache. The cache calls add with each change of its size, or with 0 to say that it is in use.
// The pool forgets a cache whose size is 0, so one that is closed only has to report that.
//
// release must free what no reader waits for, and more if it takes that to get down to keep bytes, and report the
// change to add. Any call of add that is not negative may call release, so the caller must not hold the cache's lock.
func (p *Pool) Join(release func(keep int64)) (add func(bytes int64)) {
	s := &share{release: release}
	return func(bytes int64) {
		if p.add(s, bytes) {
			p.trim()
		}
	}
}

// add counts a change, and reports whether a trim is due.
func (p *Pool) add(s *share, bytes int64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	s.bytes += bytes
	p.used += bytes
	switch {
	case s.bytes <= 0 && s.place != nil:
		p.shares.Remove(s.place)
		s.place = nil
	case s.bytes > 0 && s.place == nil:
		s.place = p.shares.PushBack(s)
	case s.bytes > 0 && bytes >= 0:
		p.shares.MoveToBack(s.place)
	}
	p.trimAbove = min(p.trimAbove, p.nextTrim())
	return bytes >= 0 && p.used > p.trimAbove
}

// nextTrim leaves room to grow, so that readers who keep the pool above its usual size don't cause a trim at every
// change. REQUIRES: mu.
func (p *Pool) nextTrim() int64 { return min(max(p.used+p.usual/4, p.usual), p.largest) }

// trim frees a quarter more than it has to, so that it runs rarely.
func (p *Pool) trim() {
	p.trimming.Lock()
	defer p.trimming.Unlock()
	found, trimAbove := p.use()
	if found <= trimAbove {
		return // Another trim has made room.
	}
	for _, s := range p.list() {
		if used, _ := p.use(); used <= p.usual-p.usual/4 {
			break
		}
		s.release(math.MaxInt64)
	}
	if used, _ := p.use(); found > p.largest && used > p.largest-p.largest/8 {
		shares := p.list()
		keep := equalShare(shares, p.largest-p.largest/4)
		for _, s := range shares {
			if s.bytes > keep {
				s.release(keep)
			}
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.trimAbove = p.nextTrim()
}

func (p *Pool) use() (used, trimAbove int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.used, p.trimAbove
}

// list returns copies of the shares, the least recently used first.
func (p *Pool) list() []share {
	p.mu.Lock()
	defer p.mu.Unlock()
	shares := make([]share, 0, p.shares.Len())
	for e := p.shares.Front(); e != nil; e = e.Next() {
		shares = append(shares, *e.Value.(*share))
	}
	return shares
}

// equalShare returns the size to which the larger shares must shrink for all to fit in total.
func equalShare(shares []share, total int64) int64 {
	sizes := make([]int64, len(shares))
	for i, s := range shares {
		sizes[i] = s.bytes
	}
	slices.Sort(sizes)
	for i, size := range sizes {
		if each := total / int64(len(sizes)-i); size > each {
			return each
		}
		total -= size
	}
	return math.MaxInt64
}
