package export

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/internal/store/image"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/snapshot"
)

// Snapshots are read from the replica's files, and not from its state machine: a slow destination
// then pins no memory, and does not stop a machine that applies nothing during a snapshot.

// Snapshot implements archive.Source. If the replica can't write a new snapshot, as on a full disk,
// it returns OldestSnapshot.
func (s *Source) Snapshot(ctx context.Context, group string) (_ *archive.Snapshot, err error) {
	g, e, err := s.open(ctx, group)
	if err != nil {
		return nil, err
	}
	defer func() { err = orDropped(g, err) }()
	// The floor never falls, so a later snapshot refers to no entry up to start.
	start := g.Applied()
	if floor := g.RetainedFrom(); floor != 0 {
		start = floor - 1
	}
	if g.Serving() != nil {
		return s.OldestSnapshot(ctx, group)
	}
	if start < g.Ledger().BaseID().Index {
		return nil, fmt.Errorf("%w: the state refers to entry %d, which this replica no longer has",
			node.ErrBehind, start+1)
	}
	reader, err := e.NewSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	if reader == nil {
		return s.OldestSnapshot(ctx, group)
	}
	return describeSnapshot(g, reader, start)
}

// OldestSnapshot returns the earliest state from which the retained log can be replayed. Its LogBase
// is the base of that log. It has no Chunks if the log is complete.
func (s *Source) OldestSnapshot(ctx context.Context, group string) (_ *archive.Snapshot, err error) {
	g, e, err := s.open(ctx, group)
	if err != nil {
		return nil, err
	}
	defer func() { err = orDropped(g, err) }()
	base := g.Ledger().Base()
	if base.ID.Index == 0 || g.Machine() == nil {
		return &archive.Snapshot{Base: base, LogBase: base}, nil
	}
	reader, err := e.OldestSnapshot(0)
	if err != nil {
		return nil, err
	}
	if reader == nil {
		return nil, fmt.Errorf("%w: it has no intact snapshot that its log continues", node.ErrStateLost)
	}
	return describeSnapshot(g, reader, base.ID.Index)
}

// describeSnapshot takes ownership of a snapshot that may refer to the entries after start.
func describeSnapshot(g *replica.Group, reader *snapshot.Reader, start raft.Index) (_ *archive.Snapshot, err error) {
	base := reader.Base()
	s := &archive.Snapshot{Base: base, LogBase: base, Chunks: reader}
	s.Close = func() { _ = reader.Close() } // it was only read
	if start < base.ID.Index {
		s.LogBase, err = g.Ledger().BaseAt(start)
	}
	if err == nil && kindOf(g) == archive.Store {
		s.Revision, err = revisionOf(reader)
	}
	if err != nil {
		return nil, errors.Join(err, reader.Close())
	}
	return s, nil
}

// revisionOf reads the header of a store's snapshot, without advancing the reader.
func revisionOf(reader *snapshot.Reader) (int64, error) {
	first, err := reader.Chunk(0)
	if err != nil {
		return 0, err
	}
	decoder, err := image.NewReader(&oneChunk{first.Data})
	if err != nil {
		return 0, err
	}
	return int64(decoder.Header().Revision), nil
}

type oneChunk struct{ data []byte }

func (c *oneChunk) Next() (data []byte, err error) {
	if data, c.data = c.data, nil; data == nil {
		err = io.EOF
	}
	return data, err
}
