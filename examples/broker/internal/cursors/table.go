package cursors

import "fmt"

const (
	// MaxResets bounds the resets that no consumer has followed yet.
	MaxResets = 1 << 16
	// maxIdle is the size of a table above which it keeps a queue only for a pull or a reset.
	maxIdle = 1 << 16
	// NoCommit is the committed offset of a pull that has none.
	NoCommit = -1
)

// ErrTooManyResets is returned by CheckLimit.
var ErrTooManyResets = fmt.Errorf("at most %d queues can wait for a consumer to follow a reset; "+
	"delete unused groups with their offsets", MaxResets)

// phase is how far a consumer has followed a reset.
type phase int

const (
	none       phase = iota
	pending          // no pull has come since the reset
	redirected       // a pull was told the new offset
	resumed          // the consumer has pulled from the new offset, and committed no progress yet
)

// Table has a cursor for each group and queue, under a key that the caller chooses. The zero value
// is empty. It is not safe for concurrent use.
type Table struct {
	cursors map[string]*cursor
	// waiting counts the cursors whose reset is pending or redirected.
	waiting int
}

type cursor struct {
	phase phase
	// target is the offset of the last reset, and pulled the offset after the last delivered message.
	target, pulled int64
	pulls          map[*Pull]struct{}
}

func (c *cursor) waiting() bool { return c.phase == pending || c.phase == redirected }

// Pull is a pull in progress.
type Pull struct {
	key  string
	wake func()
	// overtaken is set if the offset was reset after the pull began.
	overtaken bool
}

func (t *Table) cursor(key string) *cursor {
	if t.cursors == nil {
		t.cursors = map[string]*cursor{}
	}
	c := t.cursors[key]
	if c == nil {
		c = &cursor{pulls: map[*Pull]struct{}{}}
		t.cursors[key] = c
	}
	return c
}

func (t *Table) setPhase(c *cursor, p phase) {
	if c.waiting() {
		t.waiting--
	}
	c.phase = p
	if c.waiting() {
		t.waiting++
	}
}

// Waiting returns the offset of a reset that no consumer has followed yet.
func (t *Table) Waiting(key string) (target int64, ok bool) {
	if c := t.cursors[key]; c != nil && c.waiting() {
		return c.target, true
	}
	return 0, false
}

// CheckLimit returns ErrTooManyResets if resetting the keys would exceed MaxResets.
func (t *Table) CheckLimit(keys []string) error {
	added := 0
	for _, key := range keys {
		if _, ok := t.Waiting(key); !ok {
			added++
		}
	}
	if added > 0 && t.waiting+added > MaxResets {
		return ErrTooManyResets
	}
	return nil
}

// Reset moves a cursor, and wakes its pulls.
func (t *Table) Reset(key string, offset int64) {
	c := t.cursor(key)
	t.setPhase(c, pending)
	c.target, c.pulled = offset, offset
	for p := range c.pulls {
		p.overtaken = true
		p.wake()
	}
}

// Begin starts a pull from offset that also commits an offset, or NoCommit. If it returns nil, the
// consumer must be redirected to target. Otherwise the caller must call End, and a reset until then
// calls wake, which must not block.
func (t *Table) Begin(key string, offset, committed int64, wake func()) (p *Pull, target int64) {
	c := t.cursor(key)
	switch {
	case c.waiting():
		// A consumer can be at the target by chance, with earlier messages still in its buffer. It
		// then commits less, or nothing if it has finished none.
		restarted := c.phase == redirected || max(committed, 0) == c.target
		if offset != c.target || !restarted {
			t.setPhase(c, redirected)
			return nil, c.target
		}
		t.setPhase(c, resumed)
	case c.phase == resumed && (offset < c.target || offset > c.pulled):
		t.setPhase(c, none) // the application has moved the consumer
	}
	p = &Pull{key: key, wake: wake}
	c.pulls[p] = struct{}{}
	return p, 0
}

// End ends a pull whose answer lets the consumer continue at next. If a reset has overtaken the
// pull, the consumer must be redirected to target instead.
func (t *Table) End(p *Pull, next int64) (target int64, redirect bool) {
	c := t.cursors[p.key]
	delete(c.pulls, p)
	if p.overtaken && c.waiting() {
		t.setPhase(c, redirected)
		return c.target, true
	}
	if !p.overtaken {
		c.pulled = next
	}
	if len(c.pulls) == 0 && !c.waiting() && len(t.cursors)-t.waiting > maxIdle {
		delete(t.cursors, p.key)
	}
	return 0, false
}

// Commit reports whether a consumer's commit counts. It does not if it may predate a reset.
func (t *Table) Commit(key string, offset int64) bool {
	c := t.cursors[key]
	if c == nil || c.phase == none {
		return true
	}
	if c.phase != resumed || offset <= c.target || offset > c.pulled {
		return false
	}
	t.setPhase(c, none)
	return true
}

// Pulled returns the offset after the last message that was delivered, or 0 if that is not known.
func (t *Table) Pulled(key string) int64 {
	if c := t.cursors[key]; c != nil {
		return c.pulled
	}
	return 0
}

// Forget drops what is known of a key, including its reset.
func (t *Table) Forget(key string) {
	if c := t.cursors[key]; c != nil {
		t.setPhase(c, none)
		c.pulled = 0
		if len(c.pulls) == 0 {
			delete(t.cursors, key)
		}
	}
}

// ForgetFunc calls Forget for the keys that match, and returns those whose resets were waiting.
func (t *Table) ForgetFunc(match func(key string) bool) (waiting []string) {
	for key, c := range t.cursors {
		if !match(key) {
			continue
		}
		if c.waiting() {
			waiting = append(waiting, key)
		}
		t.Forget(key)
	}
	return waiting
}
