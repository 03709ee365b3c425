package archiver

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/internal/store/export"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/node"
)

// snapshotWait is how long a run of the archiver waits for a replica to write a snapshot.
const snapshotWait = time.Second

// errSnapshotPending postpones a snapshot to a later run. A large one takes longer to write than the
// log may stay unarchived.
var errSnapshotPending = errors.New("the snapshot is still being written")

// withoutPostponed removes the errors of groups that a later run or another node backs up, or that are gone.
func withoutPostponed(err error) (rest error) {
	postponed := []error{errSnapshotPending, archive.ErrNotHeld, node.ErrGroupDropped}
	if !slices.ContainsFunc(postponed, func(target error) bool { return errors.Is(err, target) }) {
		return err
	}
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		for _, err := range joined.Unwrap() {
			rest = errors.Join(rest, withoutPostponed(err))
		}
		return rest
	}
	return withoutPostponed(errors.Unwrap(err))
}

// pendingSnapshot is a snapshot that is prepared in the background, with a hold of its own on the log.
type pendingSnapshot struct {
	// snapshot and err are set when done is closed.
	done     chan struct{}
	snapshot *archive.Snapshot
	err      error
	cancel   context.CancelFunc
}

func (p *pendingSnapshot) discard() {
	p.cancel()
	<-p.done
	if p.err == nil {
		p.snapshot.Close()
	}
}

// runSource is the source of one run of the archiver.
type runSource struct {
	heirSource
	described bool
	// dropsDue is when a run that is still under way next lets backUpDropped work, or zero for never.
	dropsDue time.Time
	// assigned are the groups that fall to this node, and copying those of them that it can read.
	assigned []node.GroupID
	copying  atomic.Pointer[[]node.GroupID]
	// cluster is the last result of Describe.
	cluster archive.Cluster
}

// replica returns the replica of a group that Describe has reported without an error, or nil if the
// group has left this node since.
func (s *runSource) replica(name string) *replica.Group {
	i := slices.IndexFunc(s.Groups, func(g export.Group) bool { return g.Name == name && g.Replica != nil })
	if i < 0 {
		return nil
	}
	return s.Groups[i].Replica
}

// Describe is called again while a snapshot is copied. The archive advances meanwhile, which the
// metrics and the holds should reflect.
func (s *runSource) Describe(ctx context.Context) (archive.Cluster, error) {
	if s.described {
		if a := s.archiver; !s.dropsDue.IsZero() && time.Now().After(s.dropsDue) && a.isOwnerSettled() {
			a.backUpDropped(ctx) // The copy may take hours.
			s.dropsDue = time.Now().Add(a.opts.Interval)
		}
		_ = s.archiver.follow(ctx) // the run reports an archive that can't be read
		s.archiver.moveHolds()
		s.AddOpened(s.archiver.host.Groups())
		if err := s.assign(ctx); err != nil {
			return archive.Cluster{}, err
		}
	}
	s.described = true
	c, err := s.describeAssigned(ctx, nil)
	s.cluster = c
	var copying []node.GroupID
	for _, g := range c.Groups {
		if g.Err == nil {
			copying = append(copying, g.ID)
		}
	}
	s.copying.Store(&copying)
	return c, err
}

func (s *runSource) describeAssigned(ctx context.Context, except map[node.GroupID]bool) (archive.Cluster, error) {
	s.Skip = func(id node.GroupID) bool { return except[id] || !slices.Contains(s.assigned, id) }
	c, err := s.Source.Describe(ctx)
	c.Writer = string(s.Node.ID())
	for i, g := range c.Groups {
		// Another node steps in for such a group. If none does, the group is reported as overdue.
		if g.Err != nil && g.Placement != nil && s.isMoving(g.ID) {
			c.Groups[i].Err = archive.ErrNotHeld
		}
	}
	return c, err
}

// isMoving reports whether a replica is arriving at this node, or leaving it.
func (s *runSource) isMoving(id node.GroupID) bool {
	i := slices.IndexFunc(s.Groups, func(g export.Group) bool { return g.ID == id })
	if i < 0 || s.Groups[i].Err != nil {
		return false
	}
	g := s.Groups[i].Replica
	if g == nil || g.Removed() || errors.Is(g.Role().Err, node.ErrGroupDropped) {
		return true
	}
	self, member := g.Self()
	return !member || self.Promote || self.Leaves || (self.WasVoter && !self.Voter)
}

// Snapshot does not wait long, unless this may be the first backup, which needs all snapshots at once.
func (s *runSource) Snapshot(ctx context.Context, group string) (*archive.Snapshot, error) {
	a := s.archiver
	replica := s.replica(group)
	if replica == nil {
		return nil, node.ErrGroupDropped
	}
	if ends, _ := s.Restored(); ends == nil && a.state.Last.Load() == 0 {
		a.copiedAll = true
		return s.Source.Snapshot(ctx, group)
	}
	p := a.pending[replica.ID()]
	if p == nil {
		ctx, cancel := context.WithCancel(a.open) // A later run collects it.
		p = &pendingSnapshot{done: make(chan struct{}), cancel: cancel}
		a.pending[replica.ID()] = p
		source, _ := export.OfReplica(replica)
		a.tasks.Go(func() { p.prepare(ctx, source, group) })
	}
	select {
	case <-p.done:
		delete(a.pending, replica.ID())
		return p.snapshot, p.err
	case <-time.After(snapshotWait):
		return nil, errSnapshotPending
	}
}

// prepare takes ownership of the source.
func (p *pendingSnapshot) prepare(ctx context.Context, source *export.Source, group string) {
	defer close(p.done)
	defer p.cancel()
	if p.snapshot, p.err = source.Snapshot(ctx, group); p.err != nil {
		source.Close()
		return
	}
	closeFile := p.snapshot.Close
	p.snapshot.Close = func() {
		source.Close()
		if closeFile != nil {
			closeFile()
		}
	}
}
