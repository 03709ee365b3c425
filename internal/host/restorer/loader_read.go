package restorer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// This file reads the data of one waiting group.

var errNoArchive = errors.New("the node has no archive")

// sharedCatalog saves each load the download of the manifest, which lists all groups.
type sharedCatalog struct {
	from *archive.Archive
	// turn is a lock whose waiters can give up. It holds the catalog, which may be nil.
	turn chan *archive.Catalog
}

func (s *sharedCatalog) init(from *archive.Archive) {
	s.from = from
	s.turn = make(chan *archive.Catalog, 1)
	s.turn <- nil
}

// get returns the catalog, and reads it again if it is the outdated one.
func (s *sharedCatalog) get(ctx context.Context, outdated *archive.Catalog) (c *archive.Catalog, err error) {
	select {
	case c = <-s.turn:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if c == nil || c == outdated {
		c, err = s.from.Open(ctx)
	}
	s.turn <- c
	return c, err
}

// forget frees the catalog, unless it is being read.
func (s *sharedCatalog) forget() {
	select {
	case <-s.turn:
		s.turn <- nil
	default:
	}
}

// load stores a group's data on the node.
func (l *Loader) load(ctx context.Context, g *catalog.Group) error {
	if l.Archive.Storage == nil {
		return errNoArchive
	}
	c, err := l.archive.get(ctx, nil)
	if err != nil {
		return ReadError{err}
	}
	if err = l.loadFrom(ctx, c, g); !isLasting(err) {
		return err
	}
	// The catalog may be older than the group, or than a prune.
	if c, err = l.archive.get(ctx, c); err != nil {
		return ReadError{err}
	}
	return l.loadFrom(ctx, c, g)
}

func (l *Loader) loadFrom(ctx context.Context, c *archive.Catalog, g *catalog.Group) error {
	data, err := findSource(ctx, c, g.Source)
	if err != nil {
		return ReadError{err}
	}
	for {
		// Under a new ID, only a log that is loaded whole gets new checksums, and the replicas must agree on those.
		if whole := data.LogBase.ID.Index == 0; whole != g.Source.Whole && !g.Resumes() {
			return fmt.Errorf("%w: the snapshot that was verified is gone", archive.ErrOutOfRange)
		}
		snapshotErr, err := l.store(ctx, g, data)
		if snapshotErr == nil {
			return err
		}
		if err := data.FallBack(ctx, snapshotErr); err != nil {
			return ReadError{err}
		}
		l.Log.Warn("an archived snapshot is damaged, so an older one is loaded", "group", g.Name, "err", snapshotErr)
	}
}

// findSource returns the data that a source names.
func findSource(ctx context.Context, c *archive.Catalog, source *catalog.Source) (archivedGroup, error) {
	target := archive.Target{Group: source.Name, GroupID: source.Group, AllowStale: true}
	if source.Time != 0 {
		target.Time = time.Unix(0, int64(source.Time))
	}
	for _, series := range slices.Backward(c.Series) {
		readers, err := series.Read(ctx, target)
		if errors.Is(err, archive.ErrOutOfRange) {
			continue
		}
		if err != nil {
			return archivedGroup{}, err
		}
		r := readers[0]
		// A restored cluster's first backup moves the groups to its own timeline.
		sameHistory := series.Timeline == source.Timeline || r.Last.ID == source.Last
		if sameHistory && r.Base.ID.Index <= source.Last.Index && source.Last.Index <= r.Last.ID.Index {
			return archivedGroup{Reader: r, before: source.Last.Index + 1}, nil
		}
	}
	return archivedGroup{}, fmt.Errorf("%w: the archive no longer has entry %v of %q",
		archive.ErrOutOfRange, source.Last, source.Name)
}

// store makes one attempt. snapshotErr is set if it has failed because the snapshot could not be read.
func (l *Loader) store(ctx context.Context, g *catalog.Group, data archivedGroup) (snapshotErr, _ error) {
	next, stop := iter.Pull2(data.records(ctx))
	defer stop()
	records := &watchedChunks{ChunkSource: &recordChunks{next: next}}
	replica := node.ReplicaData{Base: data.LogBase, Records: records, SnapshotAt: data.Base.ID}
	// At an earlier point, the latest ages would at once expire what the restore is meant to bring back.
	if data.Last.ID == g.Source.Last {
		replica.Ages = data.Ages
	}
	var snapshot watchedChunks
	if data.HasSnapshot {
		chunks := data.Chunks(ctx)
		defer chunks.Close()
		snapshot.ChunkSource = chunks
		replica.Snapshot = &snapshot
	}
	err := l.Node.Loader.Load(ctx, g, replica)
	if records.err != nil {
		err = ReadError{err}
	}
	return snapshot.err, err
}

// watchedChunks tells a failure of the archive from one of the disk.
type watchedChunks struct {
	statemachine.ChunkSource
	err error
}

// Next implements statemachine.ChunkSource.
func (w *watchedChunks) Next() ([]byte, error) {
	chunk, err := w.ChunkSource.Next()
	if err != nil && err != io.EOF {
		w.err = err
	}
	return chunk, err
}
