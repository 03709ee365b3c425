package ledger

import (
	"fmt"
	"math"

	"github.com/ledgerkv/ledgerkv/raft"
)

// ownerState holds the owner's changes since the last Cut. Only the owner accesses it.
type ownerState struct {
	// epoch identifies the ledger directory to which the other fields belong.
	epoch uint32
	// lastCut is the tip at the last Cut.
	lastCut Tip
	// truncatedTo, when not nil, is the lowest tip below lastCut that the log was truncated to since.
	truncatedTo *Tip
	// preparedTruncateTo is the target of the next truncation, as found by PrepareTruncate, or zero
	// if it found none.
	preparedTruncateTo Tip
	// runs holds the records appended since the last Cut, for the syncer to write.
	runs []run
	// growing is the chunk that holds the last buffer of the last run, starting at offset
	// growingFrom. The next record in this chunk extends that buffer. If growing is nil, the next
	// record starts a new buffer.
	growing     *chunk
	growingFrom int
	// During a shortage of space or another resource (refusal), data may be appended only up to the
	// position limit. limit is 0 if there is no shortage.
	limit   uint64
	refusal *noSpaceError
}

// run is a piece of the log within one segment: contiguous bytes from pos on.
type run struct {
	pos  raft.Position
	end  raft.Position
	bufs [][]byte
}

// Placed is the location of an appended record.
type Placed struct {
	Position raft.Position
	// Length is the record's size in bytes, including its header and padding.
	Length uint32
}

// Append appends a new entry to the leader's log, in memory, and returns the entry's location. The
// entry must directly follow the last one in the log. Append copies the entry's body. The "now"
// argument is the current time in nanoseconds since the Unix epoch. The entry's timestamp is the
// later of that argument and the previous entry's timestamp. bodyCRC must be BodyChecksum(e.Body).
//
// After an error the log is unchanged. The error wraps ErrTooLarge if the entry's record would
// exceed [Ledger.MaxRecordSize]. It wraps ErrMismatch if the entry's index is not the next one, or
// its term is lower than the last entry's. It wraps ErrNoSpace if a data entry is refused for lack
// of space (see [Ledger.Room]). Only the owner goroutine (see [Ledger]) may call Append. It does
// not block.
func (l *Ledger) Append(e raft.Entry, bodyCRC uint64, now int64) (Placed, error) {
	return l.appendWithFlags(e, 0, bodyCRC, now)
}

// AppendPack is [Ledger.Append] for a data entry that holds several commands of a store. It needs entry format 10.
// Releases without that format refuse to read the record, where they would otherwise skip its commands.
func (l *Ledger) AppendPack(e raft.Entry, bodyCRC uint64, now int64) (Placed, error) {
	if e.Kind != raft.KindData {
		return Placed{}, fmt.Errorf("ledger: append %v: expected a data entry as a pack, found kind %d", e.ID, e.Kind)
	}
	return l.appendWithFlags(e, flagPack, bodyCRC, now)
}

func (l *Ledger) appendWithFlags(e raft.Entry, flags uint32, bodyCRC uint64, now int64) (Placed, error) {
	if err := checkBodyLen(e.Kind, len(e.Body)); err != nil {
		return Placed{}, fmt.Errorf("ledger: append %v: %w", e.ID, err)
	}
	if len(e.Body) > maxBodyLen {
		return Placed{}, ErrTooLarge
	}
	size := raft.RecordSize(len(e.Body))
	l.mu.Lock()
	tip := l.ownerTip()
	r := Record{
		ID: e.ID, Kind: e.Kind, Flags: flags, Time: max(now, tip.Time),
		Body: e.Body, BodyCRC: bodyCRC, PrevChecksum: tip.Checksum,
	}
	r.Position = place(tip.End, size, l.segmentSize)
	dst, p, err := l.reserve(&r, size, tip)
	l.mu.Unlock()
	if err != nil {
		return Placed{}, err
	}
	r.Checksum = putRecord(dst, &r)
	l.publish(&r, p, tip, size)
	return Placed{Position: r.Position, Length: size}, nil
}

// AppendRecord appends an exact copy of a record that was received from the leader. The caller must
// have verified the record with [DecodeRecord]. AppendRecord checks that the record follows the
// log's last entry.
//
// AppendRecord returns the same errors as Append. Only the owner goroutine (see [Ledger]) may call
// AppendRecord. It does not block.
func (l *Ledger) AppendRecord(r Record) error {
	size := uint32(len(r.Raw))
	l.mu.Lock()
	tip := l.ownerTip()
	dst, p, err := l.reserve(&r, size, tip)
	l.mu.Unlock()
	if err != nil {
		return err
	}
	copy(dst, r.Raw)
	l.publish(&r, p, tip, size)
	return nil
}

// ownerTip returns the end of the log. If the log was reset since the owner's last call, the
// owner's state belongs to the old log and is reinitialized. REQUIRES: the mutex.
func (l *Ledger) ownerTip() Tip {
	if o := &l.owner; o.epoch != l.idx.epoch {
		*o = ownerState{epoch: l.idx.epoch, lastCut: l.idx.tip}
	}
	return l.idx.tip
}

