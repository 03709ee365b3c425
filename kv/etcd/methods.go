package etcd

import (
	"cmp"
	"context"
	"errors"
	"io"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/serve/monitor"
	"github.com/ledgerkv/ledgerkv/kv"
)

// streamBytes is the memory of an open stream or a lock waiter: goroutines and buffers.
const streamBytes = 16 << 10

// methods has etcd's methods by their full names. gRPC and the JSON gateway call them with a
// budget.Hold for each request.
type methods struct {
	grpc   *grpc.Server
	byName map[string]*method
	limits Limits
	// refused counts a request that gets no memory, and so never reaches the service.
	refused func()
	// unauthenticated reports whether authentication is enabled and the caller is not a user.
	unauthenticated func(context.Context) bool
	// checkLeader refuses a call that requires a leader while the node has none.
	checkLeader func(context.Context) error
	// openStream charges a stream or a lock waiter to the caller's quota until release is called.
	openStream func(context.Context) (release func(), err error)
	metrics    monitor.EtcdPort
}

// method is a unary or a streaming method.
type method struct {
	all     *methods
	service any
	unary   grpc.MethodHandler
	stream  grpc.StreamHandler
	// answerCopies is as for budget.Conn.Hold, with gRPC.
	answerCopies int
	// waits reports that a unary call may wait for as long as its client wants.
	waits bool
	calls *monitor.Method
}

// RegisterService implements grpc.ServiceRegistrar.
func (all *methods) RegisterService(desc *grpc.ServiceDesc, service any) {
	held := grpc.ServiceDesc{ServiceName: desc.ServiceName, HandlerType: desc.HandlerType, Metadata: desc.Metadata}
	for _, d := range desc.Methods {
		m := &method{all: all, service: service, unary: d.Handler, answerCopies: 2,
			waits: d.MethodName == "Lock" || d.MethodName == "Campaign"}
		if d.MethodName == "Range" { // see encodeRange
			m.answerCopies = 1
		}
		m.calls = all.metrics.AddMethod("unary", desc.ServiceName, d.MethodName)
		all.byName["/"+desc.ServiceName+"/"+d.MethodName], d.Handler = m, m.serveUnary
		held.Methods = append(held.Methods, d)
	}
	for _, d := range desc.Streams {
		m := &method{all: all, service: service, stream: d.Handler, answerCopies: 2}
		m.calls = all.metrics.AddMethod(streamKind(d), desc.ServiceName, d.StreamName)
		all.byName["/"+desc.ServiceName+"/"+d.StreamName], d.Handler = m, m.serveStream
		held.Streams = append(held.Streams, d)
	}
	all.grpc.RegisterService(&held, service)
}

// call runs a unary method. ctx has the request's hold, and decode reserves the request in it.
func (m *method) call(ctx context.Context, decode func(any) error) (_ any, err error) {
	defer m.count(m.calls.Begin(), &err)
	if m.waits {
		release, err := m.all.openStream(ctx)
		if err != nil {
			return nil, err
		}
		defer release()
	}
	hold := budget.From(ctx)
	response, err := m.unary(m.service, ctx, func(request any) error {
		err := decode(request)
		if err == nil && m.waits {
			err = refusal(hold.KeepMore(streamBytes))
		}
		if errors.Is(err, rpctypes.ErrGRPCRequestTooManyRequests) {
			m.all.refused()
		}
		if err != nil {
			return err
		}
		return m.all.checkLeader(ctx) // It can wait, so the request's memory is reserved first.
	}, limitTime)
	return response, explain(hold, err)
}

// run runs a streaming method. The stream's context has an empty hold, which run releases.
func (m *method) run(stream grpc.ServerStream) (err error) {
	defer m.count(m.calls.Begin(), &err)
	hold := budget.From(stream.Context())
	defer hold.Release()
	release, err := m.all.openStream(stream.Context())
	if err != nil {
		return err
	}
	defer release()
	if err := hold.Keep(streamBytes + headerBytes(stream.Context())); err != nil {
		m.all.refused()
		return refusal(err)
	}
	// An idle stream is never denied, so that of an unauthenticated client must yield its memory to
	// users.
	if m.all.unauthenticated(stream.Context()) {
		hold.BeginTransfer()
	}
	if err := m.all.checkLeader(stream.Context()); err != nil {
		return err
	}
	return explain(hold, m.stream(m.service, stream))
}

