package archive

import (
	"cmp"
	"context"
	"fmt"
	"time"
)

// loadOrRecall is like load, but uses the copy in memory if the current manifest has no other.
func (a *Archive) loadOrRecall(ctx context.Context) (loaded, error) {
	l, err := a.load(ctx)
	if seen := a.seen.Load(); l.unreadable && seen != nil && seen.name == l.highestName {
		l.damage = err
		l.manifest, err = decodeManifest(seen.data)
	}
	return l, err
}

// loadOrReplace is like loadOrRecall, but continues if both copies of the manifest are lost. If they are only
// unreadable, the archive may be another cluster's, so that needs a takeover.
//
// With poll, a polled storage is not asked for a manifest that is in memory, so damage to its copies goes unreported.
func (b *backup) loadOrReplace(ctx context.Context, poll bool) (loaded, error) {
	seen := b.seen.Load()
	switch w, err := b.knownWinner(ctx, poll); {
	case err != nil:
		return loaded{}, err
	case w != nil:
		m, err := decodeManifest(w.data)
		return loaded{manifest: m, highestName: w.name, winner: w.name}, err
	}
	l, err := b.loadOrRecall(ctx)
	switch {
	case err == nil && l.highestName == "" && seen != nil:
		l.damage = &DamageError{seen.name, missing{}}
		l.manifest, err = b.recallIfIntact(ctx, seen)
	case err == nil && l.highestName == "":
		l.damage, err = b.findOrphans(ctx)
	case err == nil || !l.unreadable:
	case b.TakeOver:
		l.damage = err
		l.manifest = new(manifest)
		return l, nil
	default:
		err = b.explainUnreadable(err)
	}
	return l, err
}

// explainUnreadable names the way out that suits the caller. A node may have no port for a backup by hand.
func (a *Archive) explainUnreadable(damage error) error {
	if s, ok := a.storage.(guardedStorage); ok {
		return s.ExplainUnreadable(damage)
	}
	return fmt.Errorf("%w; no copy of the manifest is intact; to give up the earlier backups and begin again, %s",
		damage, takeOverAdvice)
}

// recallIfIntact returns a deleted manifest if its owner's files are all there. Otherwise it returns an
// empty one, since the archive may have been emptied on purpose.
func (a *Archive) recallIfIntact(ctx context.Context, seen *seenManifest) (*manifest, error) {
	m, err := decodeManifest(seen.data)
	if err != nil || m.owner() == nil {
		return new(manifest), err
	}
	c := a.newChecker()
	err = c.checkSeries(ctx, cmp.Or(m.confirmed(m.owner().Timeline), m.owner()))
	if err != nil || c.files == 0 || len(c.damaged) > 0 {
		return new(manifest), err
	}
	return m, nil
}

// findOrphans describes a file in an archive without a manifest that is too old for a running first backup.
func (a *Archive) findOrphans(ctx context.Context) (damage, err error) {
	names, err := a.storage.List(ctx, dataDir)
	if err != nil {
		return nil, fmt.Errorf("archive: listing %s: %w", dataDir, err)
	}
	for _, name := range names {
		if started, ok := runStart(name); ok && time.Since(timeOf(started)) > maxRun {
			return &DamageError{latestFile, fmt.Errorf("%w although %s exists, so any earlier backups are lost",
				missing{}, name)}, nil
		}
	}
	return nil, nil
}
