package archive

import (
	"cmp"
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

// maxInterruptions limits the copies that wait for one another, each with its uploads in memory.
const maxInterruptions = 3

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
	uploader  *uploader
	// uploading are the copies whose files may still be pending.
	uploading []*copiedSnapshot
	// failed has the errors of the groups in uncopied.
	failed   error
	uncopied map[string]bool
	// begun has the groups whose copy the call has started, and interrupted counts the copiers that wait for this one.
	begun       map[Group]bool
	interrupted int
}

func (b *backup) copyDue(ctx context.Context, due []dueCopy, result *Result) error {
	b.Full = false
	c := &copier{backup: b, result: result, uncopied: map[string]bool{}, begun: map[Group]bool{}}
	c.copyAll(ctx, due)
	for _, g := range due {
		if g.required && (c.uncopied[g.Name] || b.copies[g.Group] != nil) {
			result.Groups = slices.DeleteFunc(result.Groups, resultOf(g.Name))
		}
	}
	if len(b.copies) == 0 {
		c.updateErr = withoutNotHeld(c.updateErr)
	}
	return errors.Join(c.failed, c.updateErr)
}

func (c *copier) copyAll(ctx context.Context, due []dueCopy) {
	c.updatedAt = c.began
	c.uploader = c.newUploader()
	c.uploader.beside = c
	batchBegan := time.Now()
	for rest := due; len(rest) > 0; {
		before := c.updatedAt
		// After an update, only the open snapshot holds the log that a copy has yet to catch up with.
		updateDue := func() bool { return c.updatedAt.After(before) || time.Since(batchBegan) >= batchCopiesFor }
		var releases []func()
		for len(rest) > 0 {
			if g := rest[0]; !c.begun[g.Group] {
				c.begun[g.Group] = true
				releases = append(releases, c.start(ctx, g))
			}
			rest = rest[1:]
			if len(releases) >= c.uploadFiles || updateDue() {
				break
			}
		}
		c.uploader.awaitAll(ctx)
		c.collect(ctx)
		var stillDue []dueCopy
		if updateDue() {
			stillDue = c.advance(ctx)
			batchBegan = time.Now()
		}
		for _, release := range releases {
			release()
		}
		if len(rest) > 0 && !rest[0].required {
			c.interrupt(ctx, stillDue)
		}
	}
	if len(c.copies) > 0 {
		c.advance(ctx)
	}
}

// interrupt makes the copies without which a group has no backup. In a continuous archive, such a group must not wait
// for hours until the others are copied, and no other node steps in meanwhile.
func (c *copier) interrupt(ctx context.Context, due []dueCopy) {
	due = slices.DeleteFunc(due, func(g dueCopy) bool { return !g.required || c.begun[g.Group] })
	if len(due) == 0 || !c.continuous || c.interrupted == maxInterruptions {
		return
	}
	copying := c.meter.Group
	urgent := &copier{
		backup: c.backup, result: c.result, uncopied: c.uncopied, begun: c.begun, interrupted: c.interrupted + 1,
	}
	urgent.copyAll(ctx, due)
	c.failed = errors.Join(c.failed, urgent.failed)
	c.meter.Group = copying
	c.updatedAt = urgent.updatedAt
}

// start reads a copy, and begins its uploads. The caller must call release once those have ended.
func (c *copier) start(ctx context.Context, g dueCopy) (release func()) {
	copied, release, err := c.copy(ctx, g, c.uploader)
	if err != nil {
		c.fail(g.Name, err)
	} else {
		c.uploading = append(c.uploading, copied)
	}
	if g.withLog && c.Interval > 0 { // An update during the uploads would let the source trim the log.
		return release
	}
	release()
	return func() {}
}

// collect hands the copies whose files are all stored to the next update.
func (c *copier) collect(ctx context.Context) {
	c.uploading = slices.DeleteFunc(c.uploading, func(copied *copiedSnapshot) bool {
		if copied.writer.pending.running() {
			return false
		}
		if err := copied.writer.flush(ctx); err != nil {
			copied.writer.discard(ctx)
			c.fail(copied.group.Name, err)
		} else {
			c.copies[copied.group] = copied
		}
		return true
	})
}

func (c *copier) fail(group string, err error) {
	c.failed = errors.Join(c.failed, fmt.Errorf("group %q: %w", group, err))
	c.uncopied[group] = true
}

func resultOf(group string) func(GroupResult) bool {
	return func(g GroupResult) bool { return g.Name == group }
}

// advance runs an update, and adds its outcome to the result. It returns the copies that are due.
func (c *copier) advance(ctx context.Context) []dueCopy {
	copying := c.meter.Group
	defer func() { c.meter.Group = copying }()
	c.collect(ctx)
	c.updatedAt = time.Now()
	next, due, err := c.update(ctx)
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
	return due
}

// newRun returns a run with a writer of its own. If u is not nil, that stores the files.
func (b *backup) newRun(u *uploader) *run {
	r := &run{backup: b, writer: b.newWriter(b.meter)}
	r.writer.uploader = cmp.Or(u, r.writer.uploader)
	return r
}

// copy returns a copy whose files may be pending. The caller must release the source's snapshot, even after an error.
func (b *backup) copy(ctx context.Context, g dueCopy, u *uploader) (copied *copiedSnapshot, release func(), err error) {
	for range maxAttempts {
		copied, release, err = b.copyOnce(ctx, g, u)
		if !trimmed(err) {
			return copied, release, err
		}
		release()
		g.oldest = false
		if beside := u.beside; beside != nil {
			u.beside = nil // A source may take an update's reads as permission to trim the earlier entries.
			defer func() { u.beside = beside }()
		}
	}
	return nil, func() {}, fmt.Errorf("the log is trimmed faster than it can be copied: %w", err)
}

// copyOnce leaves no files if it fails.
func (b *backup) copyOnce(ctx context.Context, g dueCopy, u *uploader) (_ *copiedSnapshot, release func(), err error) {
	release = func() {}
	open := b.source.Snapshot
	if source, ok := b.source.(retainingSource); ok && g.oldest {
		open = source.OldestSnapshot
	}
	s, err := open(ctx, g.Name)
	if err != nil {
		return nil, release, fmt.Errorf("taking a snapshot: %w", err)
	}
	if s.Close != nil {
		release = s.Close
	}
	r := b.newRun(u)
	copied, err := r.copyState(ctx, g, s)
	if err == nil && g.withLog && u.beside != nil {
		err = u.beside.catchUp(ctx, g, copied.chain)
	}
	if err != nil {
		r.writer.discard(ctx)
		return nil, release, err
	}
	copied.required = g.required
	return copied, release, nil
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
		if err := c.extendCopy(ctx, c.uploader, copied, g.GroupState, goal); trimmed(err) {
			return err
		}
	}
	return nil
}

// extendCopy extends a copy's chain to a goal, and waits for the files. The chain stays valid after an error.
func (b *backup) extendCopy(ctx context.Context, u *uploader, c *chain, state, goal GroupState) error {
	r, before := b.newRun(u), c.clone()
	err := r.copyLog(ctx, c, state, goal.Commit, goal.Revision)
	if failure := r.writer.flush(ctx); failure != nil {
		*c = *before
		return failure
	}
	return err
}
