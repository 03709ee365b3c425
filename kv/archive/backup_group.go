package archive

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// A new snapshot is due when the log since the last one is larger than that snapshot and than
// snapshotAfterBytes. Below snapshotAnyTimeBytes it waits for snapshotPause, which keeps the manifest
// small.
const (
	snapshotAfterBytes   = 64 << 20
	snapshotAnyTimeBytes = 1 << 30
	snapshotPause        = time.Hour
)

// requestBytes is how much of a log is requested at a time.
const requestBytes = 1 << 20

func trimmed(err error) bool {
	_, ok := errors.AsType[*ledger.CompactedError](err)
	return ok
}

// copyGroup extends the group's last chain, or starts a new one. The history stays valid after an error.
func (r *run) copyGroup(ctx context.Context, s *series, state GroupState) (result GroupResult, err error) {
	if state.Err != nil {
		return result, state.Err
	}
	if state.SegmentSize == 0 {
		return result, errors.New("the source did not name its segment size")
	}
	g, known := s.group(state.ID), true
	if g == nil {
		g, known = &groupHistory{Group: state.Group, AbsentAt: s.absentAt(state, r.writer.started)}, false
	} else if g.Group != state.Group {
		return result, fmt.Errorf("%w: the group is %+v in the archive and %+v in this cluster",
			ErrOtherCluster, g.Group, state.Group)
	}
	result = GroupResult{Name: state.Name, Full: !known || r.Full || g.Key != r.opts.key()}
	if known {
		if c := last(g.Chains); !r.asOf.IsZero() && state.Commit < c.End.Index { // Another node was further.
			return GroupResult{Name: state.Name, Index: c.End.Index, Revision: c.Revision}, nil
		}
		r.checked.mark(g)
		result.Full = result.Full || last(g.Chains).Damaged
		// Even a full backup extends the last chain, so that it leaves no gap.
		err = r.extendChain(ctx, last(g.Chains), state)
		if result.Gap = trimmed(err); err != nil && !result.Gap {
			return result, err
		}
	}
	if result.Full = result.Full || result.Gap; result.Full {
		open := r.source.Snapshot
		// Beginning as early as possible keeps the time since a group's creation restorable.
		if source, ok := r.source.(retainingSource); ok && !known && state.Placement != nil && s.Until != 0 {
			open = source.OldestSnapshot
		}
		c, err := r.newChain(ctx, state, open)
		if err != nil {
			return result, err
		}
		if known && !result.Gap {
			g.continueWith(c)
		} else {
			g.Chains = append(g.Chains, c)
		}
		g.Key = r.opts.key()
	} else if err := r.refresh(ctx, g, state); err != nil {
		return result, err
	}
	if !known {
		g.Placement = state.Placement
		s.add(g)
	}
	result.Index, result.Revision = last(g.Chains).End.Index, last(g.Chains).Revision
	return result, nil
}

func (r *run) extendChain(ctx context.Context, c *chain, state GroupState) error {
	if state.Commit < c.End.Index {
		return shorterLog(c.End.Index, state.Commit)
	}
	if err := r.copyLog(ctx, c, state, state.Commit, state.Revision); err != nil {
		return err
	}
	c.Until = max(c.Until, r.until().UnixNano())
	return nil
}

// refresh adds what was copied for a group outside the run, or notes that such a copy is due.
func (r *run) refresh(ctx context.Context, g *groupHistory, state GroupState) error {
	c := last(g.Chains)
	copied := r.copied != nil && r.copied.group == state.Group
	switch {
	case copied && r.copied.chain != nil:
		return r.addRenewed(ctx, g, state)
	case copied:
		return c.addCheckpoint(r.copied)
	case r.asOf.IsZero() && (r.renewalDue(c) || r.snapshotDue(c)):
		r.due = append(r.due, dueCopy{state, r.renewalDue(c)})
	}
	return nil
}

func (r *run) snapshotDue(c *chain) bool {
	previous := last(c.Checkpoints)
	grown, age := int64(c.End.Position-previous.End), r.writer.started.Sub(time.Unix(0, previous.Taken))
	if grown > 0 && r.SnapshotEvery > 0 && age >= r.SnapshotEvery {
		return true
	}
	return grown >= max(previous.Bytes, snapshotAfterBytes) && (age >= snapshotPause || grown >= snapshotAnyTimeBytes)
}

// retainingSource is a Source that can also provide the earliest state that its log continues.
type retainingSource interface {
	OldestSnapshot(ctx context.Context, group string) (*Snapshot, error)
}

