package budget

import (
	"context"
	"sync"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
)

const (
	// ItemBytes is what an item of an answer takes besides its key and value, in the structs of the
	// store and of a port.
	ItemBytes = 256
	// eagerBytes is how much a read copies before it has measured the rest.
	eagerBytes = 16 << 20
	// maxLoads is how many calls of Load read at once. Their results are not reserved yet.
	maxLoads = 4
	// minDiskReads is how many calls of FromDisk run at once on a machine with few processors.
	minDiskReads = 16
)

// reading is the state of a hold's reads. It belongs to the hold's owner.
type reading struct {
	copies int
	// charged is what the results need. reserved is what the hold has for them, and measured is how
	// much of that was reserved in one piece.
	charged, reserved, measured int
	// short reports that a charge has failed, so the current read only measures.
	short      bool
	accumulate bool
	// paged is set by Paged. shortened reports that the whole result was too large.
	paged, shortened bool
	// indivisible is set by Indivisible.
	indivisible bool
	refusal     error
}

// Read calls read within the hold h, which may be nil. read must call h.Charge before it copies
// anything. If a charge fails, Read drops the result, waits for all the memory that was charged, and
// calls read again. It fails with read's error or as Await does.
//
// The result takes the place of the request's previous one, so reading in pages needs memory for one
// page. See Accumulate.
func Read[T any](ctx context.Context, h *Hold, read func() (T, error)) (T, error) {
	if h == nil {
		return read()
	}
	earlier := 0
	if h.read.accumulate {
		earlier = h.read.charged
	}
	for {
		h.read.charged, h.read.short = earlier, false
		if result, err := read(); err != nil || !h.read.short {
			return result, err
		}
		if h.read.paged && !h.read.shortened && h.Hopeless() {
			h.read.shortened = true
			continue
		}
		if err := h.await(ctx, earlier > smallAnswer); err != nil {
			var none T
			return none, err
		}
	}
}

// Load is Read for a source that can't tell its size in advance. load charges after it has read, and
// must leave the source as it was if that fails. Only a few loads run at once, so load must not
// wait for other nodes or for clients.
func Load[T any](ctx context.Context, h *Hold, load func() (T, error)) (T, error) {
	return Read(ctx, h, func() (none T, _ error) {
		if h != nil {
			select {
			case h.conn.budget.loads <- struct{}{}:
				defer func() { <-h.conn.budget.loads }()
			case <-ctx.Done():
				return none, ctx.Err()
			}
		}
		return load()
	})
}

// FromDisk calls read, which is a short read from an engine on disk. Such an engine loads whole blocks
// before it knows what to charge, so only some reads run at once, and a quarter of them for one
// connection. A nil hold has no limit.
func (h *Hold) FromDisk(read func() error) error {
	if h != nil {
		h.conn.diskReads <- struct{}{}
		h.conn.budget.diskReads <- struct{}{}
		defer func() {
			<-h.conn.budget.diskReads
			<-h.conn.diskReads
		}()
	}
	return read()
}

// Charge reserves memory for items of an answer whose keys and values have so many bytes. It doesn't
// wait. After it has returned false, the caller must copy nothing more, but should go on charging
// until Hopeless, so that the hold learns how much is needed. A nil hold has no limit.
func (h *Hold) Charge(items, bytes int) bool {
	return h == nil || h.charge(items*ItemBytes+bytes*h.read.copies)
}

// Shared lets several goroutines call Charge and FromDisk of one Hold, which may be nil.
type Shared struct {
	*Hold
	mu sync.Mutex
}

// Charge is Hold.Charge.
func (s *Shared) Charge(items, bytes int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.Hold.Charge(items, bytes)
}

func (h *Hold) charge(bytes int) bool {
	r := &h.read
	r.charged += bytes
	if r.short || r.charged <= max(r.reserved, smallAnswer) {
		return !r.short
	}
	if r.short = r.charged > r.measured+eagerBytes; r.short {
		return false
	}
	want := r.charged + min(r.reserved/4, 1<<20) // so that small items don't each take the lock
	b := h.lock()
	defer b.mu.Unlock()
	if r.short = !b.try(h, answers, want); !r.short {
		r.reserved = want
	}
	return !r.short
}

// Hopeless reports whether the charges exceed what any answer can have.
func (h *Hold) Hopeless() bool {
	if h == nil {
		return false
	}
	r, b := &h.read, h.conn.budget
	limit := &b.maxAnswer
	// A client can't ask for less than one value or revision, so those take the whole pool if memory is short.
	if r.indivisible || r.charged <= ItemBytes+(kvlimit.MaxKeyBytes+kvlimit.MaxValueBytes)*r.copies {
		limit = &b.maxIndivisible
	}
	return int64(r.charged) > limit.Load()
}

// Indivisible says that the client can't ask for a part of what is charged next. h may be nil.
func (h *Hold) Indivisible() {
	if h != nil {
		h.read.indivisible = true
	}
}

// Await waits for the memory of a charge that has failed outside Read. The caller must have dropped
// what it has read, and then reads and charges again. It fails with ErrBusy, ErrTooLarge or ctx's
// error.
func (h *Hold) Await(ctx context.Context) error {
	err := h.await(ctx, false)
	h.read.charged, h.read.short = 0, false
	return err
}

// await reserves what was charged. A request that holds earlier results can't wait, since two of
// them could wait for each other.
func (h *Hold) await(ctx context.Context, holding bool) (err error) {
	r, b := &h.read, h.lock()
	defer b.mu.Unlock()
	occupied := Overhead
	if h.held[streams] > 0 {
		occupied = 0 // counted there
	}
	switch p := &b.pools[answers]; {
	case h.Hopeless():
		err = b.tooLarge()
	case !holding:
		err = b.wait(ctx, h, answers, min(r.charged, p.size), occupied)
	case p.used-h.held[answers]+r.charged <= p.size:
		b.set(h, answers, r.charged)
	default:
		err = b.refuse(answers, r.charged)
	}
	if err == nil && h.held[answers] < r.charged && !h.Hopeless() { // It has the whole pool, and overdraws it.
		b.set(h, answers, r.charged)
	}
	r.reserved, r.measured = h.held[answers], h.held[answers]
	if ctx.Err() == nil {
		r.refusal = err
	}
	return err
}

// Refusal returns why the request's last read got no memory, or nil.
func (h *Hold) Refusal() error { return h.read.refusal }

// Accumulate sets whether the results of the following reads add up, as the parts of one answer.
func (h *Hold) Accumulate(on bool) {
	if h != nil {
		h.read.accumulate, h.read.charged = on, 0
	}
}

// Drop releases the memory of the request's reads, whose results are no longer in use.
func (h *Hold) Drop() {
	if h == nil {
		return
	}
	if h.read.reserved > 0 {
		b := h.lock()
		b.set(h, answers, 0)
		b.mu.Unlock()
	}
	h.read = reading{copies: h.read.copies}
}
