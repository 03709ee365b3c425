package topics

import (
	"errors"
	"math"
	"slices"
	"sort"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/raft"
)

// view is a queue at one point in time: its rows in files, followed by its rows in memory.
type view struct {
	runs  []run
	rows  []row
	next  int64
	base  *raft.Base
	pages pages
}

// spot is the location of a row in a view: row number at, in run number run. The rows in memory
// count as the run after the last one.
type spot struct{ run, at int }

var views = sync.Pool{New: func() any { return new(view) }}

// withView calls f with a view of a queue. If a file is removed while f reads it, f is called again
// with a new view.
func (x *Index) withView(q Queue, f func(v *view) error) error {
	v := views.Get().(*view)
	defer v.release()
	for {
		v.runs, v.rows, v.next, v.base = nil, nil, 0, x.base()
		x.mu.RLock()
		err := x.checkReady()
		if known := x.queues[q]; known != nil {
			v.runs, v.rows, v.next = known.runs, known.rows, known.next
		}
		x.mu.RUnlock()
		if err != nil {
			return err
		}
		if err = f(v); err != errGone {
			return x.repair(err)
		}
	}
}

func (v *view) release() {
	v.runs, v.rows, v.base, v.pages.part = nil, nil, nil, nil
	views.Put(v)
}

// checkReady returns an error if the index can't answer queries now. REQUIRES: the mutex.
func (x *Index) checkReady() error {
	switch {
	case x.released:
		return ErrClosed
	case x.damaged != nil || x.tip.ID.Index < x.readyFrom:
		return ErrRebuilding
	}
	return nil
}

// repair schedules the rebuilding of a file if err reports that it is damaged.
func (x *Index) repair(err error) error {
	if err == nil || err == ErrNotFound {
		return err
	}
	var damage *damageError
	if !errors.As(err, &damage) {
		return err
	}
	x.mu.Lock()
	if slices.Contains(x.parts, damage.part) {
		x.damaged = damage.part
		x.interrupt()
	}
	x.mu.Unlock()
	x.opts.Logger.Warn("topic index: rebuilding a file from the log", "path", damage.part.path, "err", damage.err)
	return ErrRebuilding
}

func (x *Index) isDamaged() bool {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return x.damaged != nil
}

// row reads a row.
func (v *view) row(s spot) (row, error) {
	if s.run == len(v.runs) {
		return v.rows[s.at], nil
	}
	r := &v.runs[s.run]
	return v.pages.message(r.part, uint64(r.start)+uint64(s.at))
}

// count returns the number of rows in a run.
func (v *view) count(run int) int {
	if run == len(v.runs) {
		return len(v.rows)
	}
	return int(v.runs[run].count)
}

// ended reports whether a spot is past the last row.
func (v *view) ended(s spot) bool { return s.run == len(v.runs) && s.at >= len(v.rows) }

// search returns the first row of a run for which reached is true, or else the first row of the
// next run. reached must also be true for all later rows.
func (v *view) search(run int, reached func(*row) bool) (spot, error) {
	lo, hi := 0, v.count(run)
	for lo < hi {
		mid := int(uint(lo+hi) >> 1)
		r, err := v.row(spot{run, mid})
		if err != nil {
			return spot{}, err
		}
		if reached(&r) {
			hi = mid
		} else {
			lo = mid + 1
		}
	}
	if lo == v.count(run) && run < len(v.runs) {
		return spot{run + 1, 0}, nil
	}
	return spot{run, lo}, nil
}

// atOffset returns the first row at or above an offset.
func (v *view) atOffset(offset int64) (spot, error) {
	run := len(v.runs)
	if len(v.rows) == 0 || offset < v.rows[0].offset {
		run = max(0, sort.Search(len(v.runs), func(n int) bool { return v.runs[n].first > offset })-1)
	}
	// If the offsets have no gaps, the row number can be computed.
	first := int64(0)
	if run < len(v.runs) {
		first = v.runs[run].first
	} else if len(v.rows) > 0 {
		first = v.rows[0].offset
	}
	if n := offset - first; n >= 0 && n < int64(v.count(run)) {
		if r, err := v.row(spot{run, int(n)}); err != nil || r.offset == offset {
			return spot{run, int(n)}, err
		}
	}
	return v.search(run, func(r *row) bool { return r.offset >= offset })
}

// begin returns the first row that the log still holds.
func (v *view) begin() (spot, error) {
	run := sort.Search(len(v.runs), func(n int) bool { return v.runs[n].part.last.ID.Index > v.base.ID.Index })
	if run < len(v.runs) && v.runs[run].part.before.ID.Index >= v.base.ID.Index {
		return spot{run, 0}, nil
	}
	return v.search(run, v.holds)
}

// holds reports whether the log still holds a message.
func (v *view) holds(r *row) bool { return r.position > v.base.Position }

// At returns the location of the message at offset in queue q. It returns ErrNotFound if the
// message is not indexed or was trimmed, and can also fail with ErrRebuilding or ErrClosed.
func (x *Index) At(q Queue, offset int64) (p Place, err error) {
	err = x.withView(q, func(v *view) error {
		s, err := v.atOffset(offset)
		if err != nil {
			return err
		}
		if v.ended(s) {
			return ErrNotFound
		}
		r, err := v.row(s)
		if err != nil {
			return err
		}
		if r.offset != offset || !v.holds(&r) {
			return ErrNotFound
		}
		p = r.place(q.ID)
		return nil
	})
	return p, err
}

