package catalog

import (
	"cmp"
	"slices"

	"github.com/ledgerkv/ledgerkv/raft"
)

// This file starts a group from the archive (docs/internals/adr/0023). The group waits like any new one, but a node
// claims it only once it has loaded the data. Its first replicas then have the same log, and so any of them can lead.

// Loaded is the number of the claim of a node that has loaded a group.
const Loaded = 1

// MaxReasonBytes limits Answer.Reason.
const MaxReasonBytes = 512

// Restore creates a group that begins with archived data.
type Restore struct {
	Create
	Source Source
	// Upload, if not 0, becomes Source.Packed.
	Upload uint64
}

// Source says what the first replicas of a restored group load, and which entries they add. It is immutable.
type Source struct {
	// Group and Name are those of the archived group, and Timeline is that of its series.
	Group    raft.GroupID
	Name     string
	Timeline uint64
	// Resumes is set if the whole cluster was restored. The group then keeps its ID, and continues its backups.
	Resumes bool
	// Last is the last entry to load, and Written its time. Time selects the snapshot, and is 0 for the newest one.
	// Times are in Unix nanoseconds.
	Last          raft.EntryID
	Written, Time uint64
	// Whole is set if the log is loaded from its first entry, which gives it the checksums of the new ID.
	Whole bool
	// Bytes is the size of the snapshot and the log.
	Bytes uint64
	// Share is the average size of the placed replicas on a node of the archived cluster, or 0 unless Resumes is set.
	Share uint64

	// The first entries have the term Term and the time Now. Command is the machine's, if any, and needs Format.
	Term    raft.Term
	Now     uint64
	Format  uint32
	Command string
	// Members are the group's first members, once it is active.
	Members raft.Configuration
	// Answers has at most one element for each node, until the group is active.
	Answers []Answer

	// Replaces is the running group whose name this one is to take, or 0. Caller is the node whose call swaps the two.
	// Both need catalog format 4.
	Replaces raft.GroupID
	Caller   raft.NodeID
	// Before are further commands of the machine, which precede Command. They need catalog format 4.
	Before []string
	// Packed are the parts of an upload, with the commands that follow Command. They need catalog format 5.
	Packed []string
}

// Obstacle says why a node does not load a group.
type Obstacle uint8

const (
	// NoObstacle means that the node has room for the group, and is about to load it.
	NoObstacle Obstacle = iota
	// Failing means that the node could not read the archive this time, or is down.
	Failing
	// Unable means that the node lacks the archive or its key, or that the data is damaged or gone.
	Unable
	// Full means that the node has no room for the group.
	Full
)

// Answer is what a node says about a waiting group that is planned for it. After a refusal the node keeps trying.
type Answer struct {
	Node raft.NodeID
	Obstacle
	Reason string
}

// Reply records an answer for some groups.
type Reply struct {
	Answer
	Groups []raft.GroupID
}

// Waits reports whether a restored group has yet to be loaded by a majority of its voters.
func (g *Group) Waits() bool { return g != nil && g.Source != nil && !g.Active && !g.Dropped }

// Resumes reports whether the group is older than the cluster, which was restored.
func (g *Group) Resumes() bool { return g.Source != nil && g.Source.Resumes }

// Answer returns a node's last answer about a waiting group, or nil.
func (g *Group) Answer(id raft.NodeID) *Answer {
	if i := slices.IndexFunc(g.Source.Answers, func(a Answer) bool { return a.Node == id }); i >= 0 {
		return &g.Source.Answers[i]
	}
	return nil
}

// Refusal returns a node's answer if that names an obstacle, and the node has not loaded the group since.
func (g *Group) Refusal(id raft.NodeID) *Answer {
	if a := g.Answer(id); a != nil && a.Obstacle != NoObstacle && g.Claim(id) == 0 {
		return a
	}
	return nil
}

// Blocked returns a refusal that keeps a waiting group from starting until something is corrected, or nil.
func (g *Group) Blocked() *Answer {
	var unable []*Answer
	for _, m := range g.Members.Members {
		switch r := g.Refusal(m.ID); {
		case r == nil:
		case r.Obstacle == Full: // The leader would send it the data all the same.
			return r
		case r.Obstacle == Unable && m.Voter:
			unable = append(unable, r)
		}
	}
	if len(unable) > 0 && 2*len(unable) >= len(g.Members.Voters()) {
		return unable[0]
	}
	return nil
}

// Created returns the group with an ID if it was created at run time, or nil.
func (s *State) Created(id raft.GroupID) *Group {
	if i, found := s.find(id); found && s.Groups[i].CreatedAtRunTime() {
		return &s.Groups[i]
	}
	return nil
}

