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
	// maxRequests bounds the streams of a connection.
	maxRequests = 1 << 14
	// requestTimeout is for requests without a deadline. It ends them where a disk hangs.
	requestTimeout = 30 * time.Second
	// windowBytes is what a client may send before its request has memory: the least that gRPC allows.
	// A fixed window also spares the pings by which gRPC would measure it.
	windowBytes = 64 << 10
	// workers is how many goroutines gRPC keeps for requests. A new one has to grow its stack first.
	workers = 256
	// maxRequestBytes is etcd's limit for a request. A message has half a MiB more for what is around it.
	maxRequestBytes = 1536 << 10
	maxMessageBytes = maxRequestBytes + 512<<10
	maxHeaderBytes  = 64 << 10
	// transferTimeout is how long a client may take to send a request in JSON, or to read a part of
	// any answer.
	transferTimeout = time.Minute
	// minPingInterval is how often clients may ask for a sign of life. Some do each 10 seconds.
	minPingInterval = 5 * time.Second
)

func grpcOptions() []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.Creds(handshake{}),
		grpc.ConnectionTimeout(helloTimeout),
		grpc.MaxRecvMsgSize(maxMessageBytes),
		grpc.MaxSendMsgSize(math.MaxInt32),
		grpc.MaxHeaderListSize(maxHeaderBytes),
		grpc.MaxConcurrentStreams(maxRequests),
		grpc.StaticStreamWindowSize(windowBytes),
		grpc.StaticConnWindowSize(1 << 20),
		grpc.NumStreamWorkers(workers),
		grpc.ForceServerCodecV2(rawCodec{}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: minPingInterval, PermitWithoutStream: true}),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: time.Minute, Timeout: 20 * time.Second}),
	}
}

// limitTime gives a request without a deadline one. Those of Lock and Election don't pass it.
func limitTime(ctx context.Context, request any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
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
