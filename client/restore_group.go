package client

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// RestoreGroup creates a store or a log from the cluster's own archive, while the cluster runs. The new group has
// the keys, leases, quotas, streams, consumers and jobs that the group r.From had at r.Time, and its settings and
// number of replicas. With r.Replace, it takes the place of the group r.Name, which serves until then. The result's
// Restored.Replaced names that group in the archive, which keeps all its writes.
//
// RestoreGroup blocks until the group serves, which can take hours. Options.RetryTimeout only limits the search for
// a node that accepts the request. The call then waits until ctx ends, as long as that node answers. It needs the
// same majority and right as [Client.CreateGroup].
//
// After ErrUncertain, the group may exist or still appear, which [Client.Cluster] shows. A replacement can be
// repeated, which loses no write. After any other error, nothing was done. That includes ErrGroupExists, and an
// *InvalidError for a missing archive or key, for a time that no backup covers, or for an archive that can't prove
// that it has all of the group; see r.AcceptLoss.
func (c *Client) RestoreGroup(ctx context.Context, r model.GroupRestore) (GroupInfo, error) {
	var info rpc.GroupInfo
	args := (*rpc.RestoreGroupArgs)(&r)
	if err := c.callCluster(ctx, args.Verb(), args, &info); err != nil {
		return GroupInfo{}, err
	}
	if !r.DryRun {
		c.noteCreated(GroupInfo(info))
	}
	return GroupInfo(info), nil
}

// awaitRestore makes one attempt of RestoreGroup, and passes the node's progress on to ctx.
func (c *Client) awaitRestore(ctx context.Context, conn *rpc.Conn, r request) error {
	stream, err := conn.StreamAt(ctx, c.opts.AttemptTimeout, rpc.Target{}, r.verb, r.args)
	if err != nil {
		return err
	}
	defer stream.Close()
	for {
		var part rpc.RestorePart
		switch err := stream.Next(ctx, &part); {
		case errors.Is(err, io.EOF) && !rpc.IsSent(err): // A connection that ends wraps io.EOF too.
			return &rpc.CallError{Sent: true, Err: fmt.Errorf("%w: the answer has no group", rpc.ErrMalformed)}
		case err != nil:
			return err
		case part.Group.Name != "":
			*r.result.(*rpc.GroupInfo) = part.Group
			_ = stream.Next(ctx, &part) // The node has recorded the request once it ends the answer.
			return nil
		}
		fault.ReportProgress(ctx, &fault.Progress{Step: part.Step, Done: part.Done, Total: part.Total})
	}
}
