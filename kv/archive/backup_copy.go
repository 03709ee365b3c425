package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// A snapshot or a new chain can take long to copy. So an update only notes that one is due, the copy is made between
// updates, and a later update adds it to the manifest. The logs stay up to date meanwhile, and a conflict with another
// writer repeats no copy.

// batchCopiesFor is how long copies are collected for one update, so that many small groups don't need one each.
const batchCopiesFor = time.Second

// dueCopy is a group that needs a new snapshot or, if withLog is set, a new chain.
type dueCopy struct {
	GroupState
	withLog bool
	// required means that the group does not count as backed up without the copy.
	required bool
	// oldest asks for the earliest state that the source has.
	oldest bool
}

// retainingSource is a Source that can also provide the earliest state that its log continues.
type retainingSource interface {
	OldestSnapshot(ctx context.Context, group string) (*Snapshot, error)
}

// copier makes the copies that the first update of a call has found due, and completes that update's result.
type copier struct {
	*backup
	result *Result
	// updatedAt is when the last update began, and updateErr is its error.
	updatedAt time.Time
	updateErr error
}

func (b *backup) copyDue(ctx context.Context, due []dueCopy, result *Result) (failed error) {
	b.Full = false
	c := &copier{backup: b, result: result, updatedAt: b.began}
	uncopied := map[string]bool{}
	batchBegan := time.Now()
	for _, g := range due {
		before := c.updatedAt
		release, err := b.copy(ctx, g, c)
		if err != nil {
			failed = errors.Join(failed, fmt.Errorf("group %q: %w", g.Name, err))
			uncopied[g.Name] = true
		}
		// After an update, only the open snapshot holds the log that the copy has yet to catch up with.
		if c.updatedAt.After(before) || time.Since(batchBegan) >= batchCopiesFor {
			c.advance(ctx)
			batchBegan = time.Now()
		}
		release()
	}
	if len(b.copies) > 0 {
		c.advance(ctx)
	}
	for _, g := range due {
		if g.required && (uncopied[g.Name] || b.copies[g.Group] != nil) {
			result.Groups = slices.DeleteFunc(result.Groups, resultOf(g.Name))
		}
	}
	if len(b.copies) == 0 {
		c.updateErr = withoutNotHeld(c.updateErr)
	}
	return errors.Join(failed, c.updateErr)
}

func resultOf(group string) func(GroupResult) bool {
	return func(g GroupResult) bool { return g.Name == group }
}

// advance runs an update, and adds its outcome to the result.
func (c *copier) advance(ctx context.Context) {
	copying := c.meter.Group
	defer func() { c.meter.Group = copying }()
	c.updatedAt = time.Now()
	next, _, err := c.update(ctx)
	c.updateErr = err
	complete := true
	for i, before := range c.result.Groups {
		j := slices.IndexFunc(next.Groups, resultOf(before.Name))
		if j < 0 || (next.Groups[j].Gap && !next.Groups[j].Full) {
			complete = false
			continue
		}
		now := next.Groups[j]
		now.Full = now.Full || before.Full
		now.Gap = now.Gap || before.Gap
		c.result.Groups[i] = now
	}
	c.result.Unconfirmed = c.result.Unconfirmed || next.Unconfirmed
	if complete {
		c.result.Time = next.Time
	}
}

// putAndAdvance stores a file, and runs the updates that become due meanwhile. It is the upload that gets another
// goroutine, because a Source is not safe for concurrent use.
func (c *copier) putAndAdvance(ctx context.Context, name string, data []byte) error {
	done := make(chan error, 1)
	go func() { done <- c.put(ctx, name, data) }()
	for {
		select {
		case err := <-done:
			return err
		case <-time.After(c.Interval - time.Since(c.updatedAt)):
			c.advance(ctx)
		}
	}
}

// newRun returns a run with a writer of its own. If beside is not nil, that updates the logs during the uploads.
func (b *backup) newRun(beside *copier) *run {
	r := &run{backup: b, writer: b.newWriter(b.meter)}
	if beside != nil && b.Interval > 0 {
		r.writer.store = beside.putAndAdvance
	}
	return r
}

// copy adds to b.copies. The caller must release the source's snapshot, even after an error.
func (b *backup) copy(ctx context.Context, g dueCopy, beside *copier) (release func(), err error) {
	for range maxAttempts {
		release, err = b.copyOnce(ctx, g, beside)
		if !trimmed(err) {
			return release, err
		}
		release()
		g.oldest = false
		beside = nil // A source may take an update's reads as permission to trim the earlier entries.
	}
	return func() {}, fmt.Errorf("the log is trimmed faster than it can be copied: %w", err)
}

// copyOnce leaves no files if it fails.
func (b *backup) copyOnce(ctx context.Context, g dueCopy, beside *copier) (release func(), err error) {
	release = func() {}
	open := b.source.Snapshot
	if source, ok := b.source.(retainingSource); ok && g.oldest {
		open = source.OldestSnapshot
	}
	s, err := open(ctx, g.Name)
	if err != nil {
		return release, fmt.Errorf("taking a snapshot: %w", err)
	}
	if s.Close != nil {
		release = s.Close
	}
	r := b.newRun(beside)
	copied, err := r.copyState(ctx, g, s)
	if err == nil && g.withLog && beside != nil {
		err = beside.catchUp(ctx, g, copied.chain)
	}
	if err != nil {
		r.writer.discard(ctx)
		return release, err
	}
	copied.required = g.required
	b.copies[g.Group] = copied
	return release, nil
}

// copyState copies a snapshot, and optionally the log that makes it a chain.
func (r *run) copyState(ctx context.Context, g dueCopy, s *Snapshot) (*copiedSnapshot, error) {
	copied, err := r.writer.copySnapshot(ctx, g.Group, s)
	if err != nil || !g.withLog {
		return copied, err
	}
	copied.chain = &chain{End: baseOf(s.LogBase).tip}
	err = r.copyLog(ctx, copied.chain, g.GroupState, max(s.Base.ID.Index, g.Commit), max(s.Revision, g.Revision))
	if err != nil {
		return nil, err
	}
	return copied, copied.chain.addCheckpoint(copied)
}

// catchUp copies the entries that updates have archived during a copy, so that little is left for the update that
// adds it. That update also tries again after a failure of the storage.
func (c *copier) catchUp(ctx context.Context, g dueCopy, copied *chain) error {
	for range maxAttempts {
		goal := c.goals[g.Group]
		if err := c.newRun(c).copyLog(ctx, copied, g.GroupState, goal.Commit, goal.Revision); trimmed(err) {
			return err
		}
	}
	return nil
}
