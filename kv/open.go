package kv

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/internal/api/txscope/turns"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/internal/store/history"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/node"
)

// Open starts an embedded node (a [Host]) and returns its store named "kv". The node also runs any
// other groups that opts lists. Open blocks while the groups' logs are recovered from disk. Closing
// the returned store closes the whole node.
//
// Open can return before the cluster has a leader. Until it has one, writes and linearizable reads wait.
// A new cluster forms once all its initial members are running: the nodes that [Options.Seeds] leads to,
// or those in [Options.Peers]. Nodes that share a DNS name in Seeds first wait for [Options.BootstrapWait],
// 35 s by default, because a DNS cache may hide them from a cluster that already runs. That wait does not
// apply to a restart, to joining a cluster, or to restoring an archive. Empty nodes also wait beside an archive
// that holds a cluster; see [ArchiveOptions].
//
// Open fails if the directory is in use or belongs to another node or cluster, or if a port can't be
// bound. It also fails if the store "kv" is damaged and can't be repaired from the peers; see Host.Open.
// Any other damaged group stays closed until it is repaired; Host.Groups reports its error. If the directory
// has a declared group that opts omits, Open fails with [ErrGroupOmitted].
func Open(opts Options) (*Store, error) {
	if err := opts.Validate(); err != nil {
		closeListeners(opts.Frontends)
		return nil, err
	}
	h, err := OpenHost(context.Background(), opts.host())
	if err != nil {
		return nil, err
	}
	s := h.Store(groupName)
	s.ownsHost = true
	return s, nil
}

// AttachOptions are the settings of a store in a [GroupOptions]. Zero values mean the defaults.
type AttachOptions struct {
	// KeepHistory and HistoryBytes limit how long old revisions stay readable; see [Options.KeepHistory].
	KeepHistory  time.Duration
	HistoryBytes uint64
	// LeaderOnly makes writes fail with *NotLeaderError while another node leads, instead of being forwarded.
	LeaderOnly bool
}

// Attach returns the store of a group that was opened with this package's [Factory]. Closing the
// store does not close the node. Old revisions are compacted automatically; see [Store.KeepHistory].
func Attach(group *node.Group) (*Store, error) {
	if group == nil {
		return nil, fmt.Errorf("kv: %w, or it is damaged", ErrNoGroup)
	}
	return attach(bridge.Group(group), AttachOptions{}, nil)
}

// attach returns the store of a group. log is the logger of the group's host, or nil.
func attach(group *replica.Group, opts AttachOptions, log *slog.Logger) (*Store, error) {
	if !kvmachine.Runs(group) {
		return nil, fmt.Errorf(
			"kv: group %q is not a key-value group: expected a machine made by a Factory of this package, found %T",
			group.Name(), group.Machine())
	}
	maintainer, err := history.MaintainerOf(group, opts.KeepHistory, opts.HistoryBytes, log)
	if err != nil {
		return nil, err
	}
	s := &Store{group: group, maintainer: new(atomic.Pointer[history.Maintainer]), turns: turns.NewQueue()}
	s.tables = new(txscope.Memo)
	s.lendViews(s)
	s.maintainer.Store(maintainer)
	s.behind = fault.NewAlarm(keepUpInterval, group.KeepingUp)
	s.implicit = once.NewSet(sessionStore{s})
	s.replica = groupReplica{kvmachine.Group{Group: group}, opts.LeaderOnly, s.implicit}
	return s, nil
}

// Group returns the store's Raft group, through which you can follow role changes and read the log.
func (s *Store) Group() *node.Group { return bridge.PublicGroup(s.group) }

// Status is the state of a store's replica. It embeds the status of the Raft group. Revision is the
// latest applied revision, and Compacted is the oldest readable one.
type Status struct {
	node.Status
	Revision, Compacted Revision
}

// Status returns the state of this replica, leader or not. It fails with ErrClosed or ctx's error.
// It also fails with node.ErrNotAdmitted while the node waits to be accepted. An initial member
// (Options.Peers) with a new data directory must be accepted by all other initial members; see
// [node.Node.Admitted].
func (s *Store) Status(ctx context.Context) (Status, error) {
	group, err := s.group.Status(ctx)
	if err != nil {
		return Status{}, err
	}
	m := s.replica.Current()
	return Status{Status: node.Status(group), Revision: m.Revision(), Compacted: m.Compacted()}, nil
}

// Transfer hands the leadership of the store from this node to the given node, and blocks until
// that node leads. It returns the errors of [node.Group.Transfer]. It also fails with ErrBusy if
// too many records are waiting to be written to the audit log (Options.Observe).
func (s *Store) Transfer(ctx context.Context, to NodeID) error {
	var err error
	recorded := s.recorder.administer(ctx, rpc.VerbTransfer, s.group.Name(), "to "+string(to), func() error {
		err = s.group.Transfer(ctx, to)
		if err != nil && (ctx.Err() != nil || errors.Is(err, ErrClosed) || errors.As(err, new(*FailedError))) {
			return ErrUncertain // the target may have been told to take over
		}
		return err
	})
	return cmp.Or(err, recorded)
}
