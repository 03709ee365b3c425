package clusterinfo

import (
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/base/listen"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// CheckAddresses refuses to move a node to an address that another port of the cluster is known to use, unless a
// change is forced. The node itself need not be running yet.
func CheckAddresses(members []model.Member, changes []raft.MemberChange) error {
	if slices.ContainsFunc(changes, func(c raft.MemberChange) bool { return c.Force }) {
		return nil
	}
	for _, m := range members {
		vacates := slices.ContainsFunc(changes, func(c raft.MemberChange) bool {
			return c.ID.Name() == raft.NodeID(m.ID).Name() && (c.Kind == raft.SetAddress || c.Kind == raft.RemoveMember)
		})
		for i, c := range changes {
			var port string
			switch {
			case c.Kind != raft.SetAddress || c.Address == "":
			case c.Address == m.Client:
				port = "client"
			case c.Address == m.Peer && !vacates:
				port = "peer"
			}
			if port != "" {
				return &raft.ChangeError{Position: i, Change: c,
					Reason: fmt.Sprintf("%s is the %s port of %s: expected the peer port of %s", c.Address, port, m.ID, c.ID)}
			}
		}
	}
	return nil
}

// PeerAddress returns a member's recorded address for display. The first node of a cluster may be recorded with a
// wildcard host, which is replaced by one that n knows. If it knows none, the result is "".
func PeerAddress(n *instance.Node, id node.NodeID, recorded string) string {
	if !listen.IsWildcard(recorded) || id.Name() == n.ID().Name() {
		return listen.Dialable(recorded)
	}
	for _, p := range n.Peers() {
		for _, address := range p.Addresses {
			if p.ID == id && !listen.IsWildcard(address) {
				return address
			}
		}
	}
	return ""
}