// From looks up a queue's messages in order, starting at the given offset. If no message has that
// offset, From starts at the next higher offset that a message has. It appends at most limit
// message locations to the slice places. If the offset is past the queue's last message, From
// appends nothing. It can fail with ErrRebuilding or ErrClosed.
func (x *Index) From(q Queue, offset int64, limit int, places []Place) ([]Place, error) {
	n := len(places)
	err := x.withView(q, func(v *view) error {
		places = places[:n]
		s, err := v.atOffset(offset)
		if err != nil {
			return err
		}
		for len(places)-n < limit && !v.ended(s) {
			r, err := v.row(s)
			if err != nil {
				return err
			}
			if !v.holds(&r) { // continue where the log begins
				if s, err = v.begin(); err != nil {
					return err
				}
				continue
			}
			places = append(places, r.place(q.ID))
			if s.at++; s.run < len(v.runs) && s.at == v.count(s.run) {
				s = spot{s.run + 1, 0}
			}
		}
		return nil
	})
	return places, err
}

// Body returns the body of the entry at p, which must be a Place that this index returned. It
// normally needs at most one disk read. The caller must not modify the body. Body returns the same
// errors as ledger.Ledger.ReadAt, such as a *ledger.CompactedError if the entry has been trimmed.
func (x *Index) Body(p Place) ([]byte, error) {
	return x.log.Ledger().ReadBody(p.Position, p.Length, p.checksum)
}

// Range returns the offset of a queue's first message, and the offset after its last message. Both
// are 0 if the log holds no message of the queue. Range can fail with ErrRebuilding or ErrClosed.
func (x *Index) Range(q Queue) (first, next int64, err error) {
	err = x.withView(q, func(v *view) error {
		s, err := v.begin()
		if err != nil || v.ended(s) {
			return err
		}
		r, err := v.row(s)
		first, next = r.offset, v.next
		return err
	})
	return first, next, err
}

// Count returns the number of messages in queue q that have the given offset or a higher one, and
// have not been trimmed. Gaps in the offsets are not counted. Count can fail with ErrRebuilding or
// ErrClosed.
func (x *Index) Count(q Queue, offset int64) (n int64, err error) {
	err = x.withView(q, func(v *view) error {
		begin, err := v.begin()
		if err != nil {
			return err
		}
		s, err := v.atOffset(offset)
		n = min(v.countFrom(begin), v.countFrom(s))
		return err
	})
	return n, err
}

// countFrom returns the number of rows at or after a spot.
func (v *view) countFrom(s spot) int64 {
	n := -int64(s.at)
	for run := s.run; run <= len(v.runs); run++ {
		n += int64(v.count(run))
	}
	return n
}

// OffsetAt returns the offset of a queue's first message that was appended at or after t. If all of
// the queue's messages are older, it returns the offset after the last message. If the log holds no
// message of the queue, it returns 0. It can fail with ErrRebuilding or ErrClosed.
func (x *Index) OffsetAt(q Queue, t time.Time) (offset int64, err error) {
	since := nanoseconds(t)
	err = x.withView(q, func(v *view) error {
		begin, err := v.begin()
		if err != nil || v.ended(begin) {
			return err
		}
		run := sort.Search(len(v.runs), func(n int) bool { return v.runs[n].part.last.Time >= since })
		s, err := v.search(run, func(r *row) bool { return r.time >= since })
		if err != nil {
			return err
		}
		if s.run < begin.run || (s.run == begin.run && s.at < begin.at) {
			s = begin
		}
		if v.ended(s) {
			offset = v.next
			return nil
		}
		r, err := v.row(s)
		offset = r.offset
		return err
	})
	return offset, err
}

// nanoseconds returns t in nanoseconds since the Unix epoch, clamped to the range of an int64.
func nanoseconds(t time.Time) int64 {
	const most = math.MaxInt64 / int64(time.Second)
	switch s := t.Unix(); {
	case s <= -most:
		return math.MinInt64
	case s >= most:
		return math.MaxInt64
	}
	return t.UnixNano()
}

// Queues returns the queues of the given topic, or of all topics if topic is "". It omits queues
// that have no message in the log. The result is sorted by topic and then by Queue.ID. Queues may
// read the disk, and can fail with ErrRebuilding or ErrClosed.
func (x *Index) Queues(topic string) ([]Queue, error) {
	x.mu.RLock()
	err := x.checkReady()
	var all []Queue
	for id := range x.queues {
		if topic == "" || id.Topic == topic {
			all = append(all, id)
		}
	}
	x.mu.RUnlock()
	if err != nil {
		return nil, err
	}
	slices.SortFunc(all, compareQueues)
	held := all[:0]
	for _, q := range all {
		first, next, err := x.Range(q)
		if err != nil {
			return nil, err
		}
		if first < next {
			held = append(held, q)
		}
	}
	return held, nil
}
