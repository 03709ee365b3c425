package raft

import (
	"fmt"
	"slices"
)

// ChangeKind says what a MemberChange does.
type ChangeKind uint8

const (
	// AddLearner adds a non-voting member. If MemberChange.Promote is set, the member becomes a voter
	// once it has caught up.
	AddLearner ChangeKind = 1
	// AddVoter adds a voter or promotes a learner. It does not wait for the member to catch up. The
	// group may be unable to commit until the new voter has caught up, so prefer AddLearner with
	// Promote.
	AddVoter ChangeKind = 2
	// RemoveMember removes a voter or learner from the group.
	RemoveMember ChangeKind = 3
	// PromoteMember makes a learner a voter immediately, even if it has not caught up. If the
	// learner's Member.Replaces names another member, the promotion also removes that member.
	PromoteMember ChangeKind = 4
	// DemoteMember makes a voter a learner.
	DemoteMember ChangeKind = 5
	// SetAddress changes a member's peer address.
	SetAddress ChangeKind = 6
	// SetPriority changes how much a member is preferred as leader.
	SetPriority ChangeKind = 7
	// SetDirectory records the UUID of a member's data directory (Member.Directory). A UUID that is
	// already recorded cannot be changed.
	SetDirectory ChangeKind = 8
	// StopMember is valid only in [Core.CheckChange], as the last change. It asks whether the present voters
	// keep a majority while the member is stopped. Voters that decline leadership don't count, because they
	// are stalled or about to stop too.
	StopMember ChangeKind = 9
)

// String returns the phrase that describes the kind in error messages, such as "add learner".
func (k ChangeKind) String() string {
	names := [...]string{
		"", "add learner", "add voter", "remove", "promote", "demote", "set the address of",
		"set the priority of", "name the directory of", "stop",
	}
	if k == 0 || int(k) >= len(names) {
		return fmt.Sprintf("change(%d)", uint8(k))
	}
	return names[k]
}

// MemberChange is one requested change to a group's membership (see [Configuration]). Repeating a
// change that is already in effect does nothing.
type MemberChange struct {
	Kind ChangeKind
	// ID is the member to change.
	ID NodeID
	// Address is the member's peer address, for AddLearner, AddVoter and SetAddress. If the node to
	// add is already a member, a non-empty Address replaces its address.
	Address string
	// Priority is the Member.Priority for AddLearner, AddVoter and SetPriority. It must not exceed
	// MaxPriority. Priority is ignored if the node to add is already a member.
	Priority uint16
	// Promote applies to AddLearner. If it is set, the leader makes the learner a voter once the
	// learner has caught up. With Promote, adding a node that is already a voter does not demote that
	// node.
	Promote bool
	// Replaces applies to AddLearner with Promote. It names the member to remove when the learner is
	// promoted. If Replaces is [None], no member is removed.
	Replaces NodeID
	// Directory is the UUID of the member's data directory (Member.Directory), for AddLearner,
	// AddVoter and SetDirectory. A member's directory cannot be changed once it is set.
	Directory [16]byte
	// Force skips the check that a majority of the new voters is reachable (Core.CheckChange).
	// Setting Force on one change skips the check for all changes that are passed in the same call.
	// If a majority of the new voters is unreachable after a forced change, the group is unavailable
	// until enough voters return.
	Force bool
}

// withChanges applies changes to a configuration that isn't joint. The result isn't joint either.
func (c Configuration) withChanges(changes []MemberChange) (Configuration, error) {
	to := c.Clone()
	for i, change := range changes {
		reason := to.apply(change)
		if reason == "" {
			reason = to.keepDirectory(c, change.ID)
		}
		if reason != "" {
			return Configuration{}, &ChangeError{Position: i, Change: change, Reason: reason}
		}
	}
	if len(to.Voters()) == 0 {
		return Configuration{}, ErrNoVoterLeft
	}
	return to, to.Validate()
}

// keepDirectory restores the directory of a member that one call removes and adds again. Such a
// member never leaves the group, so a node without its data must not take its place.
func (c *Configuration) keepDirectory(before Configuration, id NodeID) (reason string) {
	old, was := before.Member(id)
	at, is := c.find(id)
	if !was || !is {
		return ""
	}
	if directory := c.Members[at].Directory; directory != [16]byte{} {
		reason = old.setDirectory(directory)
	}
	c.Members[at].Directory = old.Directory
	return reason
}

