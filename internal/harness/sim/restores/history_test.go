package restores

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
)

// history is what the checks know about the stores that have had one name. Safe for concurrent use.
type history struct {
	mu     sync.Mutex
	writes map[string]*attempt
	// origins has the state that each known store has begun with. It is zero for the first store.
	origins map[uint64]point
	// wanted is the state that the operator has asked for last, and so the origin of a store that is not yet known.
	wanted point
}

// point is a state of a store. Without a time, it is the last one that the store ever has.
type point struct {
	store uint64
	time  time.Time
}

func (p point) String() string {
	if p.time.IsZero() {
		return fmt.Sprint("the end of ", p.store)
	}
	return fmt.Sprint(p.store, " at ", p.time.Format(time.StampMilli))
}

// attempt is the write of one key.
type attempt struct {
	began, ended time.Time
	// store is the one that has acknowledged the write, or 0.
	store uint64
	// refusal is an error which says that nothing was written.
	refusal error
}

func (a *attempt) String() string {
	return fmt.Sprintf("from %s to %s, acknowledged by %d, refused with %v",
		a.began.Format(time.StampMicro), a.ended.Format(time.StampMicro), a.store, a.refusal)
}

func newHistory(first uint64) *history {
	return &history{writes: map[string]*attempt{}, origins: map[uint64]point{first: {}}}
}

// begin returns a new key.
func (h *history) begin() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	key := fmt.Sprint(len(h.writes))
	h.writes[key] = &attempt{began: time.Now()}
	return key
}

// end records the result of a write. The store counts only if the write has succeeded. end returns a later store that
// had acknowledged a write before this one began, or 0.
func (h *history) end(key string, store uint64, err error) (successor uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	a := h.writes[key]
	a.ended = time.Now()
	switch {
	case err == nil:
		h.meet(store)
		a.store = store
		for _, earlier := range h.writes {
			if earlier.store > store && earlier.ended.Before(a.began) { // IDs rise.
				return earlier.store
			}
		}
	case !errors.Is(err, kv.ErrUncertain):
		a.refusal = err
	}
	return 0
}

// meet fixes the origin of a store. REQUIRES: mu.
func (h *history) meet(store uint64) {
	if _, known := h.origins[store]; !known {
		h.origins[store] = h.wanted
	}
}

// want notes the operator's next request, while a store has the name.
func (h *history) want(p point, present uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.meet(present)
	h.wanted = p
}

// stores returns the IDs of the stores that a call has reached.
func (h *history) stores() (ids []uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for id := range h.origins {
		ids = append(ids, id)
	}
	return ids
}

// lastWrite returns when the last write began that a store has acknowledged.
func (h *history) lastWrite(store uint64) (last time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, a := range h.writes {
		if a.store == store && a.began.After(last) {
			last = a.began
		}
	}
	return last
}

// compare checks the keys of a state that lies between two points of one store. It describes a key that the earlier
// point must have and that is missing, and one that the later point can't have.
func (h *history) compare(found items, earliest, latest point) (missing, extra string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.meet(latest.store)
	for key, a := range h.writes {
		switch {
		case !found[key] && h.mustHave(earliest, a):
			missing = fmt.Sprintf("%s (%v)", key, a)
		case found[key] && !h.mayHave(latest, a):
			extra = fmt.Sprintf("%s (%v)", key, a)
		}
	}
	return missing, extra
}

// REQUIRES: mu.
func (h *history) mustHave(p point, a *attempt) bool {
	switch {
	case p.store == 0:
		return false
	case p.store == a.store:
		return p.time.IsZero() || a.ended.Before(p.time)
	}
	return h.mustHave(h.origins[p.store], a)
}

// REQUIRES: mu.
func (h *history) mayHave(p point, a *attempt) bool {
	switch {
	case p.store == 0, a.refusal != nil:
		return false
	case p.store == a.store, a.store == 0:
		return p.time.IsZero() || !a.began.After(p.time)
	}
	return h.mayHave(h.origins[p.store], a)
}
