package etcd

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"iter"
	"math"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
)

// messageReader is the part of gRPC's transport stream that reads a message's length before its
// body. gRPC's own RecvMsg buffers a whole message before a server can reserve memory for it.
type messageReader interface {
	ReadMessageHeader(header []byte) error
	Read(n int) (mem.BufferSlice, error)
	RecvCompress() string
}

// incoming is a message that has not been read yet.
type incoming struct {
	length int
	// reader is nil if gRPC has to read the message, with receive. length is then the limit.
	reader  messageReader
	receive func(any) error
}

// nextMessage waits for the next message of a call, of at most limit bytes. It returns io.EOF after
// the last one.
func nextMessage(ctx context.Context, limit int, receive func(any) error) (incoming, error) {
	reader, ok := grpc.ServerTransportStreamFromContext(ctx).(messageReader)
	if !ok || (reader.RecvCompress() != "" && reader.RecvCompress() != "identity") {
		return incoming{length: limit, receive: receive}, nil
	}
	var header [5]byte
	if err := reader.ReadMessageHeader(header[:]); err != nil {
		return incoming{}, err
	}
	length := binary.BigEndian.Uint32(header[1:])
	switch {
	case header[0] != 0:
		return incoming{}, status.Error(codes.Internal, "grpc: a compressed message without an encoding")
	case int64(length) > int64(limit):
		return incoming{}, status.Errorf(codes.ResourceExhausted,
			"grpc: received message larger than max (%d vs. %d)", length, limit)
	}
	return incoming{length: int(length), reader: reader}, nil
}

// read returns the message's bytes, which the caller frees.
func (in incoming) read() (mem.Buffer, error) {
	if in.reader == nil {
		var data mem.SliceBuffer
		err := in.receive(&data)
		return data, err
	}
	pieces, err := in.reader.Read(in.length)
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	if err != nil {
		return nil, err
	}
	defer pieces.Free()
	return pieces.MaterializeToBuffer(mem.DefaultBufferPool()), nil
}

// headerBytes returns an upper bound of the memory of a call's metadata.
func headerBytes(ctx context.Context) int {
	if stream, ok := grpc.ServerTransportStreamFromContext(ctx).(interface{ HeaderWireLength() int }); ok {
		return 2 * stream.HeaderWireLength() // it is compressed
	}
	return 0
}

// receiveRequest reserves, reads and decodes the request of a unary call.
func receiveRequest(ctx context.Context, hold *budget.Hold, limit int, request any, receive func(any) error) error {
	bytes := headerBytes(ctx)
	occupied := budget.Overhead + bytes + windowBytes // the client can fill the window while it waits
	if err := hold.Reserve(ctx, bytes, occupied); err != nil {
		return refusal(err)
	}
	hold.BeginTransfer()
	in, err := nextMessage(ctx, limit, receive)
	hold.EndTransfer()
	if err != nil {
		return err
	}
	bytes += in.length * decodedCopies(request)
	if err := hold.Reserve(ctx, bytes, occupied); err != nil {
		return refusal(err)
	}
	hold.BeginTransfer()
	data, err := in.read()
	if err == nil {
		defer data.Free()
		err = in.expectEnd(ctx)
	}
	hold.EndTransfer()
	if err != nil {
		return err
	}
	if _, ok := request.(*pb.TxnRequest); ok {
		elements := countElements(data.ReadOnlyData(), 0)
		if elements > maxElements {
			return rpctypes.ErrGRPCTooManyOps
		}
		if err := hold.Reserve(ctx, bytes+elements*txnElementBytes, occupied+data.Len()); err != nil {
			return refusal(err)
		}
	}
	return unmarshal(data.ReadOnlyData(), request)
}

// expectEnd waits until the client has closed its side of a unary call.
func (in incoming) expectEnd(ctx context.Context) error {
	if in.reader == nil {
		return nil
	}
	if _, err := nextMessage(ctx, math.MaxInt32, nil); !errors.Is(err, io.EOF) {
		return cmp.Or(err, status.Error(codes.Internal, "grpc: more than one request in a unary call"))
	}
	return nil
}

// decodedCopies returns how many times its encoded size a request can take in memory. Other types
// than these may have lists of numbers or strings.
func decodedCopies(request any) int {
	switch request.(type) {
	case *pb.PutRequest, *pb.RangeRequest, *pb.DeleteRangeRequest, *pb.TxnRequest, *pb.AuthenticateRequest,
		*campaignRequest, *proclaimRequest:
		return 3
	}
	return 16
}

const (
	// maxElements exceeds the number of comparisons and operations in any valid transaction.
	maxElements = 3 * kvlimit.MaxOps
	// txnElementBytes is the memory of each one: decoded, translated for the store, and as its result.
	txnElementBytes = 2 * rpc.ElementBytes
)

// countElements counts the comparisons and operations of an encoded TxnRequest, which take hundreds
// of times their size once decoded. Nesting that is too deep counts as too many.
func countElements(txn []byte, depth int) (n int) {
	const compareField, txnField = 1, 4 // of TxnRequest and of RequestOp
	if depth > kvlimit.MaxTxnDepth {
		return maxElements + 1
	}
	for field, element := range messageFields(txn) {
		if n++; n > maxElements {
			break
		}
		if field == compareField {
			continue
		}
		for field, nested := range messageFields(element) {
			if field == txnField && n <= maxElements {
				n += countElements(nested, depth+1)
			}
		}
	}
	return n
}

// messageFields returns the length-delimited fields of an encoded message, as far as it is valid.
func messageFields(data []byte) iter.Seq2[protowire.Number, []byte] {
	return func(yield func(protowire.Number, []byte) bool) {
		for len(data) > 0 {
			field, kind, length := protowire.ConsumeField(data)
			if length < 0 {
				return
			}
			if kind == protowire.BytesType {
				_, _, tag := protowire.ConsumeTag(data)
				if value, _ := protowire.ConsumeBytes(data[tag:]); !yield(field, value) {
					return
				}
			}
			data = data[length:]
		}
	}
}

func unmarshal(data []byte, request any) error {
	if err := (proto.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(data, protobufOf(request)); err != nil {
		return status.Errorf(codes.Internal, "grpc: error unmarshalling request: %v", err)
	}
	return nil
}
