package archiver

import (
	"context"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/internal/cluster/witness"
)

// This file removes the files of former nodes and clusters, which every start would have to list or read.

// removeFiles gives up at the first error. The files do no harm, and a later call removes them.
func (a *Archiver) removeFiles(ctx context.Context, dir string, obsolete func(k clusterKey, name string) bool) {
	names, err := a.storage.List(ctx, dir)
	for _, name := range names {
		if k, ok := parseName(name); ok && err == nil && obsolete(k, name) {
			err = a.storage.Delete(ctx, name)
		}
	}
}

// removeDeparted removes the files of the cluster's former members.
func (a *Archiver) removeDeparted(ctx context.Context, v witness.View) {
	ctx, cancel := context.WithTimeout(ctx, lookInterval) // A question must not wait for this.
	defer cancel()
	own := keyOf(a.host.Node)
	for _, dir := range []string{membersDir, busyDir} {
		a.removeFiles(ctx, dir, func(k clusterKey, name string) bool {
			wrote := func(m witness.Member) bool { return own.fileOf(dir, m.ID) == name }
			return k == own && !slices.ContainsFunc(v.Members, wrote)
		})
	}
}

// removeReplaced removes the files of earlier clusters. The ancestors' records and claims stay, for their voters that
// return. REQUIRES: the cluster owns the archive.
func (a *Archiver) removeReplaced(ctx context.Context) {
	own, lineage := keyOf(a.host.Node), a.host.Node.Lineage()
	names, err := a.storage.List(ctx, membersDir)
	if err != nil {
		return
	}
	ancestors := []uint64{own.timeline}
	// The last ID of a full lineage may be much older than the others, with forgotten ancestors in between.
	recent := lineage[:min(len(lineage), identity.MaxAncestors)]
	recentSince := own.timeline
	for _, name := range names {
		k, ok := parseName(name)
		if ok && slices.Contains(lineage, k.id) {
			ancestors = append(ancestors, k.timeline)
		}
		if ok && slices.Contains(recent, k.id) {
			recentSince = min(recentSince, k.timeline)
		}
	}
	a.removeFiles(ctx, membersDir, func(k clusterKey, _ string) bool {
		// A restore that was overtaken needs its claim in order to give way.
		mayGiveWay := k.timeline > recentSince && ageOf(k.timeline) < newFor
		return k.timeline < own.timeline && !slices.Contains(ancestors, k.timeline) && !mayGiveWay
	})
	a.removeFiles(ctx, busyDir, func(k clusterKey, _ string) bool { return k.timeline < own.timeline })
	a.removeInterim(ctx)
	a.tidied.Store(ctx.Err() == nil)
}

// tidyAtClose does that for a run that was too short for it.
func (a *Archiver) tidyAtClose(ctx context.Context) {
	if a.tidied.Load() || a.host.Node.Timeline() == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 2*lookInterval)
	defer cancel()
	if c, err := a.uncached().Open(ctx); err == nil && isComplete(c, keyOf(a.host.Node)) {
		a.removeReplaced(ctx)
	}
}
