package restorer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/base/spool"
	"github.com/ledgerkv/ledgerkv/internal/offline/replay"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file gives a restore to an earlier point the users of the latest backup, so that it undoes no revocation.

// takeLatestUsers plans the commands that replace the restored users.
func (p *restorePlan) takeLatestUsers(ctx context.Context, catalog *archive.Catalog) error {
	p.opts.Step("reading users")
	spool.From(ctx).Seal() // The later files are read only once, and Dir need not have room for them.
	p.userCommands = map[node.GroupID][][]byte{}
	for _, name := range p.usersStores(catalog) {
		if err := p.takeUsersOf(ctx, catalog, name); err != nil {
			return fmt.Errorf("kv: taking the users of store %q from the latest backup: %w; to restore the users, roles "+
				"and tokens of the earlier point, even revoked ones, pass --old-users (in Go, OldUsers)", name, err)
		}
	}
	return nil
}

// usersStores names the stores from which the restored cluster may take its users.
func (p *restorePlan) usersStores(catalog *archive.Catalog) (names []string) {
	if p.store(p.opts.UsersStore) != nil {
		return []string{p.opts.UsersStore}
	}
	for _, g := range p.groups {
		if g.Kind == archive.Store && g.Placement == nil {
			names = append(names, g.Name)
		}
	}
	for _, g := range catalog.Series[len(catalog.Series)-1].Groups {
		if g.Kind == archive.Store && g.Placement == nil && g.Dropped.IsZero() {
			names = append(names, g.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// store returns the restored store of a name, or nil.
func (p *restorePlan) store(name string) *archivedGroup {
	for i, g := range p.groups {
		if g.Name == name && g.Kind == archive.Store {
			return &p.groups[i]
		}
	}
	return nil
}

func (p *restorePlan) takeUsersOf(ctx context.Context, catalog *archive.Catalog, name string) (err error) {
	g := p.store(name)
	old := new(access.State)
	if g != nil {
		if old, err = replayAccess(ctx, *g); err != nil {
			return err
		}
	}
	latest, until, err := latestAccess(ctx, catalog, name)
	switch {
	case isLasting(err) && !old.HasUsers() && !latest.HasUsers():
		p.result.OldUsers = true // Nothing that can be read has users, so there is nobody to revive.
		return nil
	case err != nil:
		return fmt.Errorf("it can't be read: %w", err)
	case old.HasUsers() && !latest.HasUsers():
		return errors.New("it has no users, so the restored data would be open to anyone")
	case old.AuthEnabled() && !latest.AuthEnabled():
		return errors.New("it has authentication disabled, so the restored data would be open to anyone")
	case g == nil && latest.AuthEnabled():
		return errors.New("the store did not exist at the earlier point, so the restored data would be open to anyone")
	case g == nil:
		return nil
	}
	if p.result.UsersTime.IsZero() || until.Before(p.result.UsersTime) {
		p.result.UsersTime = until
	}
	maxBody := int(min(g.SegmentSize/4-raft.RecordHeaderSize, kvlimit.MaxEntryBytes)) // within node.Group.MaxBody
	p.userCommands[g.ID], err = accessCommands(old, userChanges(old, latest), maxBody)
	return err
}

// latestAccess returns the last archived access state of a store, and the time of that backup. With an error, the
// state is the last one that could be read.
func latestAccess(ctx context.Context, catalog *archive.Catalog, name string) (*access.State, time.Time, error) {
	series, r, err := latestBackup(ctx, catalog, name)
	if err != nil || r.Kind != archive.Store {
		return new(access.State), time.Time{}, err
	}
	var until time.Time
	for _, g := range series.Groups {
		if g.ID == r.ID {
			until = g.Ranges[len(g.Ranges)-1].Until
		}
	}
	state, err := replayAccess(ctx, archivedGroup{Reader: r})
	return state, until, err
}

// latestBackup returns the backup with a group's most recent entry.
func latestBackup(ctx context.Context, catalog *archive.Catalog, name string) (*archive.Series, *archive.Reader, error) {
	target := archive.Target{Group: name}
	series, err := catalog.Find(target)
	if err != nil {
		return nil, nil, err
	}
	readers, err := series.Read(ctx, target)
	if err != nil {
		return nil, nil, err
	}
	if !series.Unconfirmed {
		return series, readers[0], nil
	}
	// A replica without a quorum may have missed a revocation that an earlier backup has.
	others := *catalog
	others.Series = slices.DeleteFunc(slices.Clone(catalog.Series), func(s *archive.Series) bool {
		return s == series || s.Timeline != series.Timeline
	})
	earlier, r, err := latestBackup(ctx, &others, name)
	if errors.Is(err, archive.ErrOutOfRange) {
		return series, readers[0], nil
	}
	if err != nil {
		return nil, nil, err
	}
	theirs, ours := r.Last.ID, readers[0].Last.ID
	if cmp.Or(cmp.Compare(theirs.Term, ours.Term), cmp.Compare(theirs.Index, ours.Index)) > 0 {
		return earlier, r, nil
	}
	return series, readers[0], nil
}

// replayAccess returns a store's access state at its end, or at an error. It replays all entries, because sessions and
// leases decide whether a change takes effect.
func replayAccess(ctx context.Context, g archivedGroup) (*access.State, error) {
	store, err := replay.FromArchive(ctx, g.Reader)
	if err != nil {
		return new(access.State), err
	}
	defer store.Close()
	err = store.Run(ctx, func(next *ledger.Record) bool { return next.ID.Index == g.before })
	return store.Access(), err
}
