package controller

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/offline/recovery"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/vfs"
)

// ErrDamageNotAccepted means that a recovery would lose data that a surviving node once held.
// Nothing was changed. See RecoverOptions.AcceptDamage.
var ErrDamageNotAccepted = recovery.ErrDamageNotAccepted

// maxSurvivors bounds the directories of one recovery.
const maxSurvivors = 64

// RecoverOptions are the settings of Recover. Zero values mean the defaults.
type RecoverOptions struct {
	// Dir is the data directory of the surviving node that becomes the new cluster's only member.
	// Required.
	Dir string
	// Others are the directories of up to 63 other surviving nodes, or copies of those directories.
	// Recover only reads them.
	Others []string
	// DryRun makes Recover change nothing, and only report what it would do.
	DryRun bool
	// AcceptDamage lets Recover proceed even if some entries are unreadable on all surviving nodes.
	// The affected group loses those entries. A group with no readable data starts empty.
	// So does a group that is placed only on nodes that are not among the survivors.
	AcceptDamage bool
	// FS, Clock, Begin, TrustClock and Rehearsal are as in [model.RestoreOptions].
	FS         vfs.FS
	Clock      model.Clock
	Begin      model.BeginFunc
	TrustClock bool
	Rehearsal  bool
	// Applied, if not nil, reports how far the on-disk state machines of a surviving node have
	// applied their logs. dir is that node's data directory. Each element of places locates one state
	// machine. For each place, Applied returns the index of the last applied entry, or 0 if the place
	// holds no state. Applied must not modify anything. Recover keeps a state machine's on-disk state
	// only if its applied index lies within the recovered log. A state that is not kept is rebuilt
	// from a snapshot and the log when the node starts.
	Applied func(ctx context.Context, dir string, places []statemachine.Place) ([]raft.Index, error)
	// Checkpointer reads the survivors' checkpoints; for stores, it is a kv.Factory. If it is nil and a
	// checkpoint is needed, Recover fails and changes nothing.
	Checkpointer statemachine.Checkpointer
}

// Validate checks the options. It returns the problems that it finds as one error, or nil if it
// finds none.
func (o RecoverOptions) Validate() error {
	var faults []error
	fault := func(format string, args ...any) { faults = append(faults, fmt.Errorf("node: "+format, args...)) }
	dirs := append([]string{o.Dir}, o.Others...)
	if len(dirs) > maxSurvivors {
		fault("%d directories to recover from, expected at most %d", len(dirs), maxSurvivors)
	}
	for i, dir := range dirs {
		if dir == "" {
			fault("RecoverOptions.Dir or one of RecoverOptions.Others is empty")
		} else if slices.ContainsFunc(dirs[:i], func(d string) bool { return path.Clean(d) == path.Clean(dir) }) {
			fault("the directory %s is given twice", dir)
		}
	}
	return errors.Join(faults...)
}

// Recover restarts a cluster that has permanently lost its quorum. It converts the directory of one
// stopped, surviving node, in place, into a single-node cluster with all groups. Each group
// continues from the most up-to-date usable log among the surviving nodes. Damaged entries in that
// log are replaced with intact copies from the other survivors.
//
// After Recover, you can start the node with its old options. Other nodes join the new cluster with
// empty directories, and can have any IDs. The recovered node refuses members that still use their
// old directories. Such a member stops permanently with [config.ErrSuperseded] once it has dialed the
// recovered node and recognized that node as a member of the old cluster.
//
// The new cluster is the old one's successor, and builds a new catalog. So Recover also helps if only
// the catalog has lost its quorum. A group stays dropped if a survivor knows that it was dropped.
//
// Writes that only the lost nodes held are gone. Make sure that those nodes stay down. Recover does
// not notify them. If a majority of the old members runs and cannot contact the recovered node,
// those members elect a leader, and you have two separate clusters.
//
// Recover reads all the survivors' logs in full. It changes nothing if a directory is in use or
// belongs to another cluster. Unless TrustClock is set, it also changes nothing if the clock is
// more than a minute behind the time of a group's last entry. If Recover fails with
// ErrDamageNotAccepted, it still returns a Recovery that describes what would be lost. If Recover
// is interrupted or fails for another reason, fix the cause and run Recover again.
func Recover(ctx context.Context, opts RecoverOptions) (report *model.Recovery, err error) {
	if err := opts.Validate(); err != nil {
		return nil, err
	}
	o := config.Options{Clock: opts.Clock}
	o.SetDefaults()
	found, err := recovery.Run(ctx, recovery.Options{
		Dir: fs.Resolve(opts.FS, opts.Dir), Others: fs.ResolveAll(opts.FS, opts.Others),
		DryRun: opts.DryRun, AcceptDamage: opts.AcceptDamage,
		FS: opts.FS, Rehearsal: opts.Rehearsal, Applied: opts.Applied, Checkpointer: opts.Checkpointer,
	}, NewTimeline(o.Clock, opts.TrustClock, opts.Begin))
	if found == nil {
		return nil, err
	}
	report = &model.Recovery{Node: found.Node, Timeline: found.Timeline, Notes: found.Notes}
	for _, g := range found.Groups {
		report.Groups = append(report.Groups, model.RecoveredGroup{
			HeldGroup: model.HeldGroup(g.Group), Last: g.Last, Time: g.Time, From: g.From,
			Missing: g.Missing, Lost: g.Lost,
		})
	}
	return report, err
}
