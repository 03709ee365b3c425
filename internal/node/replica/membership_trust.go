package replica

import (
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// memberTrust tracks which members have the directory that the configuration names. Raft loop.
type memberTrust struct {
	node          *Runtime
	log           *slog.Logger
	configuration *atomic.Pointer[raft.ConfigurationEntry]
	status        *status

	// distrusted are the members whose known directory differs from the one in the configuration.
	distrusted map[raft.NodeID]bool
}

// checkDirectories finds the members whose directory in the active configuration differs from the
// one that this node has seen under their id. Messages with such an id come from another node and
// are ignored. Raft loop, after the configuration was published.
func (mt *memberTrust) checkDirectories() {
	clear(mt.distrusted)
	for _, m := range mt.configuration.Load().Configuration.Members {
		known, ok := mt.node.Roster.Directory(m.ID)
		if !ok || m.Directory == [16]byte{} {
			continue
		}
		if known == model.UUID(m.Directory) {
			if m.ID == mt.node.ID() {
				mt.status.directoryNamed.Store(true)
			}
			continue
		}
		mt.log.Error("a member is known here by another directory; "+
			"its messages are ignored, choose a new id for it", "member", m.ID,
			"known", known, "named", model.UUID(m.Directory))
		if mt.distrusted == nil {
			mt.distrusted = map[raft.NodeID]bool{}
		}
		mt.distrusted[m.ID] = true
	}
}

// isTrusted reports whether a message comes from the member whose id it has.
func (mt *memberTrust) isTrusted(m *raft.Message) bool {
	return len(mt.distrusted) == 0 || !mt.distrusted[m.From]
}

// withDirectories completes changes with the directory of each node that they add, and with those
// of members that have none in the configuration yet. A node that joins learns from the
// configuration which directory each member has.
func (mc *memberChanges) withDirectories(changes []raft.MemberChange) ([]raft.MemberChange, error) {
	current := mc.core.Configuration().Configuration
	var named []raft.MemberChange
	for i, c := range changes {
		m, member := current.Member(c.ID)
		if c.Kind == raft.AddLearner || c.Kind == raft.AddVoter {
			known, met := mc.node.Roster.Directory(c.ID)
			switch {
			case met && c.Directory != [16]byte{} && model.UUID(c.Directory) != known:
				return nil, &raft.ChangeError{Position: i, Change: c, Reason: fmt.Sprintf(
					"it is known here by the directory %s, and is to be added with %s; choose a new id for it",
					known, model.UUID(c.Directory))}
			case met && !(member && m.Directory != [16]byte{}):
				c.Directory = known
			case !met && !member && c.Directory == [16]byte{}:
				return nil, &raft.ChangeError{Position: i, Change: c,
					Reason: "its directory is not known here; invite it on this node first, or name the directory"}
			}
			if reason := mc.tooOld(c.ID); reason != "" && !member {
				return nil, &raft.ChangeError{Position: i, Change: c, Reason: reason}
			}
			if c.Address == "" && !member {
				c.Address = mc.node.Roster.Get(c.ID).Address
			}
		}
		named = append(named, c)
	}
	naming, err := mc.missingDirectories(current)
	return append(naming, named...), err
}

// missingDirectories returns the changes that record the directories of members that no
// configuration has named yet. After the first membership change, the configuration says which
// directory each vote comes from.
func (mc *memberChanges) missingDirectories(current raft.Configuration) (naming []raft.MemberChange, err error) {
	for _, m := range current.Members {
		if m.Directory != [16]byte{} {
			continue
		}
		c := raft.MemberChange{Kind: raft.SetDirectory, ID: m.ID}
		known, met := mc.node.Roster.Directory(m.ID)
		if !met {
			return nil, &raft.ChangeError{Change: c,
				Reason: "this node has never connected to it, and a change must name every member's directory; " +
					"make sure that they can reach each other"}
		}
		c.Directory = known
		naming = append(naming, c)
		// Once a directory is named, the address in the configuration is used, so it has to be right.
		if at := mc.node.AddressOf(m); at != m.Address {
			naming = append(naming, raft.MemberChange{Kind: raft.SetAddress, ID: m.ID, Address: at})
		}
	}
	return naming, nil
}

// withoutVoteRequests removes vote requests from a replica's messages if this node joined the
// cluster and no configuration in its log has ever named its directory: a vote under its id then
// belongs to another directory. A member that was named and is being removed may still ask for
// votes, as its log may keep every other candidate from winning (docs/internals/safety.md).
func (mt *memberTrust) withoutVoteRequests(messages []raft.Message) []raft.Message {
	if !mt.node.Self.Joined() || mt.status.directoryNamed.Load() {
		return messages
	}
	return slices.DeleteFunc(messages, func(m raft.Message) bool {
		return m.Type == raft.MsgPreVote || m.Type == raft.MsgVote
	})
}
