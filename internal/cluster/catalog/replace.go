package catalog

import (
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/raft"
)

// This file lets a restored group take the name of a running one (docs/internals/adr/0023). The new group is hidden
// while its nodes load it. One command then starts it and drops the present group, so the name is never free.

// Swap starts a hidden group, and drops the group that it replaces. It does nothing unless [State.MayStart] is true.
type Swap struct {
	Group raft.GroupID
	// These replace the fields of the group's Source, because the present group has gone on since that was recorded.
	Term    raft.Term
	Now     uint64
	Format  uint32
	Command string
	Before  []string
	// Upload, if not 0, becomes Source.Packed.
	Upload uint64
}

// Replaces returns the ID of the group whose name this one takes, or 0.
func (g *Group) Replaces() raft.GroupID {
	if g.Source == nil {
		return 0
	}
	return g.Source.Replaces
}

// Hidden reports whether a group is to replace another one, and does not have the name.
func (g *Group) Hidden() bool { return g != nil && g.Replaces() != 0 && !g.Active }

// Replacement returns the group that replaces, or is being loaded to replace, the one with an ID. It may return nil.
func (s *State) Replacement(id raft.GroupID) *Group {
	for i, _ := s.find(id); i < len(s.Groups); i++ { // It has a higher ID.
		if g := &s.Groups[i]; g.Replaces() == id && !g.Dropped {
			return g
		}
	}
	return nil
}

// Predecessor returns the group that g replaces, as long as that can commit a write. No replica of g may open until
// then, or two groups would acknowledge writes under one name.
func (s *State) Predecessor(g *Group) *Group {
	if old := s.Created(g.Replaces()); !s.Stopped(old) {
		return old
	}
	return nil
}

// SwappedAt returns when a group has replaced another one, in Unix nanoseconds. That is later than its creation.
// It returns 0 for any other group, and for a dropped one that this replica has forgotten.
func (s *State) SwappedAt(id raft.GroupID) int64 {
	if g := s.Created(id); g != nil {
		return int64(g.swappedAt())
	}
	if i := slices.Index(s.Dropped[len(s.Dropped)-len(s.buried):], id); i >= 0 {
		return int64(s.buried[i].swappedAt)
	}
	return 0
}

// swappedAt returns when the group has replaced another one, in Unix nanoseconds, or 0.
func (g *Group) swappedAt() uint64 {
	if g.Replaces() == 0 || !g.Active {
		return 0
	}
	return g.Source.Now
}

// HostingVoters returns those of a group's voters that can be given another group.
func (s *State) HostingVoters(g *Group) []raft.NodeID {
	return slices.DeleteFunc(g.Members.Voters(), func(id raft.NodeID) bool { return !slices.Contains(s.hosts(nil), id) })
}

// ErrOvertaken means that the group to replace is gone.
var ErrOvertaken = errors.New("the present group was dropped, recovered or replaced meanwhile")

// CheckReplace returns why a group can't be replaced now, or nil. present may be nil.
func (s *State) CheckReplace(present *Group) error {
	switch {
	case present == nil, present.Dropped:
		return ErrOvertaken
	case !present.CreatedAtRunTime():
		// The settings name the group's ID, and may require it. Only a declared store can hold the users.
		return errors.New(`the nodes' settings declare this group, so it can't be replaced; repair it with ` +
			`"ledgerkv undo", restore it under another name, or restore the whole cluster`)
	case !present.Active:
		return errors.New("the present group has not started yet; wait for that, or drop it")
	case s.Predecessor(present) != nil:
		return fmt.Errorf("the last replacement has not ended yet; %s", s.Predecessor(present).DropAdvice())
	}
	if other := s.Replacement(present.ID); other != nil {
		return fmt.Errorf("another call, on %s, is replacing this group; wait for it, or cancel it", other.Source.Caller)
	}
	return nil
}

// stage adds a hidden group.
func (s *State) stage(r *Restore, now uint64) error {
	if g := s.Replacement(r.Source.Replaces); g != nil && g.Request == r.Request {
		return nil
	}
	present := s.Created(r.Source.Replaces)
	if err := s.CheckReplace(present); err != nil {
		return err
	}
	if present.Name != r.Name || present.Machine != r.Machine {
		return errors.New("a store can be replaced only by a store, and a log only by a log")
	}
	return s.add(&r.Create, &r.Source, now)
}

// isOrphaned reports whether a hidden group can never be swapped.
func (s *State) isOrphaned(g *Group) bool {
	present := s.Created(g.Replaces())
	return present == nil || present.Dropped || s.role(g.Source.Caller) == Removed
}

func (s *State) swap(x *Swap) error {
	g := s.Created(x.Group)
	// An earlier command of the same entry may have dropped the present group.
	if !g.Hidden() || g.Dropped || s.isOrphaned(g) || !s.MayStart(g) {
		return nil
	}
	packed, err := s.takeUpload(x.Upload)
	if err != nil {
		return err
	}
	source := *g.Source
	source.Packed = packed
	source.Term = x.Term
	source.Now = x.Now
	source.Format = x.Format
	source.Command = x.Command
	source.Before = x.Before
	g.Source = &source
	g.start()
	s.drop(s.Created(g.Replaces()))
	return nil
}
