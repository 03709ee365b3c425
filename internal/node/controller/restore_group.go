package controller

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/offline/rebuild"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file restores one group on a running cluster (docs/internals/adr/0023). The host reads the archive. The node
// keeps the data in the staging directory, and registers its replica. Once the catalog has fixed the group's members,
// the node adds the first entries, and opens the group as it does a recovered one.

// GroupLoader has the methods that package restorer calls. Any goroutine.
type GroupLoader struct {
	node *Controller
	// loaded has the IDs of the groups whose data is in loadedFormat.
	loaded sync.Map
	// begun has the IDs of the groups whose data has its first entries, and has yet to be moved into place.
	begun sync.Map
	// replacing has the requests of this process's calls that replace a group.
	replacing sync.Map
	// planned are the groups that this node's restore of the cluster postpones. Joiner only.
	planned []catalog.Restore
	// archived is nil until the node knows the groups of its cluster's restore.
	archived atomic.Pointer[archivedGroups]
	// marked is set while the node has postponedFile.
	marked atomic.Bool
	// obstacle is why a restored group can't be recorded, or nil.
	obstacle atomic.Pointer[string]
	// interrupted is set once this node's restore of the cluster has failed after it changed the logs.
	interrupted atomic.Bool
}

// The names of a group's data in the staging directory, while it is written and once it is durable.
const (
	loadingFormat = "loading-%016x"
	loadedFormat  = "loaded-%016x"
)

func (l *GroupLoader) dir(format string, id raft.GroupID) string {
	return l.node.Catalog.stagingDir(fmt.Sprintf(format, id))
}

// Open finds what an earlier process has left.
func (l *GroupLoader) Open() error {
	if l.node.Timeline() != 0 && l.node.Opts.Restore != nil {
		l.node.Catalog.Demand() // A node that was restored by hand is then its only founder; see mayHavePostponed.
	}
	files := l.node.Opts.FS
	names, err := files.List(l.node.Catalog.stagingDir(""))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, name := range names {
		var id, old raft.GroupID
		if _, mismatch := fmt.Sscanf(name, stagedFormat, &old, &id); mismatch == nil && old == id {
			l.begun.Store(id, true)
		} else if _, mismatch := fmt.Sscanf(name, loadedFormat, &id); mismatch == nil {
			l.loaded.Store(id, true)
		} else if _, mismatch := fmt.Sscanf(name, loadingFormat, &id); mismatch == nil {
			err = errors.Join(err, files.RemoveAll(l.dir(loadingFormat, id)))
		} else if name == postponedFile && l.node.Timeline() == 0 { // The restore has not committed.
			err = errors.Join(err, l.removeMark(), files.SyncDir(l.node.Catalog.stagingDir("")))
		} else if name == postponedFile {
			l.marked.Store(true)
			l.node.Catalog.Demand()
		}
	}
	return err
}

// State returns the catalog, which is empty until this process has read it. It must not be modified.
func (l *GroupLoader) State() *catalog.State { return l.node.Catalog.State() }

// Check returns why no group can be restored under a name now, or nil.
func (l *GroupLoader) Check(ctx context.Context, name string) error {
	c := l.node.Catalog
	s, err := c.readGroups(ctx)
	if err != nil {
		return err
	}
	if g := s.Named(name); g != nil && !g.Dropped {
		return ErrGroupExists
	}
	return c.checkProtocols(s, config.ProtocolVersion)
}

// CheckRestore returns the error with which Create, or the replacement of present if that is not 0, would be refused
// now. It changes nothing.
func (l *GroupLoader) CheckRestore(
	ctx context.Context, g model.NewGroup, source catalog.Source, present raft.GroupID,
	trustClock bool, begin model.BeginFunc, further [][]byte,
) error {
	s, err := l.node.Catalog.readGroups(ctx)
	if err != nil {
		return err
	}
	if begin, _, err = l.planCommands(begin, further); err != nil {
		return err
	}
	source.Replaces = present
	if err := l.chooseFirst(&source, datadir.Group{Name: g.Name, Machine: g.Machine}, trustClock, begin); err != nil {
		return err
	}
	command, err := l.restoreCommand(s, g, source, rand.Uint64()|1)
	if err != nil {
		return err
	}
	return s.Try(command)
}

