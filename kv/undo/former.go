package undo

import (
	"context"
	"slices"
	"time"

	clustercatalog "github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/raft"
)

// A store gets a new ID when it is dropped and created again, or recovered. A time then selects the store that had
// the name. A revision never does, because each store counts its own.

// isPresent reports whether an archived store is the one that has its name now.
func isPresent(g archive.GroupRanges, present archive.Target) bool {
	return g.Dropped.IsZero() && (present.GroupID == 0 || g.ID == present.GroupID)
}

// isFormer reports whether the archived store with an ID is another than the one that has its name now.
func isFormer(catalog *archive.Catalog, present archive.Target, id raft.GroupID) bool {
	if present.GroupID != 0 {
		return id != present.GroupID
	}
	// The cluster is unrelated, or does not tell the ID. So the archive has to know.
	isLive := func(g archive.GroupRanges) bool { return g.ID == id && g.Dropped.IsZero() }
	return !slices.ContainsFunc(catalog.Series[len(catalog.Series)-1].Groups, isLive)
}

// storeAt returns the GroupID that selects the store which had the present one's name at the target's time.
func storeAt(ctx context.Context, catalog *archive.Catalog, present archive.Target) (raft.GroupID, error) {
	if present.Time.IsZero() || !knowsOwner(catalog) {
		return present.GroupID, nil
	}
	if present.GroupID < clustercatalog.MinCreatedID || present.Time.Before(clustercatalog.CreatedAt(present.GroupID)) {
		return 0, nil // The archive chooses.
	}
	// The present store, B, was created before the target's time, and the archive may name another for that time:
	//
	//   - A, which B had replaced. The archive has not learned of that yet, so B is right.
	//   - C, which had replaced B. A restore has brought B back since, so C is right.
	//
	// IDs grow with time, A < B < C, so the higher one is right in both cases.
	byName := archive.Target{Group: present.Group, Time: present.Time}
	series, err := catalog.Find(byName)
	if err != nil {
		return present.GroupID, nil // The archive names no store for that time.
	}
	readers, err := series.Read(ctx, byName)
	if err != nil {
		return 0, err
	}
	return max(present.GroupID, readers[0].ID), nil
}

// knowsOwner reports whether an archive names its cluster. Otherwise a store with another ID may be a stranger's.
func knowsOwner(catalog *archive.Catalog) bool { return len(catalog.Lineage) > 0 }

// storesSince returns the present store in the archive's newest series, after the others that have had its name
// since a time. If that time is zero, it returns no others.
func storesSince(catalog *archive.Catalog, present archive.Target, since time.Time) (stores []archive.GroupRanges) {
	for _, g := range catalog.Series[len(catalog.Series)-1].Groups {
		switch {
		case g.Name != present.Group, g.Kind != archive.Store:
		case isPresent(g, present):
			stores = append(stores, g)
		case since.IsZero(), !knowsOwner(catalog):
		case g.Dropped.IsZero(), g.Dropped.After(since):
			stores = append(stores, g)
		}
	}
	return stores
}
