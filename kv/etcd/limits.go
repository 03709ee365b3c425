package etcd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/raft"
)

const (
	maxConns = 1 << 14
	// maxRequests bounds the streams of a connection.
	maxRequests = 1 << 14
	// requestTimeout applies to requests without a deadline, so that they end if a disk hangs.
	requestTimeout = 30 * time.Second
	// windowBytes is how much a client may send before its request has reserved memory: the minimum
	// that gRPC allows. A fixed window also avoids the pings that gRPC uses to size it.
	windowBytes = 64 << 10
	// workers is how many goroutines gRPC keeps for requests. A new one has to grow its stack first.
	workers = 256
	// defaultTxnOps and defaultRequestBytes are etcd's defaults.
	defaultTxnOps       = 128
	defaultRequestBytes = 1536 << 10
	minRequestBytes     = 1 << 10
	maxHeaderBytes      = 64 << 10
	// transferTimeout is how long a client may take to send a request in JSON, or to read a part of
	// any answer.
	transferTimeout = time.Minute
	// minPingInterval is how often clients may send keepalive pings. Some do so every 10 seconds.
	minPingInterval = 5 * time.Second
)

// Limits bound the requests of etcd's clients. Zero values mean the defaults, which are the same as
// etcd's defaults. Give all nodes the same limits, because each node enforces only its own limits.
type Limits struct {
	// MaxTxnOps corresponds to etcd's --max-txn-ops. It limits the number of comparisons in a
	// transaction. It also limits the number of operations in each branch (Then or Else). The range
	// is 1 to 16,384; default 128. Regardless of MaxTxnOps, a transaction can have at most 16,384
	// operations in total, including those of nested transactions.
	MaxTxnOps int
	// MaxRequestBytes is etcd's --max-request-bytes: the size of the largest put or transaction.
	// The range is 1 KiB to 4,088 KiB; default 1.5 MiB. The upper bound is lower if the store has a
	// small SegmentSize, because a request must fit into one Raft log entry.
	MaxRequestBytes int
}

// validate reports every problem of the limits, for a store with entries of up to maxEntry bytes.
func (l Limits) validate(maxEntry int) (err error) {
	if l.MaxTxnOps < 0 || l.MaxTxnOps > kvlimit.MaxOps {
		err = fmt.Errorf("etcd: Limits.MaxTxnOps is %d, expected 1 to %d", l.MaxTxnOps, kvlimit.MaxOps)
	}
	fitting := maxEntry - (kvlimit.MaxEntryBytes - kvlimit.MaxValueBytes)
	switch n := l.MaxRequestBytes; {
	case n == 0:
	case n < minRequestBytes || n > kvlimit.MaxValueBytes:
		err = errors.Join(err, fmt.Errorf("etcd: Limits.MaxRequestBytes is %d, expected %d to %d",
			n, minRequestBytes, kvlimit.MaxValueBytes))
	case n > fitting:
		err = errors.Join(err, fmt.Errorf(
			"etcd: the limit on requests is %d bytes, but the store's segment size allows at most %d", n, fitting))
	}
	return err
}

// maxEntry returns the size of the largest entry that a host's store will accept.
func maxEntry(host kv.HostOptions, store string) int {
	for _, g := range host.Groups {
		if g.Name == store && g.SegmentSize != 0 {
			return int(min(g.SegmentSize, 1<<30)/4) - raft.RecordHeaderSize
		}
	}
	return kvlimit.MaxEntryBytes
}

func (l Limits) txnOps() int       { return cmp.Or(l.MaxTxnOps, defaultTxnOps) }
func (l Limits) requestBytes() int { return cmp.Or(l.MaxRequestBytes, defaultRequestBytes) }

// messageBytes limits a gRPC message. As in etcd, one that is slightly too large is still read, so
// that it gets etcd's error.
func (l Limits) messageBytes() int { return l.requestBytes() + 512<<10 }

// bodyBytes limits a JSON body. It holds the largest request in base64, with the names of its fields.
func (l Limits) bodyBytes() int64 { return int64(l.messageBytes()) + 2<<20 }

func grpcOptions(limits Limits) []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.Creds(handshake{}),
		grpc.ConnectionTimeout(prefaceTimeout),
		grpc.MaxRecvMsgSize(limits.messageBytes()),
		grpc.MaxSendMsgSize(math.MaxInt32),
		grpc.MaxHeaderListSize(maxHeaderBytes),
		grpc.MaxConcurrentStreams(maxRequests),
		grpc.StaticStreamWindowSize(windowBytes),
		grpc.StaticConnWindowSize(1 << 20),
		grpc.NumStreamWorkers(workers),
		grpc.ForceServerCodecV2(rawCodec{}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{
			MinTime: minPingInterval, PermitWithoutStream: true,
		}),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: time.Minute, Timeout: 20 * time.Second}),
	}
}

// limitTime adds a deadline to a request that has none. Requests to the Lock and Election services
// bypass it.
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
