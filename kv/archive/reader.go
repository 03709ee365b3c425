package archive

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Reader reads the snapshot and the log entries that are needed to restore one group to a [Target].
// Reader's methods verify checksums, and report a damaged file as a *DamageError. Each call of
// [Reader.Chunks] or [Reader.Records] starts reading from the beginning again.
type Reader struct {
	Group
	// Base identifies the last log entry that the snapshot includes. LogBase identifies the entry
	// just before the first one that [Reader.Records] yields. See [Snapshot] for why the two can
	// differ. Revision is the store's revision at Base.
	Base, LogBase raft.Base
	Revision      int64
	// HasSnapshot is false for a group of kind Log. It is also false if the backup has the group's
	// log from index 1 instead of a snapshot.
	HasSnapshot bool
	// SnapshotBytes is the size of the snapshot's files.
	SnapshotBytes int64
	// Last identifies the group's last archived entry in the [Series] that is being read. It does
	// not depend on the [Target]. LastRevision is a lower bound for the store's revision at that
	// entry.
	Last         ledger.Tip
	LastRevision int64
	// Ages is the GroupState.Ages of the group's last backup. It does not depend on the [Target] either.
	Ages string
	// Placement is nil unless the group was created at run time.
	Placement *Placement
	// Named is as in [GroupRanges].
	Named time.Time
	// Stale means that the group's backups end before the target's time or, for the latest state, well before
	// those of other groups. Later writes are missing. [Reader.Records] also sets it if writes may be missing
	// because a wrong clock has dated them after the target's time.
	Stale bool
	// Omitted means that the cluster's nodes no longer had the group in their settings.
	Omitted bool
	// Damaged names the files that made the reader start from an older snapshot; see [Reader.FallBack].
	Damaged []string

	// older are the checkpoints before the one in use. end is where the log ends.
	older    []checkpoint
	end      raft.Position
	archive  *Archive
	chunks   []file
	log      []part
	logBytes int64
	until    time.Time
}

// Read returns a reader for each group that a target selects. Unless the target names a group, Read
// skips groups known to have been created after the target's time, or dropped before it. The error wraps
// ErrOutOfRange if the series does not cover the target.
func (s *Series) Read(ctx context.Context, target Target) ([]*Reader, error) {
	found, err := s.stored.locate(target)
	if err != nil {
		return nil, fmt.Errorf("%w, %v: %w", ErrOutOfRange, target, err)
	}
	var readers []*Reader
	expected := s.stored.expected(target)
	for _, l := range found {
		r, err := s.archive.newReader(ctx, l)
		if err := r.FallBack(ctx, err); err != nil {
			return nil, fmt.Errorf("group %q: %w", r.Name, err)
		}
		r.until = target.Time
		r.Stale = expected.After(timeOf(l.group.until())) && !s.stored.hasEnded(l.group, expected)
		r.Stale = r.Stale || r.beyond(l.point.From) // The snapshot is misdated.
		readers = append(readers, r)
	}
	return readers, nil
}

func (a *Archive) newReader(ctx context.Context, l location) (*Reader, error) {
	newest := last(l.group.Chains)
	at := slices.IndexFunc(l.chain.Checkpoints, func(c checkpoint) bool { return c.File.Name == l.point.File.Name })
	r := &Reader{
		Group: l.group.Group, Placement: l.group.Placement, Named: l.group.named(), Omitted: l.group.Omitted,
		Last: newest.End.ledger(), LastRevision: newest.Revision, Ages: string(l.group.Ages),
		archive: a, log: l.chain.Log, end: l.chain.End.Position, older: l.chain.Checkpoints[:at],
	}
	return r, r.startAt(ctx, l.point)
}

func (r *Reader) startAt(ctx context.Context, point checkpoint) error {
	var index snapshotIndex
	if err := r.archive.readIndex(ctx, point.File, &index); err != nil {
		return err
	}
	base, err1 := index.Base.raft()
	logBase, err2 := index.LogBase.raft()
	if err := errors.Join(err1, err2); err != nil {
		return &DamageError{point.File.Name, err}
	}
	r.Base = base
	r.LogBase = logBase
	r.Revision = point.Revision
	r.HasSnapshot = len(index.Chunks) > 0
	r.chunks = index.Chunks
	r.SnapshotBytes = int64(point.Bytes)
	r.logBytes = int64(r.end - logBase.Position)
	return nil
}

// FallBack handles an error of [Reader.Chunks]. If that is a *DamageError and the log reaches back to an older
// snapshot, FallBack moves the reader to that snapshot and returns nil. Read again from the start to reach the
// same target. Otherwise FallBack returns the error.
func (r *Reader) FallBack(ctx context.Context, cause error) error {
	for {
		damage, ok := errors.AsType[*DamageError](cause)
		if !ok || len(r.older) == 0 {
			return cause
		}
		r.Damaged = append(r.Damaged, damage.File)
		cause = r.startAt(ctx, last(r.older))
		r.older = r.older[:len(r.older)-1]
	}
}

