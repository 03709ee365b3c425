package opener

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/host/hosted"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node"
)

// OpenDeclared opens the declared groups in their order, and calls opened with each replica, or nil, before it
// publishes that. It returns the indexes of the groups that the node is repairing, for OpenRepaired.
func (o *Opener) OpenDeclared(opened func(*replica.Group)) (repairing []int, _ error) {
	var damaged []error
	for i, s := range o.Groups.Declared() {
		g := o.open(o.Host.Settings(i))
		opened(g.Replica)
		if errors.As(g.Err, new(*node.RepairingError)) {
			repairing = append(repairing, i)
		} else if _, corrupt := errors.AsType[*ledger.CorruptionError](g.Err); corrupt && !s.Required {
			o.Log.Error("a group could not be opened; the others are served, /healthz fails",
				"group", s.Name, "err", g.Err)
			damaged = append(damaged, g.Err)
		} else if g.Err != nil && (s.Required || !errors.Is(g.Err, node.ErrGroupDropped)) {
			return nil, g.Err
		}
		if err := o.publishDeclared(g, s.Required); err != nil {
			return nil, err
		}
	}
	if len(damaged) == len(o.Groups.Declared()) {
		return nil, fmt.Errorf("kv: no group could be opened: %w", errors.Join(damaged...))
	}
	return repairing, nil
}

// publishDeclared publishes the outcome of opening a declared group.
func (o *Opener) publishDeclared(g hosted.Group, required bool) error {
	if errors.Is(g.Err, node.ErrGroupDropped) && !required {
		return o.Groups.Remove(g)
	}
	return o.Groups.Publish(g)
}

// ErrOmitted is kv.ErrGroupOmitted.
var ErrOmitted = errors.New("which the configuration does not name")

// CheckOmitted refuses options that omit a group that has a replica in the directory. The
// group would silently lose this replica's vote.
func (o *Opener) CheckOmitted() error {
	opts := o.Settings
	var err error
	var omitted []error
	for _, g := range o.Node.Cluster().Groups {
		if !g.Local || g.Placement != nil || o.Groups.Declares(g.ID) {
			continue
		}
		held := g.HeldGroup
		dir := filepath.Join(opts.Dir, datadir.GroupsDir, datadir.ReplicaName(held.ID))
		if opts.FS == nil {
			_, err = os.Stat(dir)
		} else {
			_, err = opts.FS.List(filepath.ToSlash(dir))
		}
		if !errors.Is(err, fs.ErrNotExist) {
			omitted = append(omitted, fmt.Errorf("kv: %s holds %s, %w: add it to the groups. If it is retired on "+
				"every node, remove %s; its id and name can't be used again", opts.Dir, held, ErrOmitted, dir))
		}
	}
	return errors.Join(omitted...)
}
