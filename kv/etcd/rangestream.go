package etcd

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/ledgerkv/ledgerkv/kv"
)

// chunkBytes is the approximate size of a part of a streamed range.
const chunkBytes = 1 << 20

// RangeStream is Range in parts. The last one has the header and the count.
func (k *keys) RangeStream(r *pb.RangeRequest, stream grpc.ServerStreamingServer[pb.RangeStreamResponse]) error {
	request := k.rangeRequest(stream.Context(), r)
	allowed := k.svc.Stream(&request).Check
	send := func(part *pb.RangeResponse) error {
		if err := allowed(); err != nil { // the right may have been revoked before this data was written
			return err
		}
		request.RetryFor = 0 // Another attempt would send this part again.
		return stream.Send(&pb.RangeStreamResponse{RangeResponse: part})
	}
	return k.run(stream.Context(), &request, func(ctx context.Context) error {
		if r.Revision == revisionOffset || r.CountOnly || len(r.RangeEnd) == 0 ||
			r.SortTarget != pb.RangeRequest_KEY || isFiltered(r) {
			return k.sendWhole(ctx, r, send)
		}
		return k.sendPages(ctx, r, send)
	})
}

// sendPages reads and sends one part at a time, so the range can have any size.
func (k *keys) sendPages(ctx context.Context, r *pb.RangeRequest, send func(*pb.RangeResponse) error) error {
	opts := rangeOptions(r)
	opts.Level, opts.MaxBytes = kv.Local, chunkBytes
	if r.Revision > 0 {
		opts.Revision = inRevision(r.Revision)
	}
	whole := span{opts.From, opts.To}
	for count := 0; ; {
		page, err := k.store.Range(ctx, opts)
		if err != nil {
			return err
		}
		count += len(page.Items)
		part := &pb.RangeResponse{}
		for i := range page.Items {
			part.Kvs = append(part.Kvs, keyValue(&page.Items[i]))
		}
		if !page.More || len(page.Items) == opts.Limit {
			if page.More {
				if count, err = k.counts.of(ctx, whole, page.Revision); err != nil {
					return err
				}
			}
			part.Header, part.Count, part.More = k.headerOf(r, page.Revision), int64(count), page.More
			return send(part)
		}
		if err := send(part); err != nil {
			return err
		}
		opts.Revision = page.Revision
		if opts.Limit > 0 {
			opts.Limit -= len(page.Items)
		}
		last := page.Items[len(page.Items)-1].Key
		if opts.Reverse {
			opts.To = last
		} else {
			opts.From = append(last, 0)
		}
	}
}

// sendWhole reads the range at once, as its order or filter needs that, and sends it in parts.
func (k *keys) sendWhole(ctx context.Context, r *pb.RangeRequest, send func(*pb.RangeResponse) error) error {
	whole, err := k.readPage(ctx, r)
	if err != nil {
		return err
	}
	rest := whole.Kvs
	for bytes, n := 0, 0; n < len(rest); n++ {
		if bytes += proto.Size(rest[n]); bytes >= chunkBytes {
			if err := send(&pb.RangeResponse{Kvs: rest[:n+1]}); err != nil {
				return err
			}
			rest, bytes, n = rest[n+1:], 0, -1
		}
	}
	return send(&pb.RangeResponse{Header: whole.Header, Kvs: rest, Count: whole.Count, More: whole.More})
}