// restoreCommand returns the command that records a waiting group.
func (l *GroupLoader) restoreCommand(
	s *catalog.State, g model.NewGroup, source catalog.Source, request uint64,
) (catalog.Command, error) {
	c := l.node.Catalog
	if source.Replaces != 0 {
		present := s.Created(source.Replaces)
		// Otherwise an earlier attempt has succeeded, and this one does nothing.
		if staged := s.Replacement(source.Replaces); staged == nil || staged.Request != request {
			if err := l.checkReplace(s, present); err != nil {
				return catalog.Command{}, err
			}
		}
		// An operator may have chosen the nodes. On the same ones, no failure stops the new group but spares the old.
		voters := s.HostingVoters(present)
		g.Nodes = voters[:min(len(voters), g.Replicas)]
	} else if err := c.checkProtocols(s, config.ProtocolVersion); err != nil {
		return catalog.Command{}, err
	}
	command, err := c.createCommand(s, g, request)
	if err != nil {
		return catalog.Command{}, err
	}
	return catalog.Command{Restore: &catalog.Restore{Create: *command.Create, Source: source}}, nil
}

// Create records a group that begins with a source, the commands of begin, and further ones.
func (l *GroupLoader) Create(
	ctx context.Context, g model.NewGroup, source catalog.Source,
	trustClock bool, begin model.BeginFunc, further [][]byte,
) (raft.GroupID, error) {
	c := l.node.Catalog
	begin, parts, err := l.planCommands(begin, further)
	if err != nil {
		return 0, err
	}
	upload, err := l.upload(ctx, parts)
	if err != nil {
		return 0, err
	}
	if err := l.chooseFirst(&source, datadir.Group{Name: g.Name, Machine: g.Machine}, trustClock, begin); err != nil {
		return 0, err
	}
	request := rand.Uint64() | 1
	err = c.writeGroups(ctx, func(s *catalog.State) (catalog.Command, error) {
		command, err := l.restoreCommand(s, g, source, request)
		if err == nil {
			command.Restore.Upload = upload
		}
		return command, err
	})
	if err != nil {
		return 0, err
	}
	if created := c.State().Named(g.Name); created != nil && created.Request == request {
		return created.ID, nil
	}
	return 0, config.Uncertain(config.ErrGroupDropped)
}

// chooseFirst sets the first entries of a single group's source.
func (l *GroupLoader) chooseFirst(
	source *catalog.Source, g datadir.Group, trustClock bool, begin model.BeginFunc,
) error {
	start := NewTimeline(l.node.Opts.Clock, trustClock, begin)
	// Configurations before the timeline would count as empty. Its first term may have other entries on a lost founder.
	start.Term = max(start.Term, l.node.Timeline()+1)
	if err := followSource(&start, source, g); err != nil {
		return err
	}
	beginSource(start, source)
	return nil
}

// followSource makes a timeline begin after a source's last entry, and sets the source's first commands.
func followSource(start *rebuild.Timeline, source *catalog.Source, g datadir.Group) error {
	first, err := start.Follow(g, source.Last.Term, int64(source.Written))
	source.Format = first.Format
	source.Command = string(first.Body)
	source.Before = nil
	for _, command := range first.Before {
		source.Before = append(source.Before, string(command))
	}
	return err
}

// beginSource sets the term and the time of a source's first entries, once the timeline follows all its groups.
func beginSource(start rebuild.Timeline, source *catalog.Source) {
	source.Term = start.Term
	source.Now = uint64(start.Now.UnixNano())
}

// Abandon drops a group unless it has started.
func (l *GroupLoader) Abandon(ctx context.Context, id raft.GroupID) error {
	return l.node.Catalog.writeCatalog(ctx, func(*catalog.State) (catalog.Command, error) {
		return catalog.Command{Abandon: id}, nil
	})
}

