package controller

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"path"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/internal/offline/rebuild"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/snapshot"
)

// This file recovers one placed group on a running node (docs/internals/adr/0012). The node copies its replica to
// the staging directory, under a new group ID. A write to the catalog is the commit point: it drops the old group and
// records the new one. The node then opens the new group as usual, and finds the copy.

// RecoverGroupOptions are the settings of [Loop.RecoverGroup].
type RecoverGroupOptions struct {
	// Name is that of a group with a fixed number of replicas, of which this node holds one. Required.
	Name string
	// AcceptLoss confirms that the writes which this node's replica lacks are given up. Without it, RecoverGroup
	// changes nothing, and its error describes what would be lost.
	AcceptLoss bool
	// Begin is as in [model.RestoreOptions].
	Begin model.BeginFunc
}

// RecoverGroup restarts one group that has lost its majority for good, from this node's replica. The cluster's ID
// and its other groups are not affected. The group keeps its name and gets a new ID, which RecoverGroup returns.
// The old replicas fail with ErrGroupDropped, also on nodes that return. This node's program opens the new group
// as after [Loop.CreateGroup], and the cluster then copies it to other nodes.
//
// RecoverGroup needs a quorum of the catalog, and space for a second copy of the replica. It blocks while it writes
// that copy. It refuses a group whose majority has answered within ten election timeouts. Afterwards the cluster
// refuses nodes of releases that lack this method.
//
// After ErrUncertain, a read of the cluster shows whether the group has a new ID. After any other error, such as
// ErrNoGroup or ErrNoCatalog, nothing was done.
func (c *Loop) RecoverGroup(ctx context.Context, opts RecoverGroupOptions) (raft.GroupID, error) {
	id, err := c.recoverGroup(ctx, opts)
	if err != nil {
		return 0, fmt.Errorf("node: recovering group %q: %w", opts.Name, err)
	}
	return id, nil
}

func (c *Loop) recoverGroup(ctx context.Context, opts RecoverGroupOptions) (raft.GroupID, error) {
	n := c.node
	if !c.recovering.TryLock() {
		return 0, errors.New("this node is recovering a group already; wait for that")
	}
	defer c.recovering.Unlock()
	s, err := c.readGroups(ctx)
	if err != nil {
		return 0, err
	}
	r, missing, err := c.survivor(s, opts.Name)
	if err != nil {
		return 0, err
	}
	tip := r.Ledger.Tip()
	if !opts.AcceptLoss {
		return 0, fmt.Errorf("the replica on %s ends with entry %v of %s, and later writes that only %q have "+
			"would be lost; if those nodes can't return, confirm with --accept-loss (AcceptLoss)",
			n.ID(), tip.ID, time.Unix(0, tip.Time).UTC().Format(time.RFC3339), missing)
	}
	command := &catalog.Recover{
		Group: r.ID(), Since: s.Placed(r.ID()).At, Node: n.ID(), Request: rand.Uint64() | 1,
	}
	// As in a new group, the ID comes from the clock.
	command.ID = max(s.LastID+1, raft.GroupID(n.Opts.Clock.Wall()/int64(time.Millisecond)))
	for s.IsTaken(command.ID) {
		command.ID++
	}
	c.removeStaged(s)
	staged := c.stagingDir(stagedName(command.Group, command.ID))
	if err := c.stage(ctx, r, tip, opts.Begin, command, staged); err != nil {
		return 0, err
	}
	sent := false
	err = c.writeCatalog(ctx, func(s *catalog.State) (catalog.Command, error) {
		if !sent {
			// The majority may have returned during the copy, and acknowledged more writes.
			if _, _, err := c.survivor(s, opts.Name); err != nil || r.Ledger.Last() != tip.ID {
				return catalog.Command{}, errors.Join(errors.New("the group has changed during the copy"), err)
			}
			command.Unreachable = s.Avoided(c.proposer(), nil)
			sent = true
		}
		return catalog.Command{Recover: command}, nil
	})
	switch {
	case err == nil:
		r.Log.Warn("the group was recovered from this replica",
			"id", command.ID, "last", tip.ID.String(), "missing", missing)
	case !errors.Is(err, config.ErrUncertain):
		err = errors.Join(err, n.Opts.FS.RemoveAll(staged))
	}
	return command.ID, err
}

