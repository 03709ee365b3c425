package archive

import (
	"context"
	"fmt"
)

// storedManifest is a file in manifestDir.
type storedManifest struct {
	name string
	data []byte
}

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
func (b *backup) loadOrReplace(ctx context.Context) (loaded, error) {
	seen := b.seen.Load()
	l, err := b.loadOrRecall(ctx)
	switch {
	case err == nil && l.highestName == "" && seen != nil:
		l.damage = &DamageError{seen.name, missing{}}
	case err == nil || !l.unreadable:
	case b.TakeOver:
		l.damage = err
		l.manifest = new(manifest)
		return l, nil
	default:
		err = fmt.Errorf("%w; no copy of the manifest is intact; to give up the earlier backups and begin again, %s",
			err, takeOverAdvice)
	}
	return l, err
}
