package raft

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"
)

const (
	// maxNodeIDBytes is the maximum length of a NodeID.
	maxNodeIDBytes = 64
	// MaxAddressBytes is the maximum length of Member.Address.
	MaxAddressBytes = 255
	// maxMembers is the maximum number of members in a Configuration.
	maxMembers = 1024
	// MaxPriority is the highest Member.Priority.
	MaxPriority = 255
)

// Member describes one replica in a group's [Configuration].
type Member struct {
	ID NodeID
	// Address is the node's peer address, as host:port. The core does not interpret it.
	Address string
	// Voter is true if the member votes. In a joint configuration (see [Configuration]), Voter is
	// true if the member votes after the membership change. Such members are the incoming (new)
	// voters.
	Voter bool
	// WasVoter is true if the member voted before the membership change in progress. Such members are
	// the outgoing (old) voters. WasVoter may be set only in a joint configuration.
	WasVoter bool
	// Leaves is true if the member is removed when the joint configuration ends. It requires
	// WasVoter to be true and Voter to be false.
	Leaves bool
	// Promote is true if the leader will make this learner a voter once the learner has caught up. In
	// a joint configuration, Promote can also be set on an old voter that is being demoted to a
	// learner.
	Promote bool
	// Replaces is the member that is removed when this learner is promoted, or None. Replaces may be
	// set only if Promote is true.
	Replaces NodeID
	// Priority is how strongly the member is preferred as leader, from 0 (the default) to
	// MaxPriority. A voter tends to start elections earlier than voters of lower priority. A leader
	// transfers leadership to a voter of higher priority that stays caught up; see
	// Config.PreferenceDelay.
	Priority uint16
	// Directory is the UUID of the member's data directory. A node with the same ID and another
	// directory is not this member, because that node may have lost votes and entries. Directory is
	// zero in a cluster's first configuration. Until Directory is set, each node remembers the first
	// directory that it sees for the member's ID (docs/internals/adr/0005).
	Directory [16]byte
}

// Configuration is a group's membership. A change that adds or removes more than one voter passes
// through an intermediate step, called a joint configuration (Raft thesis §4.3). In a joint
// configuration, elections and commits need a majority of the outgoing (old) voters and a majority
// of the incoming (new) voters. A member with neither Voter nor WasVoter set is a learner. A
// replica that joins a group starts with the zero Configuration, which has no members, and learns
// the membership from the leader.
type Configuration struct {
	// Joint is true in a joint configuration. Member.WasVoter then marks the old voters, and
	// Member.Voter marks the new voters.
	Joint bool
	// Members is sorted by ID and has no duplicates.
	Members []Member
}

// Validate reports every reason why the configuration is invalid. The possible reasons are:
//
//   - unsorted or duplicate members, or more than 1,024;
//   - an invalid ID, Address, Priority or Replaces;
//   - no incoming voters, or no outgoing voters in a joint configuration;
//   - WasVoter outside a joint configuration;
//   - Leaves or Promote on a member whose voting status does not allow it.
func (c Configuration) Validate() error {
	errs := c.memberErrors()
	voters, outgoing := 0, 0
	for _, m := range c.Members {
		if m.Voter {
			voters++
		}
		if m.WasVoter {
			outgoing++
		}
	}
	if voters == 0 {
		errs = append(errs, errors.New("no member votes; at least one must"))
	}
	if c.Joint && outgoing == 0 {
		errs = append(errs, errors.New("joint, but no member votes in the outgoing half; at least one must"))
	}
	if len(errs) == 0 {
		return nil
	}
	return fmt.Errorf("raft: invalid configuration: %w", errors.Join(errs...))
}

// memberErrors lists members that the encoding can't hold, or whose fields contradict each other.
func (c Configuration) memberErrors() []error {
	var errs []error
	if len(c.Members) > maxMembers {
		errs = append(errs, fmt.Errorf("%d members, at most %d are allowed", len(c.Members), maxMembers))
	}
	for i, m := range c.Members {
		if err := m.ID.Validate(); err != nil {
			errs = append(errs, fmt.Errorf("member %d: %w", i, err))
		}
		if len(m.Address) > MaxAddressBytes || !utf8.ValidString(m.Address) {
			errs = append(errs,
				fmt.Errorf("member %q: the address must be at most %d bytes of UTF-8", m.ID, MaxAddressBytes))
		}
		if m.WasVoter && !c.Joint {
			errs = append(errs,
				fmt.Errorf("member %q votes in an outgoing half, but the configuration is not joint", m.ID))
		}
		if m.Leaves && (!m.WasVoter || m.Voter) || m.Promote && (m.Voter || m.Leaves) {
			errs = append(errs, fmt.Errorf(
				"member %q: only an outgoing voter can leave, and only a learner that stays can be promoted", m.ID))
		}
		if _, ok := c.Member(m.Replaces); m.Replaces != None && (!m.Promote || m.Replaces == m.ID || !ok) {
			errs = append(errs, fmt.Errorf(
				"member %q replaces %q; only a learner with Promote can replace a member, and not itself",
				m.ID, m.Replaces))
		}
		if m.Priority > MaxPriority {
			errs = append(errs, fmt.Errorf("member %q has priority %d; at most %d is allowed",
				m.ID, m.Priority, MaxPriority))
		}
		if i > 0 && c.Members[i-1].ID >= m.ID {
			errs = append(errs, fmt.Errorf("member %q follows %q; members must be sorted by id, without repeats",
				m.ID, c.Members[i-1].ID))
		}
	}
	return errs
}

