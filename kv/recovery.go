package kv

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/scan/paging"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/host/restorer"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/node/controller"
	"github.com/ledgerkv/ledgerkv/internal/store/clusterinfo"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
	nodemodel "github.com/ledgerkv/ledgerkv/node/model"
)

// RecoverOptions are the settings of Recover. Zero values mean the defaults.
type RecoverOptions struct {
	// Dir is the directory of the surviving node that becomes a one-node cluster. Required.
	Dir string
	// Others are the directories of up to 63 other surviving nodes, or copies of those directories.
	// Recover only reads them.
	Others []string
	// DryRun makes Recover change nothing, and return a report of what it would do.
	DryRun bool
	// AcceptDamage lets Recover discard damaged log entries of which no surviving node has a
	// readable copy. Without AcceptDamage, such damage makes Recover return
	// node.ErrDamageNotAccepted.
	AcceptDamage bool
	// Machines names the groups that run your own state machine (MachineGroup). Recover treats
	// every other group as a store, unless the group is a log.
	Machines []string
	// MinRevision is a lower bound for the revision at which the stores continue after the
	// recovery. By default that revision is derived from the system clock. Recover fails if that
	// clock is more than a minute behind the time of the last log entry. Setting MinRevision skips
	// that check.
	MinRevision Revision
	// Rehearsal makes the new cluster an unrelated one, for a trial. It has no effect on the old cluster's
	// nodes and clients, and can't write to its archive. Otherwise the new cluster is the old one's successor,
	// which continues the archive; see [ArchiveOptions].
	Rehearsal bool
}

// Recover makes a cluster available again after it has lost a majority of its voters. It converts
// the directory of a surviving node, in place, into a working one-node cluster. Stop that node
// before you call Recover. After Recover, open the directory as usual. Other nodes can then join
// with empty directories.
//
// Each store continues at a revision that is higher than every revision of the lost cluster. A
// watch that resumes from an old revision fails with ErrCompacted. Each lease restarts with its
// full TTL.
//
// Each group continues from the most up-to-date usable log among the survivors, and damaged entries are replaced with
// their intact copies. Writes that only the lost nodes held are gone. Those nodes must stay down: if a majority of
// them runs and can't reach the recovered node, there are two clusters. One that does reach it stops for good with
// node.ErrSuperseded. Other nodes join the new cluster with empty directories.
//
// Recover reads all the survivors' logs in full. It changes nothing if a directory is in use or belongs to another
// cluster. Unless TrustClock is set, it also changes nothing if the clock is more than a minute behind a group's last
// entry. With node.ErrDamageNotAccepted, it still returns a report of what would be lost. After an interruption or
// any other error, fix the cause and run Recover again.
func Recover(ctx context.Context, opts RecoverOptions) (*nodemodel.Recovery, error) {
	opts.Dir = fs.Resolve(nil, opts.Dir)
	opts.Others = fs.ResolveAll(nil, opts.Others)
	return restorer.Recover(ctx, restorer.RecoverOptions(opts), new(Factory))
}

// GroupRecovery is the request of [Host.RecoverGroup].
type GroupRecovery = model.GroupRecovery

// RecoverGroup restarts a store or a log that is on only some nodes and has lost its majority for good. The group
// continues from this host's replica, so call it on the surviving node with the longest log. The cluster and its
// other groups keep running. RecoverGroup blocks until [Host.Store] or [Host.Log] returns the recovered group, which
// then regains its replicas by itself.
//
// The group gets a new ID, so its earlier Stores and Logs fail with ErrGroupDropped. As after [Recover], a store
// continues at a higher revision, and each lease restarts.
//
// RecoverGroup needs a quorum of the cluster's catalog, and space for a second copy of the replica. It returns an
// *InvalidError if AcceptLoss is not set, or if it can't recover the group here, for example because the group's
// majority has answered within ten election timeouts. After ErrUncertain, [Host.Cluster] shows whether the group has a
// new ID. After any other error nothing was done.
func (h *Host) RecoverGroup(ctx context.Context, r GroupRecovery) (GroupInfo, error) {
	n, err := h.life.RunningNode()
	if err != nil {
		return GroupInfo{}, err
	}
	var info GroupInfo
	what := fmt.Sprintf("%.80q, accepting loss: %t", r.Name, r.AcceptLoss)
	err = h.recorder.administer(ctx, rpc.VerbRecoverGroup, "", what, func() error {
		id, err := n.RecoverGroup(ctx, controller.RecoverGroupOptions{
			Name: r.Name, AcceptLoss: r.AcceptLoss,
			Begin: func(_ node.HeldGroup, now, written time.Time) (nodemodel.FirstCommand, error) {
				return restorer.RaiseRevision(now, written, h.revisionBound(ctx, r.Name), 0)
			},
		})
		if err != nil {
			return catalogError(r.Name, err)
		}
		groups := n.Cluster().Groups
		i := slices.IndexFunc(groups, func(g node.ClusterGroup) bool { return g.ID == id })
		if i < 0 {
			return partlyDone("the group was recovered", ErrGroupDropped)
		}
		info = clusterinfo.Group(groups[i])
		return partlyDone("the group was recovered, but this node does not serve it yet",
			h.awaitServing(ctx, groups[i].HeldGroup))
	})
	return info, err
}

// revisionBound returns the revision that a store would have if it applied its whole log, or 0 if it serves
// nothing. It matters only if a MinRevision has put the store ahead of the clock.
func (h *Host) revisionBound(ctx context.Context, name string) Revision {
	g := h.hosted(name)
	if g.Store == nil || kvmachine.IsNew(bridge.Group(g.Group)) {
		return 0
	}
	var unapplied Revision
	for i, last := g.Group.Applied()+1, g.Group.Ledger().Last().Index; i <= last; i++ {
		record, _ := g.Group.Ledger().Record(i) // A trimmed entry has been applied, and a damaged one is not recovered.
		unapplied += kvmachine.MostRevisions(record.Body)
	}
	at, err := g.Store.Range(ctx, paging.NoKeys(Local))
	if err != nil {
		return 0
	}
	return at.Revision + unapplied
}