// survivor returns this node's replica of a group that may be recovered, and the voters that are lost.
func (c *Loop) survivor(s *catalog.State, name string) (r *replica.Replica, missing []raft.NodeID, err error) {
	n := c.node
	g := s.Named(name)
	switch {
	case g == nil || g.Dropped:
		return nil, nil, ErrNoGroup
	case g.Everywhere():
		return nil, nil, errors.New("it is on all nodes, so it can't be recovered alone; " + config.LostMajorityAdvice)
	case s.Placed(g.ID) == nil:
		return nil, nil, errors.New("it has not started; start its nodes, or drop it")
	}
	r = n.Replica(g.ID)
	if r == nil || r.ClosedError() != nil || r.Ledger.Last().Index == 0 {
		return nil, nil, fmt.Errorf("%s has none of its data; recover it on one of %q, or restore a backup",
			n.ID(), g.Members.Voters())
	}
	members := r.Members().Configuration
	alive := func(id raft.NodeID) bool { return id == n.ID() || n.Links.IsAlive(id) }
	// A replica that was down while the group moved knows only former members, and the catalog knows better.
	outdated := r.Members().ID.Index < g.At && !members.Equal(g.Members)
	if r.Role().Leader != raft.None || HasQuorum(members, alive) || (outdated && g.HasMajority(alive)) {
		return nil, nil, fmt.Errorf("a majority of %q is running, or has been silent for less than %v",
			g.Members.Voters(), config.LostAfterTimeouts*n.Opts.ElectionTimeout)
	}
	// A member that has just stopped may be back soon.
	if err := c.checkProtocols(s, config.ProtocolVersion); err != nil {
		return nil, nil, err
	}
	return r, slices.DeleteFunc(g.Members.Voters(), alive), nil
}

// stagedName returns the name of a complete copy in the staging directory.
func stagedName(old, id raft.GroupID) string { return fmt.Sprintf(stagedFormat, old, id) }

const (
	stagedFormat = "group-%016x-%016x"
	// stagedTemp is the name of a copy that is being written.
	stagedTemp = "group.tmp"
)

func (c *Loop) stagingDir(name string) string {
	return path.Join(c.node.Opts.Dir, datadir.StagingDir, name)
}

// stage durably copies a replica up to tip, and makes this node its only member. It completes the command.
func (c *Loop) stage(
	ctx context.Context, r *replica.Replica, tip ledger.Tip, begin model.BeginFunc,
	command *catalog.Recover, dir string,
) error {
	n := c.node
	group := datadir.Group(r.HeldGroup())
	start := NewTimeline(n.Opts.Clock, false, begin)
	first, err := start.Follow(group, max(tip.ID.Term, r.Role().Term), tip.Time)
	if err != nil {
		return err
	}
	export, err := r.Group().Export(ctx)
	if err != nil {
		return err
	}
	defer export.Close()
	group.ID = command.ID
	data := &rebuild.Replica{
		Group: group, Base: r.Ledger.Base(), Files: replica.AgeFiles(n.Directory(), group.ID, export.Ages()),
	}
	data.Records = &exportedRecords{
		export: export, segmentSize: group.SegmentSize, tip: rebuild.TipOf(data.Base), last: tip.ID,
	}
	snapshot, err := export.OldestSnapshot(0)
	switch {
	case err != nil:
		return err
	case snapshot != nil:
		defer snapshot.Close()
		data.Snapshot = snapshot
		data.SnapshotAt = snapshot.Base().ID
	case group.Machine && data.Base.ID.Index > 0:
		return errors.New("this replica has no intact snapshot; try another node, or restore a backup")
	}

	d := n.rebuilder()
	temp := c.stagingDir(stagedTemp)
	cut := rebuild.Cut{After: tip.ID.Index, First: first, Members: c.State().Node(n.ID()).Alone()}
	_, err = d.Build(ctx, temp, data, rebuild.FirstEngineEpoch)
	if err == nil {
		command.Last, err = d.BeginAt(temp, group, start, cut)
	}
	if err == nil {
		err = rebuild.Move(n.Opts.FS, temp, dir)
	}
	if err == nil {
		err = n.Opts.FS.SyncDir(n.Opts.Dir)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("copying the replica to %s: %w", temp, err), n.Opts.FS.RemoveAll(temp))
	}
	return nil
}