type snapshotFunc func(ctx context.Context, group string) (*Snapshot, error)

func (r *run) newChain(ctx context.Context, state GroupState, open snapshotFunc) (c *chain, err error) {
	for range maxAttempts {
		if c, err = r.copyChain(ctx, state, open); !trimmed(err) {
			return c, err
		}
		open = r.source.Snapshot
	}
	return nil, fmt.Errorf("the log is trimmed faster than it can be copied: %w", err)
}

func (r *run) copyChain(ctx context.Context, state GroupState, open snapshotFunc) (*chain, error) {
	s, err := open(ctx, state.Name)
	if err != nil {
		return nil, fmt.Errorf("taking a snapshot: %w", err)
	}
	if s.Close != nil {
		defer s.Close()
	}
	copied, err := r.copyState(ctx, state, s, true)
	if err != nil {
		return nil, err
	}
	c := copied.chain
	c.Until = max(c.Until, r.until().UnixNano())
	return c, nil
}

// copyState copies a snapshot, and optionally the log that makes it a chain. A failure leaves no files.
func (r *run) copyState(ctx context.Context, state GroupState, s *Snapshot, withLog bool) (*copiedSnapshot, error) {
	before := len(r.writer.stored)
	copied, err := r.writer.copySnapshot(ctx, state.Group, s)
	if err == nil && withLog {
		copied.chain = &chain{End: baseOf(s.LogBase).tip}
		err = r.copyLog(ctx, copied.chain, state, max(s.Base.ID.Index, state.Commit), max(s.Revision, state.Revision))
		if err == nil {
			err = copied.chain.addCheckpoint(copied)
		}
	}
	if err != nil {
		r.writer.discard(ctx, before)
	}
	return copied, err
}

// copyLog extends a chain to exactly the entry until, at which a store has the given revision.
func (r *run) copyLog(ctx context.Context, c *chain, state GroupState, until raft.Index, revision int64) error {
	var pack []byte
	for end := c.End; end.Index < until; {
		records, err := fetch(ctx, r.source, state.Group, end, min(requestBytes, r.partBytes))
		if err != nil {
			return err
		}
		for i := range records[:min(uint64(len(records)), uint64(until-end.Index))] {
			pack, end = appendToFile(pack, records[i].Raw, r.partBytes), tipOf(&records[i])
		}
		if len(pack) >= r.partBytes || end.Index == until {
			if err := r.addPart(ctx, c, end, pack); err != nil {
				return err
			}
			pack = pack[:0]
		}
	}
	c.Revision = max(c.Revision, revision)
	return nil
}

// fetch returns at least one verified record.
func fetch(ctx context.Context, source Source, g Group, after tip, maxBytes int) (records []ledger.Record, err error) {
	raw, err := source.Records(ctx, g.Name, after.id(), maxBytes)
	if err == nil {
		records, _, err = ledger.VerifyCopy(after.ledger(), raw, g.SegmentSize)
	}
	switch {
	case errors.Is(err, ledger.ErrMismatch):
		return nil, fmt.Errorf("%w: the log does not continue its entry %v; choose another destination: %w",
			ErrOtherCluster, after.id(), err)
	case err != nil:
		return nil, fmt.Errorf("reading the log after entry %v: %w", after.id(), err)
	case len(records) == 0:
		return nil, fmt.Errorf("the source has no entry after %v", after.id())
	}
	return records, nil
}

// addPart stores the records after the chain's end. Whenever the log ends with enough parts of one
// level, it moves them into an index file.
func (r *run) addPart(ctx context.Context, c *chain, end tip, records []byte) error {
	f, err := r.writer.write(ctx, "log", records)
	if err != nil {
		return err
	}
	c.Log = append(c.Log, part{After: c.End, End: end, Bytes: f.Size, File: f})
	c.End, c.Until = end, max(c.Until, end.Time-1) // the next entry may have the same time
	for len(c.Log) >= r.pageParts {
		start := len(c.Log) - r.pageParts
		children := c.Log[start:]
		page := part{After: children[0].After, End: end, Level: children[0].Level + 1}
		for _, child := range children {
			if child.Level+1 != page.Level {
				return nil
			}
			page.Bytes += child.Bytes
		}
		if page.File, err = r.writer.writeIndex(ctx, children); err != nil {
			return err
		}
		c.Log = append(c.Log[:start], page)
	}
	return nil
}