// Validate returns an error unless the ID is 1 to 64 bytes of UTF-8.
func (id NodeID) Validate() error {
	if len(id) < 1 || len(id) > maxNodeIDBytes || !utf8.ValidString(string(id)) {
		return fmt.Errorf("raft: node id %q has %d bytes; expected 1 to %d bytes of UTF-8",
			string(id), len(id), maxNodeIDBytes)
	}
	return nil
}

// Member returns the member with the given ID.
func (c Configuration) Member(id NodeID) (Member, bool) {
	i, ok := c.find(id)
	if !ok {
		return Member{}, false
	}
	return c.Members[i], true
}

// find returns the index of a member, or the index at which it would be inserted.
func (c Configuration) find(id NodeID) (at int, found bool) {
	return slices.BinarySearchFunc(c.Members, id, func(m Member, id NodeID) int {
		return strings.Compare(string(m.ID), string(id))
	})
}

// Voters returns the voting members. In a joint configuration, these are the incoming (new) voters.
// The caller owns the result.
func (c Configuration) Voters() []NodeID {
	return c.list(func(m Member) bool { return m.Voter })
}

// Outgoing returns the outgoing (old) voters of a joint configuration. The caller owns the result.
func (c Configuration) Outgoing() []NodeID {
	return c.list(func(m Member) bool { return m.WasVoter })
}

// Learners returns the non-voting members. The caller owns the result.
func (c Configuration) Learners() []NodeID {
	return c.list(func(m Member) bool { return !m.votes() })
}

func (c Configuration) list(want func(Member) bool) []NodeID {
	var ids []NodeID
	for _, m := range c.Members {
		if want(m) {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

func (m Member) votes() bool { return m.Voter || m.WasVoter }

// IsVoter reports whether a node is a voter. In a joint configuration, both the old and the new
// voters count.
func (c Configuration) IsVoter(id NodeID) bool {
	m, ok := c.Member(id)
	return ok && m.votes()
}

// Equal reports whether two configurations are equal, including addresses and priorities.
func (c Configuration) Equal(other Configuration) bool {
	return c.Joint == other.Joint && slices.Equal(c.Members, other.Members)
}

// Clone returns a deep copy of the configuration.
func (c Configuration) Clone() Configuration {
	return Configuration{Joint: c.Joint, Members: slices.Clone(c.Members)}
}

// String lists the voters and then the learners. In a joint configuration, the outgoing (old)
// voters follow "&&", as in "(n1 n2 n3)&&(n1 n2) learners=(n4)".
func (c Configuration) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%v", c.Voters())
	if c.Joint {
		fmt.Fprintf(&b, "&&%v", c.Outgoing())
	}
	if learners := c.Learners(); len(learners) > 0 {
		fmt.Fprintf(&b, " learners=%v", learners)
	}
	return strings.NewReplacer("[", "(", "]", ")").Replace(b.String())
}

// mayFollow reports whether c may come directly after from: any two quorums of adjacent
// configurations must intersect (law 7; Raft thesis §4.1, §4.3).
func (c Configuration) mayFollow(from Configuration) bool {
	switch {
	case from.Joint:
		return !c.Joint && slices.Equal(c.Voters(), from.Voters())
	case c.Joint:
		return slices.Equal(c.Outgoing(), from.Voters())
	}
	return differences(from.Voters(), c.Voters()) <= 1
}

// differences counts the IDs that are in only one of two sorted lists.
func differences(a, b []NodeID) int {
	n := 0
	for len(a) > 0 && len(b) > 0 {
		switch {
		case a[0] == b[0]:
			a, b = a[1:], b[1:]
		case a[0] < b[0]:
			n, a = n+1, a[1:]
		default:
			n, b = n+1, b[1:]
		}
	}
	return n + len(a) + len(b)
}
