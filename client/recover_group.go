package client

import (
	"cmp"
	"context"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// RecoverGroup restarts a store or a log that is on only some nodes and has lost its majority for good. The group
// continues from the most advanced replica that [Client.Status] finds, and gets a new ID. As after
// [Client.DropGroup], a Client or Log that has used the old group fails with ErrNoGroup, so create a new one.
//
// RecoverGroup blocks while the node copies its replica. It returns an *InvalidError if AcceptLoss is not set, if
// the group has a majority, or if no replica survives. After ErrUncertain, [Client.Cluster] shows whether the group
// has a new ID. It needs the same majority and right as DropGroup.
func (c *Client) RecoverGroup(ctx context.Context, r model.GroupRecovery) (GroupInfo, error) {
	nodes, err := c.briefStatus(ctx)
	if err != nil {
		return GroupInfo{}, err
	}
	var info rpc.GroupInfo
	args := (*rpc.RecoverGroupArgs)(&r)
	if survivor := mostAdvanced(nodes, r.Name); survivor != nil {
		copying := newRequest("", rpc.VerbRecoverGroup, args, &info)
		copying.lengthy = true
		err = c.callEndpoint(ctx, survivor.Endpoint, copying)
	} else { // Any node can say why not.
		err = c.callCluster(ctx, rpc.VerbRecoverGroup, args, &info)
	}
	if err == nil {
		c.stores.add(GroupInfo(info))
	}
	return GroupInfo(info), err
}

// mostAdvanced returns the node with the most advanced replica of a group, or nil.
func mostAdvanced(nodes []NodeStatus, name string) (best *NodeStatus) {
	var most model.GroupStatus
	for i, n := range nodes {
		for _, g := range n.Report.Groups {
			// A replica with a lower ID is left over from before a recovery. Logs compare as in an election. The
			// current term says nothing, as a learner with few entries may have heard from the latest leader.
			order := cmp.Or(
				cmp.Compare(g.ID, most.ID), cmp.Compare(g.LastTerm, most.LastTerm), cmp.Compare(g.Last, most.Last))
			if g.Name == name && g.Last > 0 && order > 0 {
				best = &nodes[i]
				most = g
			}
		}
	}
	return best
}
