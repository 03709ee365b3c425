package kvmachine

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/store/streamindex"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

const (
	// Streams may hold back allowancePercent of the log that moving them takes. The copies add 100, which
	// leaves 25 of the promised 300 for what the store writes meanwhile.
	allowancePercent = 175
	// movedStreamBytes is the typical log that a move takes for a stream, besides its messages.
	movedStreamBytes = 160
	// maxMoveBytes limits the entries of a move, unless a single message is larger.
	maxMoveBytes = 2 << 20
	// On a full disk, moves may take a quarter of the ledger's headroom, or half of its reserve.
	minFullMove, maxFullMove = 2 << 10, 16 << 20
	// A search for streams to move takes time for each stream, so the pause after it does too.
	planPause, planPausePerStream = 100 * time.Millisecond, 10 * time.Microsecond
)

// Allowance returns how many bytes of log the streams may hold back before they are moved.
func (x *Indexer) Allowance() uint64 {
	totals := StreamTotals(Of(x.group))
	return (totals.Bytes + movedStreamBytes*min(totals.Streams, totals.Messages)) * allowancePercent / 100
}

// LastWrite is like LastChange, but ignores moves, and index entries that remove no message.
func (x *Indexer) LastWrite() node.Index { return node.Index(Of(x.group).lastWrite.Load()) }

// NextMove returns the next entry that moves the streams which need entries before below, or when to ask
// again. previous is the outcome of the last entry, or zero. full means that disks lack space. It reads the log.
func (x *Indexer) NextMove(
	below node.Index, previous node.Proposed, full bool,
) (entry []byte, wait time.Duration, err error) {
	m := Of(x.group)
	log := x.group.Ledger()
	if len(x.mover.staged) > 0 && previous.Index != 0 {
		entry, err = x.mover.index(m, log, previous.Index, previous.Position+raft.RecordHeaderSize)
		return entry, 0, err
	}
	if len(x.mover.queue) == 0 || previous.Index == 0 || full != m.releasing.moves.Load() {
		err = x.plan(m, below, full)
	}
	if err == nil {
		entry, err = x.mover.copy(m, log, below, x.group.MaxBody())
	}
	if x.mover.outrun {
		x.yield.Store(true)
	}
	if entry == nil {
		wait = planPause + time.Duration(StreamTotals(m).Streams)*planPausePerStream
	}
	return entry, wait, err
}

// plan queues the streams to move. No log may be freed before the last of them is moved, so it fails
// unless the disk has space for all.
func (x *Indexer) plan(m *Machine, below node.Index, full bool) error {
	x.mover.queue = nil
	m.releasing.moves.Store(full)
	old, err := streamsBefore(m, below)
	if err != nil {
		return err
	}
	log := x.group.Ledger()
	space, err := log.DiskSpace()
	segment := log.SegmentSize()
	if full {
		second := (uint64(log.Base().Position)/segment + 1) * segment
		old = affordable(old, max(minFullMove, min(space.Free/4, space.Total/64, maxFullMove)),
			log.IndexAt(raft.Position(second)), below)
	}
	names, size := namesAndSize(old)
	if !full && err == nil && space.Total > 0 && size > segment && size+segment > space.Free {
		return fmt.Errorf("moving %d streams needs %d bytes, and the disk has %d free", len(names), size+segment, space.Free)
	}
	x.mover.queue = names
	return nil
}

// oldStream is a stream with the first entry that it needs, and the size of what is left to copy.
type oldStream struct {
	name  string
	entry node.Index
	size  uint64
}

func namesAndSize(old []oldStream) (names []string, size uint64) {
	for _, s := range old {
		names = append(names, s.name)
		size += s.size
	}
	return names, size
}

// affordable returns the oldest streams that fit into budget, or none if moving them would not raise the
// floor above goal. Moving all would raise it to floor.
func affordable(old []oldStream, budget uint64, goal, floor node.Index) []oldStream {
	slices.SortStableFunc(old, func(a, b oldStream) int { return cmp.Compare(a.entry, b.entry) })
	for i, s := range old {
		if s.size > budget {
			floor = s.entry
			old = old[:i]
			break
		}
		budget -= s.size
	}
	if floor <= goal {
		return nil
	}
	return old
}

// streamsBefore returns the streams that need entries before below.
func streamsBefore(m *Machine, below node.Index) (old []oldStream, err error) {
	const pageStreams = 1 << 10 // The applier waits for each page.
	from := ""
	for n := pageStreams; n == pageStreams && err == nil; {
		n = 0
		err = m.readStreams(func(c *committedStreams) {
			c.byName.AscendGreaterOrEqual(namedStream{name: from + "\x00"}, func(s namedStream) bool {
				if v := &s.stream.committed; v.entry != 0 && v.entry < below {
					size := movedStreamBytes + min(v.info.Bytes, sizeBefore(v.index.End)-sizeBefore(v.copies.End))
					old = append(old, oldStream{s.name, v.entry, size})
				}
				from = s.name
				n++
				return n < pageStreams
			})
		})
	}
	return old, err
}

