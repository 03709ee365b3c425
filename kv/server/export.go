package server

import (
	"context"
	"errors"
	"io"
	"math"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/api/rights"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/internal/store/export"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

const (
	// exportPieceBytes is the most data in one part. A record or a chunk may not fit into a frame.
	exportPieceBytes = 512 << 10
	// maxExportTime limits how long a request holds logs or a snapshot. A backup may take no longer.
	maxExportTime = 24 * time.Hour
)

// export serves a part of a backup from this node's replicas.
func (h handler) export(ctx context.Context, r *service.Request, call *rpc.Call, args *rpc.ExportArgs) error {
	ctx, cancel := context.WithTimeout(ctx, maxExportTime)
	defer cancel()
	source := &export.Source{Node: h.node.Load(), Cluster: h.opts.Cluster, Unconfirmed: args.Unconfirmed}
	defer source.Close()
	for _, g := range h.all() {
		source.Groups = append(source.Groups,
			export.Group{ID: g.ID, Name: g.Name, Replica: bridge.Group(g.Group.Group), Err: g.Err})
	}
	e := exporter{source: source, call: call, hold: r.Hold, permission: h.svc.Stream(r)}
	if err := e.reserve(0); err != nil {
		return err
	}
	switch args.Kind {
	case rpc.ExportGroups:
		h.opts.Logger.Info("a client is reading a backup", "user", r.User(), "address", r.Address)
		return e.sendGroups(ctx)
	case rpc.ExportNewSnapshot:
		return e.sendSnapshot(e.withProgress(ctx), source.Snapshot)
	case rpc.ExportOldestSnapshot:
		return e.sendSnapshot(ctx, source.OldestSnapshot)
	case rpc.ExportRecords:
		return e.sendRecords(ctx, args)
	}
	return rpc.BadRequest("kind", "expected 0 to %d, found %d", rpc.ExportRecords, args.Kind)
}

// exporter answers one export request.
type exporter struct {
	source     *export.Source
	call       *rpc.Call
	hold       *budget.Hold
	permission *rights.Stream
	// largest is the size of the largest chunk so far, which a snapshot's reader keeps as its buffer.
	largest int
}

// reserve charges a chunk to the memory budget for long-running requests.
func (e *exporter) reserve(chunkBytes int) error {
	e.largest = max(e.largest, chunkBytes)
	return e.hold.Keep(budget.Overhead + e.largest)
}

func (e *exporter) send(ctx context.Context, part *rpc.ExportPart) error {
	if err := e.permission.Check(); err != nil {
		return err
	}
	return e.call.Send(ctx, part)
}

// withProgress returns a context with which the client is told how much of its snapshot is written.
func (e *exporter) withProgress(ctx context.Context) context.Context {
	return fault.WithProgress(ctx, func(p *fault.Progress) {
		_ = e.send(ctx, &rpc.ExportPart{Waiting: true, Written: p.Done}) // Sending the header meets the same error.
	})
}

// sendGroups describes the groups, and holds their logs until the request ends.
func (e *exporter) sendGroups(ctx context.Context) error {
	states, err := e.source.States(ctx)
	if err != nil {
		return err
	}
	cluster := &rpc.ExportedCluster{
		Name: e.source.Cluster, Timeline: e.source.Timeline(),
		Lineage: e.source.Node.Lineage(), Rehearsal: e.source.Node.Rehearsal(),
	}
	for _, id := range e.source.Existing {
		cluster.Existing = append(cluster.Existing, rpc.GroupID{ID: uint64(id)})
	}
	for _, s := range states {
		g := rpc.ExportedGroup{
			ID: uint64(s.ID), Name: s.Name, Kind: string(s.Kind), SegmentSize: s.SegmentSize,
			Commit: uint64(s.Commit), Revision: s.Revision, Unconfirmed: s.Unconfirmed,
			LastTerm: uint64(s.LastTerm), Placement: (*rpc.ExportedPlacement)(s.Placement), Ages: []byte(s.Ages),
		}
		if s.Err != nil {
			g.Problem = s.Err.Error()
		}
		cluster.Groups = append(cluster.Groups, g)
	}
	if err := e.send(ctx, &rpc.ExportPart{Cluster: cluster}); err != nil {
		return err
	}
	<-ctx.Done()
	return ctx.Err()
}

func (e *exporter) sendSnapshot(
	ctx context.Context, open func(context.Context, string) (*archive.Snapshot, error),
) error {
	s, err := open(ctx, e.call.Group)
	if err != nil {
		return err
	}
	if s.Close != nil {
		defer s.Close()
	}
	header := &rpc.ExportedSnapshot{
		Base: exportedBase(s.Base), LogBase: exportedBase(s.LogBase), Revision: s.Revision, HasChunks: s.Chunks != nil,
	}
	err = e.send(ctx, &rpc.ExportPart{Snapshot: header})
	for err == nil && s.Chunks != nil {
		err = e.sendChunk(ctx, s.Chunks.Next)
	}
	if err == io.EOF {
		return nil
	}
	return err
}

func exportedBase(b raft.Base) rpc.ExportedBase {
	return rpc.ExportedBase{
		Index: uint64(b.ID.Index), Term: uint64(b.ID.Term), Position: uint64(b.Position), Checksum: b.Checksum,
		Format: b.Format, Time: b.LogTime, Configuration: raft.AppendConfiguration(nil, b.Configuration),
	}
}

func (e *exporter) sendRecords(ctx context.Context, args *rpc.ExportArgs) error {
	after := raft.EntryID{Index: raft.Index(args.AfterIndex), Term: raft.Term(args.AfterTerm)}
	if err := e.source.Hold(ctx, e.call.Group); err != nil { // Hold may block, which sendChunk's read must not
		return err
	}
	err := e.sendChunk(ctx, func() ([]byte, error) {
		return e.source.Records(ctx, e.call.Group, after, int(min(args.MaxBytes, math.MaxInt32)))
	})
	if errors.Is(err, ledger.ErrMismatch) {
		return e.send(ctx, &rpc.ExportPart{Mismatch: err.Error()})
	}
	return err
}

// sendChunk reads a chunk and sends it in pieces.
func (e *exporter) sendChunk(ctx context.Context, read func() ([]byte, error)) error {
	chunk, err := budget.Load(ctx, e.hold, func() ([]byte, error) {
		chunk, err := read()
		if err != nil {
			return nil, err
		}
		return chunk, e.reserve(len(chunk))
	})
	for partial := true; partial && err == nil; {
		n := min(len(chunk), exportPieceBytes)
		partial = n < len(chunk)
		err, chunk = e.send(ctx, &rpc.ExportPart{Data: chunk[:n], Partial: partial}), chunk[n:]
	}
	return err
}