// maxReplyGroups keeps a command within an entry of the catalog.
const maxReplyGroups = 1024

// Reply records this node's answer about some waiting groups.
func (l *GroupLoader) Reply(ctx context.Context, why catalog.Obstacle, reason string, groups []raft.GroupID) error {
	reason = reason[:min(len(reason), catalog.MaxReasonBytes)]
	answer := catalog.Answer{Node: l.node.ID(), Obstacle: why, Reason: reason}
	for some := range slices.Chunk(groups, maxReplyGroups) {
		err := l.node.Catalog.writeCatalog(ctx, func(*catalog.State) (catalog.Command, error) {
			return catalog.Command{Reply: &catalog.Reply{Answer: answer, Groups: some}}, nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// IsLoaded reports whether the node has a group's data, and has not opened the group yet.
func (l *GroupLoader) IsLoaded(id raft.GroupID) bool {
	_, loaded := l.loaded.Load(id)
	return loaded
}

// Load durably stores the data of a waiting group. The node then registers its replica.
//
// The caller must not open the group until Load has returned. An empty replica could otherwise vote, and then be
// replaced by the loaded one, which knows nothing of that.
func (l *GroupLoader) Load(ctx context.Context, g *catalog.Group, data model.ReplicaData) error {
	n := l.node
	data.Group = model.HeldGroup(g.Definition)
	temp := l.dir(loadingFormat, g.ID)
	tip, err := n.rebuilder().Build(ctx, temp, ContentOf(&data, n.Directory()), rebuild.FirstEngineEpoch)
	if err == nil && tip.ID != g.Source.Last { // The first replicas must have the same log.
		err = fmt.Errorf("the archived log ends with entry %v, expected %v", tip.ID, g.Source.Last)
	}
	if err == nil {
		err = errors.Join(rebuild.Move(n.Opts.FS, temp, l.dir(loadedFormat, g.ID)), n.Opts.FS.SyncDir(n.Opts.Dir))
	}
	if err != nil {
		return errors.Join(err, n.Opts.FS.RemoveAll(temp), l.remove(g.ID))
	}
	l.loaded.Store(g.ID, true)
	n.Catalog.Notify()
	return nil
}

// remove deletes a group's data. It goes by way of the temporary name, so that a crash leaves no part of it as loaded.
func (l *GroupLoader) remove(id raft.GroupID) error {
	files, temp := l.node.Opts.FS, l.dir(loadingFormat, id)
	dirs := []string{l.dir(loadedFormat, id)}
	// A group in the node file needs its data, because it is opened once more before it is retired.
	if !slices.ContainsFunc(l.node.identity.HeldGroups(), func(g model.HeldGroup) bool { return g.ID == id }) {
		dirs = append(dirs, l.node.Catalog.stagingDir(stagedName(id, id)))
	}
	for _, dir := range dirs {
		if err := files.RemoveAll(temp); err != nil {
			return err
		}
		if err := rebuild.Move(files, dir, temp); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	l.loaded.Delete(id)
	l.begun.Delete(id)
	return files.RemoveAll(temp)
}

// registerLoaded registers the waiting groups that this node has loaded, and deletes the data that it no longer needs.
//
// While a group waits, its data stays even if the group is planned elsewhere. The group may come back, and the
// registration would then count again.
func (c *Loop) registerLoaded(s *catalog.State) {
	n := c.node
	var ids []raft.GroupID
	for id := range n.GroupLoader.loaded.Range {
		ids = append(ids, id.(raft.GroupID))
	}
	for id := range n.GroupLoader.begun.Range { // A full disk can keep a group closed until it has moved elsewhere.
		ids = append(ids, id.(raft.GroupID))
	}
	slices.Sort(ids)
	for _, id := range ids {
		switch g := s.Created(id); {
		case g.Waits() && g.Claim(n.ID()) == 0:
			registration := catalog.Claim{Node: n.ID(), Number: catalog.Loaded}
			c.commands = append(c.commands, catalog.Command{
				Register: &catalog.Register{Definition: g.Definition, Claim: registration},
			})
		case g.Waits():
		case g == nil || g.Dropped || !s.Places(g, n.ID()):
			c.withFiles(func() error { return c.node.TryWithGroupsLocked(func() error { return n.GroupLoader.remove(id) }) })
		}
	}
}

// answerForLostNodes keeps waiting groups from waiting for a node that is down. It runs on the catalog's leader.
func (c *Loop) answerForLostNodes(s *catalog.State) {
	for i := range s.Groups {
		g := &s.Groups[i]
		if !g.Waits() {
			continue
		}
		c.wakeBy(c.after(c.node.Opts.ElectionTimeout))
		for _, m := range g.Members.Members {
			answered := g.Claim(m.ID) != 0 || g.Refusal(m.ID) != nil // A node without room has none when it returns.
			if answered || m.ID == c.node.ID() || c.node.Links.IsAlive(m.ID) {
				continue
			}
			down := catalog.Answer{Node: m.ID, Obstacle: catalog.Failing, Reason: "it is unreachable"}
			c.commands = append(c.commands, catalog.Command{
				Reply: &catalog.Reply{Answer: down, Groups: []raft.GroupID{g.ID}},
			})
		}
	}
}

// beginLoaded adds the first entries to a group's loaded data, which makes it a complete copy. The groups are locked.
func (l *GroupLoader) beginLoaded(held model.HeldGroup) error {
	n := l.node
	s := n.Catalog.State()
	g := s.Created(held.ID)
	switch {
	case g.Waits():
		return errors.New("the group is being restored from the archive, and can't be opened yet")
	case !l.IsLoaded(held.ID):
		return nil
	case g == nil || !g.Active || g.Dropped:
		return config.ErrGroupDropped
	case s.Predecessor(g) != nil:
		return errors.New("the group can't be opened before the one that it replaces has stopped")
	}
	source := g.Source
	cut := rebuild.Cut{After: source.Last.Index, Members: source.Members, Loaded: true}
	commands, err := firstCommands(source)
	if err != nil {
		return err
	}
	if last := len(commands) - 1; last >= 0 {
		cut.First = rebuild.FirstCommand{Format: source.Format, Body: commands[last], Before: commands[:last]}
	}
	start := rebuild.Timeline{Now: time.Unix(0, int64(source.Now)), Term: source.Term}
	dir := l.dir(loadedFormat, held.ID)
	if _, err := n.rebuilder().BeginAt(dir, datadir.Group(held), start, cut); err != nil {
		return err
	}
	l.begun.Store(held.ID, true)
	err = rebuild.Move(n.Opts.FS, dir, n.Catalog.stagingDir(stagedName(held.ID, held.ID)))
	if _, missing := n.Opts.FS.List(dir); errors.Is(missing, fs.ErrNotExist) { // Move can fail after the rename.
		l.loaded.Delete(held.ID)
	}
	return err
}

// rebuilder writes replicas for this node. As on a node that has joined, their sole member is known by its directory.
func (n *Controller) rebuilder() *rebuild.Dir {
	id := &datadir.Identity{Cluster: n.ClusterHash, Node: n.ID(), Directory: n.Directory(), Joined: true}
	return &rebuild.Dir{FS: n.Opts.FS, Path: n.Opts.Dir, ID: id}
}

// checkProtocols returns an error if a member that counts as running is not connected, or can't read a command of the
// catalog, which would stop its replica. CheckRelease refuses those that return later.
func (c *Loop) checkProtocols(s *catalog.State, needed uint32) error {
	n := c.node
	for _, x := range s.Nodes {
		switch protocol := n.Links.AnnouncedProtocol(x.ID); {
		case !x.Stays(), x.ID == n.ID(), protocol >= needed, !n.Links.IsAlive(x.ID):
		case protocol == 0:
			return fmt.Errorf("%s has just stopped or is not connected yet; try again in %v",
				x.ID, config.LostAfterTimeouts*n.Opts.ElectionTimeout)
		default:
			return fmt.Errorf("%s runs an older release; upgrade it", x.ID)
		}
	}
	return nil
}
