package etcd

import (
	"context"
	"errors"
	"math"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"
)

const (
	maxConns = 1 << 14
	// maxRequests bounds the requests under way, and the streams of a connection.
	maxRequests = 1 << 14
	// requestTimeout is for requests without a deadline. It ends them where a disk hangs.
	requestTimeout = 30 * time.Second
	// windowBytes is what a client may send ahead. gRPC would measure that, with pings among the
	// requests.
	windowBytes = 256 << 10
	// workers is how many goroutines gRPC keeps for requests. A new one has to grow its stack first.
	workers = 256
	// maxRequestBytes is etcd's limit for a request, and half a MiB for what is around it.
	maxRequestBytes = 1536 << 10
	requestSpare    = 512 << 10
	maxHeaderBytes  = 64 << 10
	// transferTimeout is how long a client may take to send a request in JSON, or to read a part of
	// any answer.
	transferTimeout = time.Minute
	// minPingInterval is how often clients may ask for a sign of life. Some do each 10 seconds.
	minPingInterval = 5 * time.Second
)

func (s *Server) grpcOptions() []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.Creds(handshake{}),
		grpc.ConnectionTimeout(helloTimeout),
		grpc.MaxRecvMsgSize(maxRequestBytes + requestSpare),
		grpc.MaxSendMsgSize(math.MaxInt32),
		grpc.MaxHeaderListSize(maxHeaderBytes),
		grpc.MaxConcurrentStreams(maxRequests),
		grpc.StaticStreamWindowSize(windowBytes),
		grpc.StaticConnWindowSize(4 * windowBytes),
		grpc.NumStreamWorkers(workers),
		grpc.UnaryInterceptor(s.limit),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: minPingInterval, PermitWithoutStream: true}),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: time.Minute, Timeout: 20 * time.Second}),
	}
}

// limit bounds the number and the time of requests. Those of Lock and Election don't pass it.
func (s *Server) limit(ctx context.Context, request any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	defer s.underWay.Add(-1)
	if s.underWay.Add(1) > maxRequests {
		s.refused()
		return nil, rpctypes.ErrGRPCRequestTooManyRequests
	}
	if _, bounded := ctx.Deadline(); bounded {
		return handle(ctx, request)
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	response, err := handle(ctx, request)
	if errors.Is(err, rpctypes.ErrGRPCDeadlineExceeded) {
		err = rpctypes.ErrGRPCTimeout
	}
	return response, err
}