// reserve checks that the record follows the log and that there is space for it, decodes the parts
// that the index needs, and allocates its bytes in the tail. REQUIRES: the mutex.
func (l *Ledger) reserve(r *Record, size uint32, tip Tip) (dst []byte, p specialEntry, err error) {
	if err := r.follows(tip, size, l.segmentSize); err != nil {
		return nil, p, err
	}
	if limit := l.owner.limit; r.Kind == raft.KindData && limit != 0 {
		if need := uint64(r.Position) + uint64(size) + spareBytes; need > limit {
			return nil, p, &noSpaceError{
				Need: uint64(size), Room: freeDataBytes(tip, limit, size, l.segmentSize), Err: l.owner.refusal.Err,
			}
		}
	}
	if p, err = decodeSpecial(r.ID, r.Kind, r.Body); err != nil {
		return nil, p, fmt.Errorf("ledger: append %v: %w", r.ID, err)
	}
	return l.idx.tail.reserve(r.Position, r.ID.Index, int(size)), p, nil
}

// publish adds the record to the log and to the next Cut.
func (l *Ledger) publish(r *Record, p specialEntry, prev Tip, size uint32) {
	l.mu.Lock()
	c, from := l.idx.tail.publish(int(size), r.Checksum)
	r.Raw = c.buf[from:]
	l.idx.extend(r, p, l.segmentSize)
	l.idx.tail.evict(l.tailShare.limit)
	l.mu.Unlock()
	if filler := r.Position - prev.End; filler > 0 {
		b := make([]byte, fillerSize)
		putFiller(b, prev.End, prev.Checksum)
		before := l.owner.extend(prev.End, fillerSize, l.segmentSize)
		before.bufs = append(before.bufs, b)
		l.owner.growing = nil
	}
	l.owner.add(r.Position, c, from, l.segmentSize)
}

// add adds c.buf[from:], which belongs at pos, to the next Cut.
func (o *ownerState) add(pos raft.Position, c *chunk, from int, segmentSize uint64) {
	r := o.extend(pos, len(c.buf)-from, segmentSize)
	if o.growing == c && len(r.bufs) > 0 {
		r.bufs[len(r.bufs)-1] = c.buf[o.growingFrom:len(c.buf):len(c.buf)]
		return
	}
	r.bufs = append(r.bufs, c.buf[from:len(c.buf):len(c.buf)])
	o.growing, o.growingFrom = c, from
}

// extend makes the last run longer by n bytes that belong at pos, or starts one, and returns it.
func (o *ownerState) extend(pos raft.Position, n int, segmentSize uint64) *run {
	if k := len(o.runs); k == 0 || o.runs[k-1].end != pos || uint64(pos)%segmentSize == 0 {
		o.runs = append(o.runs, run{pos: pos, end: pos})
	}
	r := &o.runs[len(o.runs)-1]
	r.end += raft.Position(n)
	return r
}

// Room returns how many more bytes of data records (raft.KindData) the log can take. Append and
// AppendRecord accept that many bytes even if the disk fills up after the call. Call Room before
// passing entries to [raft.Core]. Set "largest" to the size in bytes of the largest record to be
// appended.
//
// Room returns math.MaxInt64 unless the ledger has run out of disk space or another resource (see
// [Ledger.Shortage]). It returns 0 while a failed write or flush has to be retried. Only the owner
// goroutine (see [Ledger]) may call Room.
func (l *Ledger) Room(largest uint32) uint64 {
	l.mu.Lock()
	tip := l.ownerTip()
	l.mu.Unlock()
	o := &l.owner
	if o.refusal = l.shortage.current(); o.refusal == nil {
		o.limit = 0
		return math.MaxInt64
	}
	o.limit = l.space.end.Load()
	if o.refusal != l.shortage.space.Load() { // the preallocated space can't be written
		o.limit = max(uint64(tip.End), 1)
	}
	return freeDataBytes(tip, o.limit, largest, l.segmentSize)
}

// ReservedRoom is like [Ledger.Room], but lets data entries use half of the ledger's reserve. The
// reserve is 8 KiB that is kept for Raft's internal entries when the disk is full. Use ReservedRoom
// only for data entries that free space by allowing the log to be trimmed. Only the owner goroutine
// (see [Ledger]) may call ReservedRoom. See also [Ledger.KeepHeadroom].
func (l *Ledger) ReservedRoom(largest uint32) uint64 {
	if free := l.Room(largest); l.owner.limit == 0 {
		return free
	}
	l.owner.limit += spareBytes / 2
	if l.shortage.write.Load() == nil && l.shortage.flush.Load() == nil {
		l.owner.limit += l.headroom.usable.Load()
	}
	return freeDataBytes(l.Tip(), l.owner.limit, largest, l.segmentSize)
}

func freeDataBytes(tip Tip, limit uint64, largest uint32, segmentSize uint64) uint64 {
	end := uint64(tip.End)
	if limit < end+spareBytes {
		return 0
	}
	room := limit - end - spareBytes
	// At each segment boundary before the limit, the filler may take up to one record's size.
	boundaries := (limit-1)/segmentSize - end/segmentSize
	return room - min(room, boundaries*uint64(largest))
}
