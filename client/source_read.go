package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// maxChunkBytes limits the total size of a chunk's parts, whatever a node sends.
const maxChunkBytes = 64 << 20

// errSnapshotInterrupted can't be hidden from the caller: another node has a different snapshot.
var errSnapshotInterrupted = errors.New("client: the node failed while it sent a snapshot")

// Snapshot returns a snapshot of a group; see [archive.Source]. If the node that sends the snapshot
// fails before the last chunk, the snapshot's Chunks.Next returns an error.
func (s *Source) Snapshot(ctx context.Context, group string) (*archive.Snapshot, error) {
	return s.snapshot(ctx, group, rpc.ExportNewSnapshot)
}

// OldestSnapshot returns a group's oldest usable snapshot on the node that the Source reads from. A
// snapshot is usable if the node still has all log entries after it. The snapshot's LogBase
// identifies the entry just before the first entry that the node still has. The snapshot's Chunks
// field is nil if the group is a log. Chunks is also nil if the node still has all of the group's
// entries, starting at index 1.
func (s *Source) OldestSnapshot(ctx context.Context, group string) (*archive.Snapshot, error) {
	return s.snapshot(ctx, group, rpc.ExportOldestSnapshot)
}

func (s *Source) snapshot(ctx context.Context, group string, kind rpc.ExportKind) (*archive.Snapshot, error) {
	var stream *rpc.Stream
	var part rpc.ExportPart
	err := s.withProvider(ctx, group, func(conn *rpc.Conn) (err error) {
		stream, part, err = s.request(ctx, conn, group, &rpc.ExportArgs{Kind: kind})
		return err
	})
	if err != nil {
		return nil, err
	}
	header := part.Snapshot
	if header == nil {
		stream.Close()
		return nil, fmt.Errorf("%w: it did not describe its snapshot", ErrFailed)
	}
	base, baseErr := baseFrom(header.Base)
	logBase, logBaseErr := baseFrom(header.LogBase)
	if err := errors.Join(baseErr, logBaseErr); err != nil {
		stream.Close()
		return nil, fmt.Errorf("%w: %w", ErrFailed, err)
	}
	out := &archive.Snapshot{Base: base, LogBase: logBase, Revision: header.Revision, Close: stream.Close}
	if header.HasChunks {
		out.Chunks = chunkStream{ctx, stream}
	}
	return out, nil
}

func baseFrom(b rpc.ExportedBase) (raft.Base, error) {
	configuration, err := raft.DecodeConfiguration(b.Configuration)
	return raft.Base{
		ID: raft.EntryID{Index: raft.Index(b.Index), Term: raft.Term(b.Term)}, Position: raft.Position(b.Position),
		Checksum: b.Checksum, Format: b.Format, LogTime: b.Time, Configuration: configuration,
	}, err
}

// chunkStream is the chunks of a snapshot.
type chunkStream struct {
	ctx    context.Context
	stream *rpc.Stream
}

func (c chunkStream) Next() ([]byte, error) {
	var part rpc.ExportPart
	err := c.stream.Next(c.ctx, &part)
	if err == io.EOF {
		return nil, err
	}
	if err == nil {
		part.Data, err = completeChunk(c.ctx, c.stream, part)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errSnapshotInterrupted, exportError(err))
	}
	return part.Data, nil
}

// completeChunk returns the chunk that begins with a part.
func completeChunk(ctx context.Context, stream *rpc.Stream, part rpc.ExportPart) ([]byte, error) {
	chunk := part.Data
	for part.Partial {
		switch err := stream.Next(ctx, &part); {
		case err == io.EOF:
			return nil, io.ErrUnexpectedEOF
		case err != nil:
			return nil, exportError(err)
		case len(chunk)+len(part.Data) > maxChunkBytes:
			return nil, fmt.Errorf("%w: it sent a chunk of more than %d bytes", ErrFailed, maxChunkBytes)
		}
		chunk = append(chunk, part.Data...)
	}
	return chunk, nil
}

// Records returns a group's encoded log records, starting with the entry that follows "after". The
// argument maxBytes is an approximate limit on the size of the result, and the node may apply a
// lower limit. See [archive.Source].
func (s *Source) Records(ctx context.Context, group string, after raft.EntryID, maxBytes int) ([]byte, error) {
	args := &rpc.ExportArgs{
		Kind: rpc.ExportRecords, AfterIndex: uint64(after.Index), AfterTerm: uint64(after.Term),
		MaxBytes: uint32(min(max(maxBytes, 0), math.MaxInt32)),
	}
	if p := s.providers[group]; p != nil {
		args.Unconfirmed = s.allowUnconfirmed && p.group(group).Unconfirmed
	}
	var records []byte
	var mismatch string
	err := s.withProvider(ctx, group, func(conn *rpc.Conn) error {
		stream, part, err := s.request(ctx, conn, group, args)
		if err != nil {
			return err
		}
		defer stream.Close()
		mismatch = part.Mismatch
		records, err = completeChunk(ctx, stream, part)
		return err
	})
	if err == nil && mismatch != "" {
		err = fmt.Errorf("%w: the node answered: %s", ledger.ErrMismatch, mismatch)
	}
	return records, err
}

// request sends an export request, and returns its first part that is no progress report.
func (s *Source) request(
	ctx context.Context, conn *rpc.Conn, group string, args *rpc.ExportArgs,
) (stream *rpc.Stream, first rpc.ExportPart, err error) {
	target := rpc.Target{Name: group, ID: new(atomic.Uint64)}
	if p := s.providers[group]; p != nil {
		target.ID.Store(p.group(group).ID)
	}
	if stream, err = conn.StreamAt(ctx, s.client.opts.AttemptTimeout, target, rpc.VerbExport, args); err != nil {
		return nil, first, err
	}
	for {
		if err = stream.Next(ctx, &first); err != nil {
			stream.Close()
			return nil, first, exportError(err)
		}
		if !first.Waiting {
			return stream, first, nil
		}
		step := "waiting for the node to write a snapshot of " + group
		fault.ReportProgress(ctx, &fault.Progress{Step: step, Done: first.Written})
	}
}

// exportError converts a node's error to the one that callers and package archive expect.
func exportError(err error) error {
	answer, ok := err.(*rpc.Error)
	switch {
	case !ok:
		return err
	case answer.Code == rpc.CodeCompacted:
		return &ledger.CompactedError{
			FirstIndex:    raft.Index(answer.First),
			FirstPosition: raft.Position(answer.Position),
		}
	}
	return publicError(answer)
}