// refusal converts an error of the budget, which may be nil.
func refusal(err error) error {
	if errors.Is(err, kv.ErrBusy) {
		return rpctypes.ErrGRPCRequestTooManyRequests
	}
	return status.FromContextError(err).Err()
}

// explain names the cause where an answer was too large for the budget. etcd's own error would
// blame the request.
func explain(hold *budget.Hold, err error) error {
	if errors.Is(err, rpctypes.ErrGRPCRequestTooLarge) && errors.Is(hold.Refusal(), kv.ErrTooLarge) {
		return status.Error(codes.ResourceExhausted, "etcdserver: "+hold.Refusal().Error())
	}
	return err
}

// serveUnary is the method's grpc.MethodHandler.
func (m *method) serveUnary(
	_ any, ctx context.Context, decode func(any) error, _ grpc.UnaryServerInterceptor,
) (any, error) {
	hold := identityOf(ctx).memory.Hold(m.answerCopies)
	response, err := m.call(context.WithValue(ctx, budget.Key{}, &hold), func(request any) error {
		return receiveRequest(ctx, &hold, m.all.limits.messageBytes(), request, decode)
	})
	var out *encoded
	if err == nil {
		out, err = encode(response)
	}
	if err == nil && hold.Send(out.Len()) != nil {
		err = rpctypes.ErrGRPCTimeout // if the request was a write, it has been executed
	}
	if err != nil {
		hold.Release()
		return nil, err
	}
	return out.releasing(&hold), nil
}

// serveStream is the method's grpc.StreamHandler.
func (m *method) serveStream(_ any, stream grpc.ServerStream) error {
	ctx, fail := context.WithCancelCause(stream.Context())
	defer fail(nil)
	memory := identityOf(ctx).memory
	s := &heldStream{ServerStream: stream, fail: fail, hold: memory.Hold(m.answerCopies), incoming: memory.Hold(0)}
	s.ctx, s.limit = context.WithValue(ctx, budget.Key{}, &s.hold), m.all.limits.messageBytes()
	context.AfterFunc(ctx, s.incoming.Release) // RecvMsg may outlast the handler
	err := m.run(s)
	return cmp.Or(context.Cause(ctx), err)
}

// heldStream is a gRPC stream whose messages count in the budget.
type heldStream struct {
	grpc.ServerStream
	ctx context.Context
	// limit is the size of the largest message.
	limit int
	// fail ends ctx when a request can't be received.
	fail context.CancelCauseFunc
	hold budget.Hold
	// incoming has the last two requests: one is being served while the next one is received. kept is
	// their size, and last that of the newer one.
	incoming   budget.Hold
	kept, last int
}

// Context implements grpc.ServerStream.
func (s *heldStream) Context() context.Context { return s.ctx }

// SendMsg implements grpc.ServerStream.
func (s *heldStream) SendMsg(response any) error {
	out, err := encode(response)
	if err != nil {
		return err
	}
	part, err := s.hold.SendPart(s.ctx, out.Len())
	if err != nil {
		return refusal(err)
	}
	return s.ServerStream.SendMsg(out.releasing(part))
}

// RecvMsg implements grpc.ServerStream.
func (s *heldStream) RecvMsg(request any) error {
	err := s.receive(request)
	// If the client has ended the stream, that must remain the cause: it is no error in the metrics.
	if err != nil && !errors.Is(err, io.EOF) && s.ServerStream.Context().Err() == nil {
		s.fail(err)
	}
	return err
}

func (s *heldStream) receive(request any) error {
	in, err := nextMessage(s.ctx, s.limit, s.ServerStream.RecvMsg)
	if err != nil {
		return err
	}
	bytes := in.length * decodedCopies(request)
	if bytes < streamBytes/4 {
		bytes = 0
	}
	if total := s.last + bytes; total != s.kept {
		if err := s.incoming.Keep(total); err != nil {
			return refusal(err)
		}
		s.kept = total
		if s.ctx.Err() != nil {
			s.incoming.Release()
		}
	}
	s.last = bytes
	s.incoming.BeginTransfer()
	defer s.incoming.EndTransfer()
	data, err := in.read()
	if err != nil {
		return err
	}
	defer data.Free()
	return unmarshal(data.ReadOnlyData(), request)
}