// streamMover makes the entries of moves. The progress of a move is replicated, so another leader continues it.
type streamMover struct {
	// queue has the names of the streams to move.
	queue []string
	// staged describes the last copy entry, until its move entry is made.
	staged []stagedCopies
	// ending is the first stream of the last step, if that was to end its move. outrun reports that the step
	// before failed to do so, because more messages were indexed meanwhile.
	ending string
	outrun bool
}

// stagedCopies are the messages of one stream in a copy entry.
type stagedCopies struct {
	part movePart
	// rows locate the originals, which follow the end of tree.
	tree streamindex.Tree
	rows []streamindex.Row
	// last reports that they reach the end of the indexed messages.
	last bool
}

// moveRoom is what the two entries of a step have left. The first message is always taken.
type moveRoom struct {
	messages, copyBytes, indexBytes int
	used                            bool
}

func (r *moveRoom) take(row *streamindex.Row) bool {
	r.messages--
	r.copyBytes -= int(row.Length)
	r.indexBytes -= streamindex.MaxRowBytes
	fits := !r.used || !r.exceeded()
	r.used = true
	return fits
}

func (r *moveRoom) exceeded() bool { return min(r.messages, r.copyBytes, r.indexBytes) < 0 }

// copy returns a copy entry with the next messages of the queued streams, or nil if all are moved.
func (o *streamMover) copy(m *Machine, log streamindex.Log, below node.Index, maxBody int) ([]byte, error) {
	ending := o.ending
	*o = streamMover{queue: o.queue}
	size := min(maxBody, maxMoveBytes) - moveHeaderSize
	room := moveRoom{messages: m.streams.tuning.MoveMessages, copyBytes: size, indexBytes: size}
	var messages [][]byte
	var staged []stagedCopies
	queue := o.queue
	for i := 0; i < len(queue) && !room.exceeded(); i++ {
		view, err := Stream(m, queue[i])
		if err != nil {
			return nil, err
		}
		if view.entry == 0 || view.entry >= below {
			if len(staged) == 0 {
				o.queue = queue[i+1:]
			}
			continue
		}
		next, read, err := nextCopies(&view, log, &room)
		if err != nil {
			return nil, fmt.Errorf("reading stream %q: %w", queue[i], err)
		}
		if len(read) > 0 {
			staged = append(staged, next)
			messages = append(messages, read...)
		}
	}
	if len(staged) == 0 {
		o.queue = nil
		return nil, nil
	}
	o.staged = staged
	o.outrun = staged[0].part.name == ending && len(staged[0].tree.Links) > 0
	if staged[0].last {
		o.ending = staged[0].part.name
	}
	return moveEntry(commandCopy, bytes.Join(messages, nil)), nil
}

// nextCopies reads the indexed messages of a stream that are not copied yet, as far as there is room.
func nextCopies(view *StreamView, log streamindex.Log, room *moveRoom) (stagedCopies, [][]byte, error) {
	c := stagedCopies{
		part: movePart{name: view.Info.Name, generation: view.Info.Generation, moves: view.Moves},
		tree: view.copies,
	}
	indexed := streamindex.Stream{Tree: view.Index.Tree}
	from := streamindex.Target{Offset: max(view.Info.First, c.tree.End.Offset)}
	err := indexed.Walk(log, from, func(f streamindex.Found) bool {
		if len(c.rows) == 0 {
			c.tree.End = f.Before
			room.indexBytes -= partHeaderSize + len(c.part.name) + len(c.tree.AppendBlock(nil, nil))
		}
		if !room.take(&f.Row) {
			return false
		}
		c.rows = append(c.rows, f.Row)
		return true
	})
	if err != nil {
		return c, nil, err
	}
	c.last = c.tree.End.Offset+uint64(len(c.rows)) == indexed.End.Offset
	messages, err := streamindex.Messages(log, c.rows)
	return c, messages, err
}

// index returns the move entry for the last copy entry, which m has applied and whose body is at a
// position. It first reads the copies, and verifies them with the checksums of the originals.
func (o *streamMover) index(m *Machine, log streamindex.Log, entry node.Index, body raft.Position) ([]byte, error) {
	staged := o.staged
	o.staged = nil
	var parts []byte
	at := body + moveHeaderSize
	for _, c := range staged {
		view, err := Stream(m, c.part.name)
		if err != nil {
			return nil, err
		}
		lowest := entry
		if len(view.Index.Pending) > 0 { // These messages may stay where they are.
			lowest = min(lowest, view.Index.Pending[0].Entry)
		}
		for i := range c.rows {
			c.rows[i].Position = at
			c.rows[i].Entry = lowest
			at += raft.Position(c.rows[i].Length)
		}
		if _, err := streamindex.Messages(log, c.rows); err != nil {
			return nil, fmt.Errorf("verifying the copies of stream %q: %w", c.part.name, err)
		}
		c.part.block = c.tree.AppendBlock(nil, c.rows)
		parts = appendMovePart(parts, c.part)
	}
	return moveEntry(commandMove, parts), nil
}