func (s *State) restore(r *Restore, now uint64) error {
	s.markRestored()
	if r.Source.needsReplaceFormat() {
		s.Replaced = true // Every replica has had to read this entry's format.
	}
	if r.Source.Replaces != 0 {
		return s.stage(r, now)
	}
	if r.Source.Resumes && s.IsTaken(r.Source.Group) { // The command is repeated, perhaps after a drop.
		return nil
	}
	source := r.Source
	if g := s.Named(r.Name); g == nil { // Otherwise the command is repeated, or the name is taken.
		var err error
		if source.Packed, err = s.takeUpload(r.Upload); err != nil {
			return err
		}
	}
	return s.create(&r.Create, &source, now)
}

// markRestored notes that every replica has had to read an entry in format 3.
func (s *State) markRestored() {
	s.extend()
	s.Restored = true
}

func (s *State) reply(r *Reply) {
	for _, id := range r.Groups {
		g := s.Created(id)
		if !g.Waits() {
			continue
		}
		source := *g.Source
		source.Answers = slices.DeleteFunc(slices.Clone(source.Answers), func(x Answer) bool {
			return x.Node == r.Node || s.role(x.Node) == Removed
		})
		// Any other node only withdraws its refusal. Its room may be gone by the time the group is planned for it.
		if r.Obstacle != NoObstacle || roleIn(g.Members, r.Node) != Removed {
			source.Answers = append(source.Answers, r.Answer)
		}
		g.Source = &source
	}
}

// abandon drops a restored group unless it has started, and so may have acknowledged a write.
func (s *State) abandon(id raft.GroupID) {
	if g := s.Created(id); g.Waits() {
		s.drop(g)
	}
}

// settleWaiting chooses the members of a waiting group, and starts it once a majority of them has loaded it. A hidden
// group waits for its Swap instead.
func (s *State) settleWaiting(g *Group, load *load) {
	if g.Hidden() && s.isOrphaned(g) {
		s.drop(g)
		return
	}
	if g.Everywhere() {
		g.Members = s.firstMembers(g, load)
	} else {
		g.Members = s.membersOf(g, load.improve(g, s.firstVoters(g, load)))
	}
	if !g.Hidden() && s.MayStart(g) {
		g.start()
	}
}

// MayStart reports whether a majority of a waiting group's voters has loaded it, and no member keeps it waiting.
func (s *State) MayStart(g *Group) bool {
	if !g.majorityClaimed(g.Members.Voters()) || g.Blocked() != nil {
		return false
	}
	// A member that has yet to answer may lack the room, and the leader would fill its disk.
	// The catalog's leader answers for one that is down.
	silent := func(m raft.Member) bool {
		stopped := s.Automatic() && s.Node(m.ID).isAway() // Unreachable would also skip a node that is short of space.
		return g.Claim(m.ID) == 0 && g.Answer(m.ID) == nil && !stopped
	}
	return !slices.ContainsFunc(g.Members.Members, silent)
}

// start fixes the first members of a waiting group.
func (g *Group) start() {
	source := *g.Source
	source.Members = g.Members
	source.Answers = nil
	g.Source = &source
	g.Active = true
	// The first new entry has the members. Earlier ones may name the same nodes, so a member that has loaded nothing
	// must not vote before it has that entry; see VoteFloor.
	g.At = source.Last.Index + 1
	g.Term = source.Term
	g.Reused = true
	g.Claims = slices.DeleteFunc(g.Claims, func(c Claim) bool { return roleIn(g.Members, c.Node) == Removed })
}

// improve replaces each voter of a waiting group that has not loaded it, if another node is a better choice. So the
// groups of a restored cluster spread as its nodes join, and pass over those that refuse them.
func (l *load) improve(g *Group, voters []raft.NodeID) []raft.NodeID {
	s := l.state
	for i, id := range voters {
		// The proposer of a single group has passed over the nodes that are short of space, which have few replicas.
		spreads := g.Resumes() && l.isAboveOthers(id)
		if g.Claim(id) != 0 || (g.Refusal(id) == nil && !spreads) {
			continue
		}
		others := slices.Delete(slices.Clone(voters), i, i+1)
		l.counts()[id]--
		// MinFunc returns the first of equal nodes, so the choice changes only for the better.
		voters[i] = slices.MinFunc(append([]raft.NodeID{id}, s.hosts(voters)...), func(a, b raft.NodeID) int {
			return cmp.Or(
				cmp.Compare(oneIf(!s.available(a)), oneIf(!s.available(b))),
				cmp.Compare(oneIf(g.Refusal(a) != nil), oneIf(g.Refusal(b) != nil)),
				cmp.Compare(s.sharingZone(s.Node(a), others), s.sharingZone(s.Node(b), others)),
				cmp.Compare(l.replicas[a], l.replicas[b]),
			)
		})
		l.replicas[voters[i]]++
	}
	return voters
}

// isAboveOthers reports whether a node has at least two replicas more than another one that could take them.
func (l *load) isAboveOthers(id raft.NodeID) bool {
	counts := l.counts()
	for n := range l.state.staying {
		if counts[n.ID]+2 <= counts[id] && l.state.mayHost(n) {
			return true
		}
	}
	return false
}
