package archive

import (
	"bytes"
	"context"
	"sync"
)

// A manifest grows with the groups, and every node follows it. This file spares them the downloads of one that they
// have: a name is never used for other content, so a listing shows whether the archive has changed.

// polledStorage is the storage of continuous archiving. While Polled returns true, Open may overlook a damaged copy of
// the manifest, and Backup with SkipCheck may replace one without reporting it. Check, Prune and Verify read both
// copies with any storage.
type polledStorage interface{ Polled() bool }

// seenManifest is the manifest that an Archive has in memory.
type seenManifest struct {
	// name is that of its copy in manifestDir.
	name string
	data []byte
	// won is set if it was also found in latestFile, or written there. A writer puts a manifest there only after its
	// listing has shown no rival.
	won bool
	// shared decodes the manifest once, for callers that don't change it.
	shared func() (*manifest, error)
}

// remember notes a manifest that was read from a file or written to it.
func (a *Archive) remember(file string, m *manifest, data []byte) {
	won := file == latestFile
	switch old := a.seen.Load(); {
	case m.Sequence == 0: // It only marks a new archive, and has no other copy that could be lost.
	case old != nil && old.won && bytes.Equal(old.data, data):
	default:
		decode := func() (*manifest, error) { return decodeManifest(data) }
		a.seen.Store(&seenManifest{name: m.name(), data: data, won: won, shared: sync.OnceValues(decode)})
	}
}

// pollWinner returns the current manifest, with one download if it is new and none otherwise. It returns nil if the
// storage is not polled, or only load can tell which one that is.
//
// For example, with names written as generation-sequence: 1-5 is in memory, and has won. A writer stores 1-6 before it
// reports success, so 1-5 is current as long as the listing ends with it. If the listing ends with 1-6 and latestFile
// has that too, then 1-6 is current. If latestFile has another, 1-6 may be unfinished, late, or the loser of a race.
func (a *Archive) pollWinner(ctx context.Context) (*seenManifest, error) {
	if s, ok := a.storage.(polledStorage); !ok || !s.Polled() {
		return nil, nil
	}
	names, err := a.listManifests(ctx)
	if err != nil || len(names) == 0 {
		return nil, err
	}
	if w := a.seenWinner(last(names)); w != nil {
		return w, nil
	}
	if _, err := a.readManifest(ctx, latestFile); err != nil && !isDamage(err) {
		return nil, err
	}
	return a.seenWinner(last(names)), nil
}

// seenWinner returns the manifest in memory if it has a name and has won, and otherwise nil.
func (a *Archive) seenWinner(name string) *seenManifest {
	if seen := a.seen.Load(); seen != nil && seen.won && seen.name == name {
		return seen
	}
	return nil
}

// loadForCatalog is like load, but the caller must not change the manifest.
func (a *Archive) loadForCatalog(ctx context.Context) (loaded, error) {
	w, err := a.pollWinner(ctx)
	if err != nil {
		return loaded{}, err
	}
	if w == nil {
		return a.load(ctx)
	}
	m, err := w.shared()
	return loaded{manifest: m}, err
}

// largeManifest is the size in bytes from which a listing costs less than the download of both copies.
const largeManifest = 32 << 10

// knownWinner returns the current manifest if it can tell that more cheaply than load, and otherwise nil.
func (b *backup) knownWinner(ctx context.Context, poll bool) (*seenManifest, error) {
	seen := b.seen.Load()
	large := seen != nil && len(seen.data) >= largeManifest
	if poll || (large && b.SkipCheck) { // The commit replaces both copies, so neither has to be intact.
		if w, err := b.pollWinner(ctx); w != nil || err != nil {
			return w, err
		}
	}
	if seen == nil || !b.SkipCheck {
		return nil, nil
	}
	// A continuous backup needs no listing if both copies are the one that it saw last. A writer that has reported
	// success has replaced them, and commit finds any other.
	for _, file := range []string{latestFile, seen.name} {
		if data, err := b.get(ctx, file); err != nil || !bytes.Equal(data, seen.data) {
			return nil, nil // load finds out why.
		}
	}
	return seen, nil
}
