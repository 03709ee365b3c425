package etcd

import (
	"cmp"
	"context"
	"io"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
)

// Invoke implements grpc.ClientConnInterface, by which the JSON gateway calls the methods directly.
func (all *methods) Invoke(ctx context.Context, name string, in, out any, _ ...grpc.CallOption) error {
	response, err := all.byName[name].call(asIncoming(ctx), func(request any) error { return assign(request, in) })
	if err != nil {
		return err
	}
	return assign(out, response)
}

// NewStream implements grpc.ClientConnInterface. The method runs until ctx ends with the HTTP request.
func (all *methods) NewStream(
	ctx context.Context, _ *grpc.StreamDesc, name string, _ ...grpc.CallOption,
) (grpc.ClientStream, error) {
	request := budget.From(ctx)
	if err := request.KeepMore(0); err != nil {
		return nil, refusal(err)
	}
	hold := request.Sibling()
	s := &localStream{ctx: context.WithValue(asIncoming(ctx), budget.Key{}, &hold),
		requests: make(chan any), responses: make(chan any), done: make(chan struct{})}
	go func() {
		defer close(s.done)
		s.err = all.byName[name].run(localServerStream{localStream: s})
	}()
	return s, nil
}

// asIncoming converts the gateway's outgoing metadata to a method's incoming metadata.
func asIncoming(ctx context.Context) context.Context {
	md, _ := metadata.FromOutgoingContext(ctx)
	return metadata.NewIncomingContext(ctx, md)
}

// assign sets the fields of an empty message to those of another, without copying what they point to.
func assign(to, from any) error {
	message := protobufOf(to).ProtoReflect()
	protobufOf(from).ProtoReflect().Range(func(field protoreflect.FieldDescriptor, value protoreflect.Value) bool {
		message.Set(field, value)
		return true
	})
	return nil
}

// localStream is the gateway's end of a stream. It buffers nothing.
type localStream struct {
	ctx context.Context
	// On responses, a nil follows each message. The gateway receives it once it has written the
	// message.
	requests, responses chan any
	// done is closed when the method has returned err.
	done chan struct{}
	err  error
}

// Context implements grpc.ClientStream.
func (s *localStream) Context() context.Context { return s.ctx }

// Header implements grpc.ClientStream. No method sets any.
func (s *localStream) Header() (metadata.MD, error) { return nil, nil }

// Trailer implements grpc.ClientStream. No method sets any.
func (s *localStream) Trailer() metadata.MD { return nil }

// CloseSend implements grpc.ClientStream. The gateway calls it once.
func (s *localStream) CloseSend() error {
	close(s.requests)
	return nil
}

// SendMsg implements grpc.ClientStream.
func (s *localStream) SendMsg(request any) error {
	select {
	case s.requests <- request:
		return nil
	case <-s.done:
		return io.EOF
	}
}

// RecvMsg implements grpc.ClientStream.
func (s *localStream) RecvMsg(response any) error {
	for {
		select {
		case sent := <-s.responses:
			if sent != nil {
				return assign(response, sent)
			}
		case <-s.done:
			return cmp.Or(s.err, io.EOF)
		}
	}
}

// localServerStream is the method's end of a localStream.
type localServerStream struct{ *localStream }

// SetHeader implements grpc.ServerStream.
func (localServerStream) SetHeader(metadata.MD) error { return nil }

// SendHeader implements grpc.ServerStream.
func (localServerStream) SendHeader(metadata.MD) error { return nil }

// SetTrailer implements grpc.ServerStream.
func (localServerStream) SetTrailer(metadata.MD) {}

// SendMsg implements grpc.ServerStream. It returns once the response is written, so that the
// stream's hold covers it until then.
func (s localServerStream) SendMsg(response any) error {
	for _, message := range [...]any{response, nil} {
		select {
		case s.responses <- message:
		case <-s.ctx.Done():
			return refusal(s.ctx.Err())
		}
	}
	return nil
}

// RecvMsg implements grpc.ServerStream.
func (s localServerStream) RecvMsg(request any) error {
	select {
	case sent, open := <-s.requests:
		if !open {
			return io.EOF
		}
		return assign(request, sent)
	case <-s.ctx.Done():
		return refusal(s.ctx.Err())
	}
}
