package etcd

import (
	"runtime"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/protoadapt"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
)

// protobufOf converts a message of etcd's or of this package for package proto.
func protobufOf(m any) proto.Message {
	if message, ok := m.(proto.Message); ok {
		return message
	}
	return protoadapt.MessageV2Of(m.(protoadapt.MessageV1))
}

// encoded is a response in pieces.
type encoded struct{ mem.BufferSlice }

// encode encodes a response, which it may change.
func encode(response any) (*encoded, error) {
	out := &encoded{}
	if r, ok := response.(*pb.RangeResponse); ok {
		if err := out.encodeRange(r); err != nil {
			return nil, err
		}
	}
	return out, out.add(response)
}

func (e *encoded) add(message any) error {
	data, err := proto.Marshal(protobufOf(message))
	e.BufferSlice = append(e.BufferSlice, mem.SliceBuffer(data))
	return err
}

// encodeRange encodes the keys of a large range in pieces and removes them from r, so that a list
// is in memory once and not twice. Concatenated protobuf messages decode as one.
func (e *encoded) encodeRange(r *pb.RangeResponse) error {
	for n, bytes := 0, 0; n < len(r.Kvs); n++ {
		if bytes += len(r.Kvs[n].Key) + len(r.Kvs[n].Value); bytes < chunkBytes {
			continue
		}
		if err := e.add(&pb.RangeResponse{Kvs: r.Kvs[:n+1]}); err != nil {
			return err
		}
		for _, done := range r.Kvs[:n+1] {
			done.Key, done.Value = nil, nil
		}
		r.Kvs, n, bytes = r.Kvs[n+1:], -1, 0
	}
	return nil
}

// releasing makes e release a hold once gRPC has written or dropped it.
func (e *encoded) releasing(hold *budget.Hold) *encoded {
	last := &e.BufferSlice[len(e.BufferSlice)-1]
	if (*last).Len() == 0 { // there is nothing to write
		hold.Release()
		return e
	}
	piece := &lastPiece{SliceBuffer: (*last).(mem.SliceBuffer), hold: hold}
	piece.refs.Store(1)
	// gRPC forgets to free a message whose stream is reset just before it is queued.
	piece.cleanup = runtime.AddCleanup(piece, (*budget.Hold).Release, hold)
	*last = piece
	return e
}

// lastPiece is the end of a response. gRPC frees it after the rest.
type lastPiece struct {
	mem.SliceBuffer
	refs    atomic.Int32
	hold    *budget.Hold
	cleanup runtime.Cleanup
}

// Ref implements mem.Buffer.
func (p *lastPiece) Ref() { p.refs.Add(1) }

// Free implements mem.Buffer.
func (p *lastPiece) Free() {
	if p.refs.Add(-1) == 0 {
		p.cleanup.Stop()
		p.hold.Release()
	}
}

// rawCodec passes the bytes of messages through. The methods encode and decode them, where the
// request's hold is known.
type rawCodec struct{}

// Name implements encoding.CodecV2.
func (rawCodec) Name() string { return "proto" }

// Marshal implements encoding.CodecV2.
func (rawCodec) Marshal(v any) (mem.BufferSlice, error) { return v.(*encoded).BufferSlice, nil }

// Unmarshal implements encoding.CodecV2.
func (rawCodec) Unmarshal(data mem.BufferSlice, v any) error {
	*v.(*mem.SliceBuffer) = data.Materialize()
	return nil
}