// Only returns a view of the catalog that has only the named groups.
func (c *Catalog) Only(groups ...string) *Catalog {
	other := func(name string) bool { return !slices.Contains(groups, name) }
	view := *c
	view.Series = nil
	for _, whole := range c.Series {
		s := *whole
		s.stored = new(*s.stored)
		s.stored.Groups = slices.DeleteFunc(slices.Clone(s.stored.Groups), func(g *groupHistory) bool { return other(g.Name) })
		s.Groups = slices.DeleteFunc(slices.Clone(s.Groups), func(g GroupRanges) bool { return other(g.Name) })
		s.Missing = slices.DeleteFunc(slices.Clone(s.Missing), other)
		view.Series = append(view.Series, &s)
	}
	return &view
}

func (r *Reader) newMeter(total int64) *meter {
	m := r.archive.newMeter(total)
	m.Group = r.Name
	return m
}

// Chunks returns a reader of the snapshot's data. The caller must close it.
func (r *Reader) Chunks(ctx context.Context) *Chunks {
	var total int64
	for _, f := range r.chunks {
		total += f.Size
	}
	c := &Chunks{meter: r.newMeter(total)}
	c.next, c.stop = iter.Pull(r.archive.readAhead(ctx, asParts(r.chunks)))
	return c
}

// Chunks reads a snapshot from an archive, one chunk at a time. It implements
// statemachine.ChunkSource.
type Chunks struct {
	next  func() (content, bool)
	stop  func()
	file  content
	meter *meter
}

// Next returns the next chunk, or io.EOF after the last.
func (c *Chunks) Next() (chunk []byte, err error) {
	for len(c.file.data) == 0 && c.file.err == nil {
		var ok bool
		if c.file, ok = c.next(); !ok {
			return nil, io.EOF
		}
		c.meter.add(c.file.File.Size)
	}
	return c.file.cutChunk()
}

// Close stops prefetching the snapshot's files.
func (c *Chunks) Close() { c.stop() }

// cutChunk removes the first chunk from the content of a snapshot's file.
func (c *content) cutChunk() (chunk []byte, err error) {
	if c.err == nil && (len(c.data) < 4 || uint64(binary.LittleEndian.Uint32(c.data)) > uint64(len(c.data)-4)) {
		c.err = &DamageError{c.File.Name, errors.New("it ends within a chunk")}
	}
	if c.err != nil {
		return nil, c.err
	}
	end := 4 + int(binary.LittleEndian.Uint32(c.data))
	chunk, c.data = c.data[4:end:end], c.data[end:]
	return chunk, nil
}

// Records yields the log records after LogBase in order, and stops after an error. If the [Target]
// is a time, Records stops after the last entry appended by that time. However, it always yields
// the entries up to Base, the last entry that the snapshot includes, and a placed group's first
// entry. If the target is a revision, Records does not stop at that revision. The caller must apply
// the records after Base, and stop when the store reaches the revision. A yielded record stays valid
// after the iteration has moved on.
//
// If the log's time leaps from before the target into the future, Records continues to the end of
// the last backup that began by the target's time.
func (r *Reader) Records(ctx context.Context) iter.Seq2[ledger.Record, error] {
	return func(yield func(ledger.Record, error) bool) {
		end, meter := baseOf(r.LogBase).tip, r.newMeter(r.logBytes)
		through := r.Base.ID.Index // The times of the entries up to it don't matter.
		if r.Placement != nil {
			// The group has existed since before its first leader wrote that entry, which has no user's data.
			through = max(through, 1)
		}
		for c := range r.contents(ctx, end.Index) {
			if c.After.Index >= through && r.beyond(c.After.Time) && !inFuture(c.After.Time) {
				return
			}
			records, err := c.records(r.SegmentSize)
			if isDamage(err) && end.Index >= through && r.beyond(end.Time+1) {
				return // The target is the time of the last intact entry.
			}
			for i := 0; err == nil && i < len(records); i++ {
				record := &records[i]
				if record.ID.Index <= end.Index {
					continue
				}
				if record.ID.Index > through && r.beyond(record.Time) {
					if through, err = r.lastMisdated(ctx, record, c.File); err != nil {
						break
					}
					if record.ID.Index > through {
						return
					}
				}
				if err = record.Follows(end.ledger(), r.SegmentSize); err != nil {
					err = &DamageError{c.File.Name, err}
				} else if end = tipOf(record); !yield(*record, nil) {
					return
				}
			}
			if err != nil {
				yield(ledger.Record{}, err)
				return
			}
			meter.Total = max(meter.Total, meter.Done+c.File.Size)
			meter.add(c.File.Size)
		}
	}
}

// beyond reports whether an entry's time is after the target.
func (r *Reader) beyond(nanoseconds int64) bool {
	return !r.until.IsZero() && timeOf(nanoseconds).After(r.until)
}

// records decodes the content of a log's file, and checks that it has exactly the part's entries.
func (c *content) records(segmentSize uint64) ([]ledger.Record, error) {
	if c.err != nil {
		return nil, c.err
	}
	records, end, err := ledger.VerifyCopy(c.After.ledger(), c.data, segmentSize)
	if err == nil && end != c.End.ledger() {
		err = fmt.Errorf("it ends at entry %v instead of %v", end.ID, c.End.id())
	}
	if err != nil {
		return nil, &DamageError{c.File.Name, err}
	}
	return records, nil
}