// exportedRecords yields the records of a log after tip, up to last.
type exportedRecords struct {
	export      snapshot.Export
	segmentSize uint64
	tip         ledger.Tip
	last        raft.EntryID
}

// Next returns the next verified records, or io.EOF.
func (e *exportedRecords) Next() ([]byte, error) {
	if e.tip.ID == e.last {
		return nil, io.EOF
	}
	raw, err := e.export.Records(e.tip.ID, e.last, config.MaxAppendBytes)
	if err == nil {
		_, e.tip, err = ledger.VerifyCopy(e.tip, raw, e.segmentSize)
	}
	return raw, err
}

// stagedCopies returns the IDs of the groups that have a complete copy, each with the ID of the group it replaces.
func (c *Loop) stagedCopies() (map[raft.GroupID]raft.GroupID, error) {
	names, err := c.node.Opts.FS.List(c.stagingDir(""))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	copies := map[raft.GroupID]raft.GroupID{}
	for _, name := range names {
		var old, id raft.GroupID
		if _, err := fmt.Sscanf(name, stagedFormat, &old, &id); err == nil {
			copies[id] = old
		}
	}
	return copies, err
}

// removeStaged deletes the copies that a crash has left and that can't become a group any more. c.recovering is
// held. A failure only wastes space until the next call.
func (c *Loop) removeStaged(s *catalog.State) {
	files := c.node.Opts.FS
	copies, err := c.stagedCopies()
	if copies != nil {
		err = errors.Join(err, files.RemoveAll(c.stagingDir(stagedTemp)))
	}
	for id, old := range copies {
		// While the old group exists, the write of an earlier attempt may still be committed.
		if s.IsDropped(catalog.Definition{ID: old}) && s.Placed(id) == nil {
			err = errors.Join(err, files.RemoveAll(c.stagingDir(stagedName(old, id))))
		}
	}
	if err != nil {
		c.node.Opts.Logger.Warn("the files of an interrupted recovery can't be deleted", "err", err)
	}
}

// adoptRecovered moves the copy of a recovered or restored group into place, if this node has one. The groups are
// locked.
func (c *Loop) adoptRecovered(g model.HeldGroup) error {
	n := c.node
	if !n.identity.ClusterFile().CreatedAtRunTime(g.ID) {
		return nil
	}
	if err := n.GroupLoader.beginLoaded(g); err != nil {
		return err
	}
	copies, err := c.stagedCopies()
	old, staged := copies[g.ID]
	if err != nil || !staged {
		return err
	}
	// The node file comes first. After a crash the copy is then found again, whereas a replica that the node file
	// lacks would be taken for a new one.
	held, err := n.identity.HoldsGroup(g)
	if err == nil && !held {
		err = n.identity.RecordGroup(g)
	}
	if err != nil {
		return err
	}
	n.GroupLoader.begun.Delete(g.ID)
	return rebuild.Move(n.Opts.FS, c.stagingDir(stagedName(old, g.ID)), n.GroupDir(g.ID))
}

// formerVoterTimeouts is for how many ElectionTimeouts after its start a node lets placed groups wait for the catalog.
const formerVoterTimeouts = 10

// MayHaveBeenRecovered reports whether a message asks for a vote in a placed group before this process has read the
// catalog. Voters that return together could otherwise serve a group that was recovered without them. The wait is
// bounded, because groups must also start while the catalog has no quorum. Raft loop.
func (n *Controller) MayHaveBeenRecovered(group raft.GroupID, m *raft.Message) bool {
	if (m.Type != raft.MsgPreVote && m.Type != raft.MsgVote) || n.Opts.Voters == 0 || n.Catalog.current.Load() {
		return false
	}
	placement := n.identity.ClusterFile().Group(group).Placement
	starting := n.CurrentTick() < uint64(formerVoterTimeouts*n.Opts.ElectionTimeout/n.Opts.TickInterval)
	return starting && placement != nil && placement.Replicas > 0
}
