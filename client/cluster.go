package client

import (
	"context"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Aliases of the types in package kv/model that describe a cluster and its groups.
type (
	NewGroup    = model.NewGroup
	GroupInfo   = model.GroupInfo
	ClusterInfo = model.ClusterInfo
)

// ErrGroupExists means that the cluster already has a group with this name. Nothing was done.
var ErrGroupExists = model.ErrGroupExists

// Cluster returns the cluster's ID, nodes and groups, with all changes that were completed before the call.
//
// Like CreateGroup and DropGroup, it needs a majority of the cluster's voters and the admin right
// on all groups. [Client.Status] returns each node's own view without a majority.
func (c *Client) Cluster(ctx context.Context) (ClusterInfo, error) {
	var info rpc.ClusterInfo
	err := c.callCluster(ctx, rpc.VerbCluster, &rpc.Empty{}, &info)
	if err == nil {
		c.stores.add(info.Groups...)
	}
	return ClusterInfo(info), err
}

// CreateGroup creates a store or a log, and blocks until a majority of its nodes has opened it. Use a store through
// a client with that Options.Group, and a log through [Client.Log].
//
// If a dropped group had the name, CreateGroup first waits until that group's nodes have confirmed the drop or were
// removed. If it times out, the error names those nodes.
//
// After ErrUncertain the group may exist. After any other error, such as ErrGroupExists or an *InvalidError,
// nothing was done.
func (c *Client) CreateGroup(ctx context.Context, g NewGroup) (GroupInfo, error) {
	if err := g.Validate(); err != nil {
		return GroupInfo{}, err
	}
	var info rpc.GroupInfo
	err := c.callCluster(ctx, rpc.VerbCreateGroup, (*rpc.NewGroup)(&g), &info)
	if err == nil {
		c.noteCreated(GroupInfo(info))
	}
	return GroupInfo(info), err
}

// noteCreated lets the client use a group that it has created, also in place of a dropped one.
func (c *Client) noteCreated(g GroupInfo) {
	c.stores.add(g)
	if g.Name == c.opts.Group {
		id := new(atomic.Uint64) // Running watches keep the old one.
		id.Store(g.ID)
		c.storeID.Store(id)
	}
}

// DropGroup removes a group, all its data and the rules of roles that name it. It blocks until the group can commit
// no more writes. A Client or Log that has used the group then fails with ErrNoGroup, even if another group gets the
// name. Only a Client that itself creates or restores its store continues with the new one.
//
// DropGroup returns an *InvalidError for a group that the node needs, such as the first one or the store with
// the users. After ErrUncertain, repeat the call.
func (c *Client) DropGroup(ctx context.Context, name string) error {
	return c.callCluster(ctx, rpc.VerbDropGroup, &rpc.DropGroupArgs{Name: name}, &rpc.Empty{})
}

// ChangeCluster changes the members of the whole cluster, and blocks until the groups have made the changes. A new
// node gets a replica of the groups that are on all nodes. A group with a fixed number of replicas moves from a
// removed node to another one. It needs a majority of the cluster's voters, and the members right on all groups.
//
// After ErrUncertain, the cluster may have recorded the changes, and then completes them by itself; repeat the call
// to wait for that. After ErrUnsupported, call [Client.ChangeMembers] for each group.
func (c *Client) ChangeCluster(ctx context.Context, changes []MemberChange) error {
	return c.callCluster(ctx, rpc.VerbChangeCluster, changeArgs(changes), &rpc.Empty{})
}

func (c *Client) callCluster(ctx context.Context, verb rpc.Verb, args, result rpc.Message) error {
	r := newRequest("", verb, args, result)
	r.AnyReplica = true
	return c.do(ctx, r)
}
