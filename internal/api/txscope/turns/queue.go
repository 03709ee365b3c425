package turns

import (
	"bytes"
	"context"
	"hash/maphash"
	"slices"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

const (
	// MaxHold is how long a turn waits for its commit, and so how long a slow Update delays others.
	// A place in line lasts as long between two requests.
	MaxHold = 100 * time.Millisecond
	// maxWait limits one wait for a turn. The ticket keeps its place.
	maxWait = time.Second
	// maxFailures is how many commits may fail in one turn, because of writers that use no turns here.
	maxFailures = 16
	// maxPasses is how often the first claim on a key lets later ones pass while it waits for other keys.
	// The limit applies once it is first on all its keys.
	maxPasses = 8
	// maxSearched limits the claims on a key that are considered when it becomes free.
	maxSearched = 64
	// A caller's commits beyond maxClaims take no turns, nor do the keys of a commit beyond maxKeys. There is
	// no shared limit, which one caller could use up: a claim outlasts its request by at most MaxHold.
	maxClaims = 4096
	maxKeys   = 16
)

// Queue orders the commits of one replica that read and write the same keys or ranges. A claim gets all its
// keys at once, so there is no deadlock. It is safe for concurrent use.
type Queue struct {
	seed maphash.Seed

	mu     sync.Mutex
	claims map[Ticket]*claim
	// places counts the claims of each caller that has any.
	places map[string]int
	// lines has the keys that are held or awaited, by their hash.
	lines map[uint64]*line
	// ranges describes those of the lines that are for a range, oldest first.
	ranges []*rangeLine
}

// line is the state of one key or range.
type line struct {
	hash    uint64
	isRange bool
	holder  *claim
	waiting []*claim
}

// claim is the place of one Update.
type claim struct {
	ticket Ticket
	caller string
	lines  []*line
	// granted is closed when the turn begins. It is nil if the claim has never waited.
	granted chan struct{}
	// expiry is set while the claim has neither a commit nor a Wait in progress.
	expiry           *time.Timer
	passes, failures int
}

func (c *claim) hasTurn() bool { return c.lines[0].holder == c }

// blocksOthers reports whether a waiting claim keeps its free keys from later claims. One that is far back
// in a line does not, which would spread that line's delay to other keys, and so to other tenants.
func (c *claim) blocksOthers() bool {
	return c.passes >= maxPasses && !slices.ContainsFunc(c.lines, func(l *line) bool { return l.waiting[0] != c })
}

// NewQueue returns an empty queue.
func NewQueue() *Queue {
	return &Queue{
		seed: maphash.MakeSeed(), claims: map[Ticket]*claim{}, places: map[string]int{}, lines: map[uint64]*line{},
	}
}

// Begin reports whether to propose a commit, after which the caller must call End. Otherwise the
// commit is deferred, and the ticket is queued. exists looks up the keys that t writes in a range that it has
// only counted.
func (q *Queue) Begin(caller string, ticket Ticket, t *model.Txn, exists func(key []byte) bool) bool {
	changes := changesOf(t, exists)
	keys := q.appendKeys(make([]uint64, 0, maxKeys), t)
	q.mu.Lock()
	defer q.mu.Unlock()
	if c := q.claims[ticket]; c != nil {
		if !c.hasTurn() {
			q.startExpiry(c)
			return false
		}
		c.stopExpiry()
		return true
	}
	// A commit that reserves keys has its place in the replicated queue.
	if len(keys)+len(changes) == 0 || q.places[caller] >= maxClaims || t.Reservation.TTL > 0 {
		return true
	}
	firstRange := len(keys)
	for _, change := range changes {
		if hash := q.lineFor(change); !slices.Contains(keys, hash) {
			keys = append(keys, hash)
		}
	}
	c := &claim{ticket: ticket, caller: caller, lines: make([]*line, len(keys))}
	q.claims[ticket] = c
	q.places[caller]++
	contended := false
	for i, hash := range keys {
		if q.lines[hash] == nil {
			q.lines[hash] = &line{hash: hash, isRange: i >= firstRange}
		} else {
			contended = true
		}
		c.lines[i] = q.lines[hash]
	}
	if !contended {
		for _, l := range c.lines {
			l.holder = c
		}
		return true
	}
	c.granted = make(chan struct{})
	for _, l := range c.lines {
		l.waiting = append(l.waiting, c)
	}
	q.startExpiry(c)
	q.grant(c)
	return false
}

// appendKeys appends the hashes of the keys that t both compares and writes. Update sorts both lists.
func (q *Queue) appendKeys(keys []uint64, t *model.Txn) []uint64 {
	ops := t.Success
	for i := 0; i < len(t.Compares) && !t.Compares[i].Interval && len(keys) < maxKeys; i++ {
		if t.Compares[i].Target == kvop.TargetLease { // Puts that compare only this don't conflict.
			continue
		}
		key := t.Compares[i].Key
		for len(ops) > 0 && bytes.Compare(ops[0].Key, key) < 0 {
			ops = ops[1:]
		}
		if len(ops) == 0 || !bytes.Equal(ops[0].Key, key) {
			continue
		}
		hash := maphash.Bytes(q.seed, key)
		if writesKey(&ops[0]) && !slices.Contains(keys, hash) {
			keys = append(keys, hash)
		}
	}
	return keys
}

// End notes the outcome of a commit. An Update that has waited keeps its turn after a conflict, so that
// only one at a time competes with the writers on other nodes.
func (q *Queue) End(ticket Ticket, conflicted bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch c := q.claims[ticket]; {
	case c == nil:
	case conflicted && c.granted != nil && c.failures < maxFailures:
		c.failures++
		q.startExpiry(c)
	default:
		q.remove(c)
	}
}

// Leave gives up the place or the turn of a ticket.
func (q *Queue) Leave(ticket Ticket) { q.End(ticket, false) }

// Wait blocks until the ticket's turn, for at most maxWait. If ctx ends, the ticket leaves.
func (q *Queue) Wait(ctx context.Context, ticket Ticket) {
	q.mu.Lock()
	c := q.claims[ticket]
	waits := c != nil && !c.hasTurn()
	if waits {
		c.stopExpiry()
	}
	q.mu.Unlock()
	if !waits {
		return
	}
	select {
	case <-c.granted:
	case <-time.After(maxWait):
		q.mu.Lock()
		defer q.mu.Unlock()
		if q.claims[ticket] == c && !c.hasTurn() {
			q.startExpiry(c)
		}
	case <-ctx.Done():
		q.Leave(ticket)
	}
}

// grant begins the turn of a waiting claim, if its keys are available.
func (q *Queue) grant(c *claim) {
	for _, l := range c.lines {
		if first := l.waiting[0]; l.holder != nil || (first != c && first.blocksOthers()) {
			return
		}
	}
	for _, l := range c.lines {
		l.waiting[0].passes++
		l.drop(c)
		l.holder = c
	}
	q.startExpiry(c)
	close(c.granted)
}

func (q *Queue) remove(c *claim) {
	c.stopExpiry()
	delete(q.claims, c.ticket)
	q.places[c.caller]--
	if q.places[c.caller] == 0 {
		delete(q.places, c.caller)
	}
	for _, l := range c.lines {
		l.drop(c)
	}
	for _, l := range c.lines {
		for i := 0; l.holder == nil && i < min(len(l.waiting), maxSearched); i++ {
			q.grant(l.waiting[i])
		}
		if l.holder == nil && len(l.waiting) == 0 {
			delete(q.lines, l.hash)
			if l.isRange {
				q.ranges = slices.DeleteFunc(q.ranges, func(r *rangeLine) bool { return r.hash == l.hash })
			}
		}
	}
}

func (l *line) drop(c *claim) {
	if l.holder == c {
		l.holder = nil
	} else if i := slices.Index(l.waiting, c); i >= 0 {
		l.waiting = slices.Delete(l.waiting, i, i+1)
	}
}

func (q *Queue) startExpiry(c *claim) {
	c.stopExpiry()
	var timer *time.Timer
	timer = time.AfterFunc(MaxHold, func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		if c.expiry == timer {
			q.remove(c)
		}
	})
	c.expiry = timer
}

func (c *claim) stopExpiry() {
	if c.expiry != nil {
		c.expiry.Stop()
		c.expiry = nil
	}
}
