package restorer

import (
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/consumerkeys"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/node"
)

// This file decides whether a single restored store may run its jobs.

// pausing returns the commands that pause or resume a group which is restored from an archive. It fails if the group
// has to be paused, and the cluster can't do that.
func (l *Loader) pausing(r request, from *archive.Catalog, isStore bool) ([][]byte, error) {
	groups := l.Node.Internal().Loader
	switch {
	case !isStore:
		return nil, nil
	case r.Resume && (r.Replace || groups.State().Replaced || l.Node.Rehearsal()):
		// The archived store may itself be paused. Other clusters have paused none, and a further command would
		// needlessly shut out release 0.11.
		return [][]byte{kvmachine.AppendDelete(nil, []byte(consumerkeys.StorePausedKey))}, nil
	case r.Resume:
		return nil, nil
	case r.From == r.Name && !l.rehearses(from):
		return nil, nil
	}
	// A node of release 0.11 could not load the copy as the others do, and its workers would run the jobs.
	if err := groups.CheckCommands(); err != nil {
		return nil, refusal("group", nil, "a copy can't start paused: %v; to let its jobs run at once, "+
			"give --resume (in Go, Resume)", err)
	}
	return [][]byte{pauseStore()}, nil
}

// rehearses reports whether the node is a rehearsal, and an archive is that of another cluster, which may be live.
func (l *Loader) rehearses(from *archive.Catalog) bool {
	own := l.Node.Lineage()
	return l.Node.Rehearsal() && !slices.ContainsFunc(from.Lineage, func(id string) bool {
		return slices.Contains(own, id)
	})
}

// beginThen adds commands to those of begin.
func beginThen(begin node.BeginFunc, commands [][]byte) node.BeginFunc {
	return func(g node.HeldGroup, now, written time.Time) (node.FirstCommand, error) {
		first, err := begin(g, now, written)
		return then(first, commands...), err
	}
}
