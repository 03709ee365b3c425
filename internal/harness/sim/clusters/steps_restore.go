package clusters

import (
	"context"
	"errors"
	"slices"
	"strconv"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// groupBackup has a machine's snapshot, or all records of a log.
type groupBackup struct {
	node.ReplicaData
	chunk []byte
}

// loseAllDisks backs up the cluster, and wipes all nodes. They must restore it with all acknowledged writes.
func (w *world) loseAllDisks() bool {
	c := w.main
	w.pauseFaults()
	w.settle()
	w.writesPaused = true
	w.sleep(2 * electionTimeout)
	var backup []groupBackup
	for number, g := range c.groups {
		b := backUp(c.leader(g).replica(g), g)
		if !g.declared {
			b.Placement = &node.Placement{Replicas: g.replicas, Settings: strconv.Itoa(number)}
		}
		backup = append(backup, b)
		g.committed = raft.ConfigurationEntry{}
		g.history = nil
		g.followed = 0
		g.restoredFormat = c.leader(g).replica(g).Format()
	}
	lineage := c.hosts[0].node.Lineage()
	unreachable := w.oneIn(2)
	crashes := w.random.IntN(3)
	expected := pick(w.random, []string{"", c.id})
	for _, h := range c.hosts {
		h.settings.ClusterID = expected
		h.emptyDisk()
		h.settings.Restore = func(_ context.Context, load func(node.RestoreOptions) error) error {
			if c.id != "" {
				violate("%v restores, although cluster %s exists", h, c.id)
			}
			if unreachable {
				unreachable = false
				return errors.New("the backup is unreachable")
			}
			if crashes > 0 {
				crashes--
				h.disk.CrashAt(h.disk.Ops() + 1 + w.random.IntN(60*len(backup)))
			}
			return load(restoreOptions(backup, lineage))
		}
	}
	c.id = ""
	clear(c.votes) // The catalog begins anew.
	w.writesPaused = false
	w.calm = false
	return w.settle()
}

// restoreLackedSpace reports whether a full disk has stopped the node before it joined its restored cluster.
func (h *host) restoreLackedSpace() bool {
	return h.settings.Restore != nil && h.full && h.node.Joining() != nil &&
		slices.ContainsFunc(h.node.Groups(), func(r *replica.Group) bool {
			return errors.Is(r.Role().Err, fs.ErrNoSpace)
		})
}

func backUp(r *replica.Group, g *group) groupBackup {
	b := groupBackup{ReplicaData: node.ReplicaData{Group: g.HeldGroup, Base: r.Ledger().Base()}}
	var err error
	if m, ok := r.Machine().(*machine); ok {
		state, _ := m.Image()
		b.chunk, _ = state.Next()
		b.Base, err = r.Ledger().BaseAt(r.Applied())
	}
	for i := b.Base.ID.Index + 1; err == nil && i <= r.Applied(); i++ {
		record, readErr := r.Record(i)
		b.chunk = append(b.chunk, record.Raw...)
		err = readErr
	}
	if err != nil {
		violate("backing up group %q: %w", g.Name, err)
	}
	return b
}

func restoreOptions(backup []groupBackup, lineage []string) node.RestoreOptions {
	opts := node.RestoreOptions{Lineage: lineage}
	for _, b := range backup {
		if b.Group.Machine {
			b.Snapshot = &snapshot{chunk: b.chunk}
			b.SnapshotAt = b.Base.ID
		} else {
			b.Records = &snapshot{chunk: b.chunk}
		}
		opts.Replicas = append(opts.Replicas, b.ReplicaData)
	}
	return opts
}