// apply applies one change, or returns the reason why it is invalid.
func (c *Configuration) apply(change MemberChange) (reason string) {
	at, known := c.find(change.ID)
	switch {
	case change.Kind == AddLearner || change.Kind == AddVoter:
		return c.add(change)
	case change.Kind < AddLearner || change.Kind > SetDirectory:
		return "there is no such kind of change"
	case change.Kind == RemoveMember:
		c.remove(change.ID)
		return ""
	case !known:
		return "it is not a member; add it first"
	}
	switch m := &c.Members[at]; change.Kind {
	case PromoteMember:
		c.promote(change.ID)
	case DemoteMember:
		m.Voter = false
	case SetAddress:
		m.Address = change.Address
	case SetPriority:
		m.Priority = change.Priority
	case SetDirectory:
		return m.setDirectory(change.Directory)
	}
	return ""
}

// withDirectories applies only the SetDirectory changes. They come first, so that departing members
// also have a directory in the joint configuration.
func (c Configuration) withDirectories(changes []MemberChange) (Configuration, error) {
	to := c.Clone()
	for i, change := range changes {
		at, known := to.find(change.ID)
		if change.Kind != SetDirectory || !known {
			continue
		}
		if reason := to.Members[at].setDirectory(change.Directory); reason != "" {
			return Configuration{}, &ChangeError{Position: i, Change: change, Reason: reason}
		}
	}
	return to, nil
}

// setDirectory sets a member's directory. It cannot be changed once it is set.
func (m *Member) setDirectory(directory [16]byte) (reason string) {
	if m.Directory != [16]byte{} && m.Directory != directory {
		return fmt.Sprintf("it is known by the directory %x, and now comes with %x; "+
			"a node that has lost its directory must rejoin under a new id", m.Directory, directory)
	}
	m.Directory = directory
	return ""
}

// add adds a member, or updates an existing member's vote, address and flags.
func (c *Configuration) add(change MemberChange) (reason string) {
	if (change.Kind == AddVoter && (change.Promote || change.Replaces != None)) ||
		(change.Replaces != None && !change.Promote) {
		return "only a learner that is to be promoted can replace another member; use AddLearner with Promote"
	}
	at, known := c.find(change.ID)
	if !known {
		c.Members = slices.Insert(c.Members, at, Member{ID: change.ID, Priority: change.Priority})
	}
	m := &c.Members[at]
	if change.Address != "" {
		m.Address = change.Address
	}
	if change.Directory != [16]byte{} {
		if reason := m.setDirectory(change.Directory); reason != "" {
			return reason
		}
	}
	_, replaceable := c.find(change.Replaces)
	switch {
	case change.Kind == AddVoter:
		c.promote(change.ID)
	case m.Voter && !change.Promote:
		return "it is a voter; demote it instead"
	case m.Voter && replaceable:
		return fmt.Sprintf("it is to replace %q, and is a voter; remove the other", string(change.Replaces))
	case !m.Voter && !replaceable && change.Replaces != None:
		return fmt.Sprintf("it is to replace %q, which is not a member", string(change.Replaces))
	case !m.Voter:
		m.Promote, m.Replaces = change.Promote, change.Replaces
	}
	return ""
}

// promote makes a member a voter, and removes the member that it replaces.
func (c *Configuration) promote(id NodeID) {
	at, _ := c.find(id)
	m := &c.Members[at]
	old := m.Replaces
	m.Voter, m.Promote, m.Replaces = true, false, None
	c.remove(old)
}

// remove removes a member, and clears it from the other members' Replaces.
func (c *Configuration) remove(id NodeID) {
	at, known := c.find(id)
	if !known {
		return
	}
	c.Members = slices.Delete(c.Members, at, at+1)
	for i := range c.Members {
		if c.Members[i].Replaces == id {
			c.Members[i].Replaces = None
		}
	}
}

// nextStepTo returns the next configuration in the transition from c to to, neither of which is
// joint. If they differ by at most one voter, the result is to. Otherwise it is the joint
// configuration of both, in which the voters to be removed are still members.
func (c Configuration) nextStepTo(to Configuration) Configuration {
	if differences(c.Voters(), to.Voters()) <= 1 {
		return to
	}
	joint := to.Clone()
	joint.Joint = true
	for _, m := range c.Members {
		if !m.Voter {
			continue
		}
		at, stays := joint.find(m.ID)
		if !stays {
			m.Voter, m.Leaves = false, true
			joint.Members = slices.Insert(joint.Members, at, m)
		}
		joint.Members[at].WasVoter = true
	}
	return joint
}

// withoutOutgoing is the configuration that follows a joint one: the incoming half.
func (c Configuration) withoutOutgoing() Configuration {
	to := Configuration{Members: slices.DeleteFunc(slices.Clone(c.Members), func(m Member) bool { return m.Leaves })}
	for i := range to.Members {
		to.Members[i].WasVoter = false
	}
	return to
}
