package archive

import (
	"context"
	"sync"
)

// A manifest grows with the groups, and every node follows it. This file spares them the downloads of one that they
// have: a name is never used for other content, so a listing shows whether the archive has changed.

// polledStorage is the storage of continuous archiving. While Polled returns true, Open may overlook a damaged copy of
// the manifest. Backup, Check, Prune and Verify read both copies with any storage.
type polledStorage interface{ Polled() bool }

// winner is a manifest that was read from latestFile or written to it, so its writer has met no other.
type winner struct {
	storedManifest
	// shared decodes the manifest once, for callers that don't change it.
	shared func() (*manifest, error)
}

func newWinner(name string, data []byte) *winner {
	decode := func() (*manifest, error) { return decodeManifest(data) }
	return &winner{storedManifest{name, data}, sync.OnceValues(decode)}
}

// currentWinner returns the current manifest, with one download if it is new and none otherwise. It returns nil if
// the storage is not polled, or only load can tell which one that is.
//
// A writer that has reported success since has left a higher name. A higher name that is not in latestFile may also
// be late, or have lost a race.
func (a *Archive) currentWinner(ctx context.Context) (*winner, error) {
	if s, ok := a.storage.(polledStorage); !ok || !s.Polled() {
		return nil, nil
	}
	names, err := a.listManifests(ctx)
	if err != nil || len(names) == 0 {
		return nil, err
	}
	if w := a.winner.Load(); w != nil && w.name == last(names) {
		return w, nil
	}
	if _, err := a.readManifest(ctx, latestFile); err != nil && !isDamage(err) {
		return nil, err
	}
	w := a.winner.Load()
	if w == nil || w.name != last(names) {
		return nil, nil
	}
	a.seen.Store(&w.storedManifest)
	return w, nil
}

// loadForCatalog is like load, but the caller must not change the manifest.
func (a *Archive) loadForCatalog(ctx context.Context) (loaded, error) {
	w, err := a.currentWinner(ctx)
	if err != nil {
		return loaded{}, err
	}
	if w == nil {
		return a.load(ctx)
	}
	m, err := w.shared()
	return loaded{manifest: m}, err
}

// reload is like loadOrReplace, for a backup that has already looked for damage.
func (b *backup) reload(ctx context.Context) (loaded, error) {
	w, err := b.currentWinner(ctx)
	if err != nil {
		return loaded{}, err
	}
	if w == nil {
		return b.loadOrReplace(ctx)
	}
	m, err := decodeManifest(w.data)
	return loaded{manifest: m, highestName: w.name, winner: w.name}, err
}
