package etcd

import (
	"cmp"
	"context"
	"errors"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/store/errcode"
	"github.com/ledgerkv/ledgerkv/kv"
)

// statusError is an error that is already in etcd's form, a gRPC status.
type statusError interface {
	error
	GRPCStatus() *status.Status
}

// asBadRequest makes the service count a statusError as the client's fault.
func asBadRequest(err error) error {
	if _, ok := err.(statusError); ok {
		return errors.Join(err, &rpc.Error{Code: rpc.CodeBadRequest})
	}
	return err
}

// toEtcdError converts an error to the one that etcd's clients expect. They rely on its code and its text.
func toEtcdError(err error) error {
	if err == nil {
		return nil
	}
	if own, ok := errors.AsType[statusError](err); ok {
		return own
	}
	e := errcode.Wire(err)
	switch {
	case e.Code == rpc.CodeTimeout && errors.Is(err, context.Canceled):
		return rpctypes.ErrGRPCCanceled
	case e.Code == rpc.CodeTimeout:
		return rpctypes.ErrGRPCDeadlineExceeded
	}
	code, text := e.Code.Etcd()
	return status.Error(codes.Code(code), "etcdserver: "+cmp.Or(text, err.Error()))
}

// streamError is like toEtcdError, for the end of a stream. Clients resume a stream at another
// member if this one is behind, but report "no leader" to their caller. They get that error if they
// require a leader.
func (s *Server) streamError(ctx context.Context, err error) error {
	if errors.Is(err, kv.ErrBehind) && s.group.Role().Leader == "" && requiresLeader(ctx) {
		return rpctypes.ErrGRPCNoLeader
	}
	err = toEtcdError(err)
	if errors.Is(err, rpctypes.ErrGRPCNoLeader) && !requiresLeader(ctx) {
		return toEtcdError(kv.ErrBehind)
	}
	return err
}
