package archive

import (
	"cmp"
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

func (g Group) describe() string {
	return fmt.Sprintf("%q (%s, segments of %d bytes)", g.Name, g.Kind, g.SegmentSize)
}

// copyGroup extends the group's last chain. It adds the group's finished copy, or notes that one is due. The history
// stays valid after an error.
func (r *run) copyGroup(ctx context.Context, s *series, state GroupState) (result GroupResult, err error) {
	g := s.group(state.ID)
	switch {
	case state.Err != nil:
		return result, state.Err
	case state.SegmentSize == 0:
		return result, errors.New("the source did not name its segment size")
	case g == nil:
		return r.addGroup(ctx, s, r.goal(state, new(chain)))
	case g.Group != state.Group:
		return result, fmt.Errorf("%w: the group is %s in the archive and %s in this cluster",
			ErrOtherCluster, g.Group.describe(), state.Group.describe())
	}
	c := last(g.Chains)
	// This node has yet to learn of the drop, and may have writes that the closed replicas lacked. If a longer,
	// uncommitted tail hides those, the node adds them once it has closed its own replica.
	if len(g.ClosedBy) > 0 && !r.asOf.IsZero() && (g.Writer == "" || state.Commit <= c.End.Index) {
		return g.result(false, false), nil
	}
	// The goal comes first, because merge checks only the groups that have one.
	state = r.goal(state, c)
	if !r.asOf.IsZero() && state.Commit < c.End.Index { // Another node was further.
		return g.result(false, false), nil
	}
	r.checked.mark(g)
	if g.Key != r.opts.key() {
		g.Key = "" // The chain is about to need two keys, so a return to the old one needs a full copy too.
	}
	if copied := r.copies[state.Group]; copied != nil {
		if copied.mayBePruned(g) {
			return r.extendWithout(ctx, copied, g, state)
		}
		copied.follows = cmp.Or(copied.follows, new(last(c.Checkpoints).File))
	}
	// The copy goes first, because it is further behind, and a source may trim what precedes a read.
	renewed, renewErr := r.copiedChain(ctx, state)
	err = r.extendChain(ctx, c, state)
	gap := trimmed(err)
	required := r.Full || gap || c.Damaged || g.Key != r.opts.key()
	switch copied := r.copies[state.Group]; {
	case err != nil && !gap:
		return result, err
	case renewErr != nil:
		return result, renewErr
	case renewed != nil:
		g.continueWith(renewed, gap)
		g.Key = r.opts.key()
		return g.result(required || copied.required, gap), nil
	case required:
		r.due = append(r.due, dueCopy{GroupState: state, withLog: true, required: true})
	case copied != nil:
		return g.result(false, false), c.addCheckpoint(copied)
	case !r.asOf.IsZero() && r.SnapshotEvery == 0: // A node that shuts down has no time, unless it asks for snapshots.
	case r.renewalDue(c) || r.snapshotDue(c):
		r.due = append(r.due, dueCopy{GroupState: state, withLog: r.renewalDue(c)})
	}
	return g.result(false, gap), nil
}

// extendWithout is copyGroup for a group whose copy may have been pruned. Another writer has then added a later one.
func (r *run) extendWithout(
	ctx context.Context, copied *copiedSnapshot, g *groupHistory, state GroupState,
) (GroupResult, error) {
	c := last(g.Chains)
	err := r.extendChain(ctx, c, state)
	// Any first copy of a group is as good as this one, but a later snapshot may be no full backup.
	wasFirst := *copied.follows == file{}
	insufficient := copied.required && !wasFirst
	if insufficient || trimmed(err) || c.Damaged || g.Key != r.opts.key() {
		return GroupResult{}, fmt.Errorf("%w, and may have pruned the new copy; take another backup", ErrConflict)
	}
	return g.result(wasFirst, false), err
}

func (g *groupHistory) result(full, gap bool) GroupResult {
	c := last(g.Chains)
	return GroupResult{Name: g.Name, Index: c.End.Index, Revision: c.Revision, Full: full, Gap: gap}
}

// goal returns how far to copy a group whose archived log is c. After a conflict, that is no further than the update
// must go, so that the next attempt is short enough to fit between those of a busy writer.
func (r *run) goal(state GroupState, c *chain) GroupState {
	first, repeated := r.goals[state.Group]
	if !repeated {
		r.goals[state.Group] = state
	} else if commit := max(first.Commit, c.End.Index); commit < state.Commit {
		state.Commit = commit
		state.Revision = max(first.Revision, c.Revision)
	}
	return state
}

// addGroup is copyGroup for a group that a series does not have yet.
func (r *run) addGroup(ctx context.Context, s *series, state GroupState) (GroupResult, error) {
	if copied := r.copies[state.Group]; copied == nil || copied.chain == nil {
		// Beginning as early as possible keeps the time since a group's creation restorable.
		due := dueCopy{GroupState: state, withLog: true, required: true, oldest: state.Placement != nil && s.Until != 0}
		if !r.first {
			r.due = append(r.due, due)
			return GroupResult{Name: state.Name}, nil
		}
		// A new series gets all groups at once, and has no log to keep up to date until then.
		copied, release, err := r.copy(ctx, due, r.writer.uploader)
		release()
		if err != nil {
			return GroupResult{}, err
		}
		r.copies[state.Group] = copied
		r.made = append(r.made, copied)
		r.writer.pending = append(r.writer.pending, copied.writer.pending...)
	}
	c, err := r.copiedChain(ctx, state)
	if err != nil {
		return GroupResult{}, err
	}
	r.copies[state.Group].follows = new(file)
	g := r.newHistory(s, state, c, r.catalog().SwappedAt(state.ID))
	s.add(g)
	return g.result(true, false), nil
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

func (r *run) snapshotDue(c *chain) bool {
	previous := last(c.Checkpoints)
	grown, age := int64(c.End.Position-previous.End), r.writer.started.Sub(time.Unix(0, previous.Taken))
	if grown > 0 && r.SnapshotEvery > 0 && age >= r.SnapshotEvery {
		return true
	}
	return grown >= max(previous.Bytes, snapshotAfterBytes) && (age >= snapshotPause || grown >= snapshotAnyTimeBytes)
}

// copyLog extends a chain to exactly the entry until, at which a store has the given revision.
func (r *run) copyLog(ctx context.Context, c *chain, state GroupState, until raft.Index, revision int64) error {
	var buffer []byte
	for c.End.Index < until {
		pack, end, err := r.readPart(ctx, state.Group, buffer, c.End, until)
		if err != nil {
			return err
		}
		if err := r.addPart(ctx, state.Group, c, end, pack); err != nil {
			return err
		}
		buffer = pack[:0]
	}
	c.Revision = max(c.Revision, revision)
	return nil
}

// readPart appends the records after end to pack, until that fills a file or has the entry until.
func (r *run) readPart(ctx context.Context, g Group, pack []byte, end tip, until raft.Index) ([]byte, tip, error) {
	for end.Index < until && len(pack) < r.partBytes {
		records, err := fetch(ctx, r.source, g, end, min(requestBytes, r.partBytes))
		if err != nil {
			return nil, end, err
		}
		for i := range records[:min(uint64(len(records)), uint64(until-end.Index))] {
			pack = appendToFile(pack, records[i].Raw, r.partBytes)
			end = tipOf(&records[i])
		}
	}
	return pack, end, nil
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
func (r *run) addPart(ctx context.Context, g Group, c *chain, end tip, records []byte) error {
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
		page.Merged = r.mergePage(ctx, g, page)
		c.Log = append(c.Log[:start], page)
	}
	return nil
}
