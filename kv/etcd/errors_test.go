package etcd

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/ledgerkv/ledgerkv/internal/api/rights"
	"github.com/ledgerkv/ledgerkv/kv"
)

// Clients match on the code and the text.
func TestErrorsAreEtcds(t *testing.T) {
	for ours, etcds := range map[error]error{
		kv.ErrCompacted:          rpctypes.ErrGRPCCompacted,
		kv.ErrFutureRevision:     rpctypes.ErrGRPCFutureRev,
		kv.ErrLeaseNotFound:      rpctypes.ErrGRPCLeaseNotFound,
		kv.ErrLeaseExists:        rpctypes.ErrGRPCLeaseExist,
		kv.ErrDuplicateWrite:     rpctypes.ErrGRPCDuplicateKey,
		kv.ErrTooLarge:           rpctypes.ErrGRPCRequestTooLarge,
		kv.ErrQuota:              rpctypes.ErrGRPCNoSpace,
		kv.ErrDiskFull:           rpctypes.ErrGRPCNoSpace,
		kv.ErrBusy:               rpctypes.ErrGRPCRequestTooManyRequests,
		kv.ErrClosed:             rpctypes.ErrGRPCStopped,
		&kv.NotLeaderError{}:     rpctypes.ErrGRPCNoLeader,
		context.Canceled:         rpctypes.ErrGRPCCanceled,
		context.DeadlineExceeded: rpctypes.ErrGRPCDeadlineExceeded,
	} {
		require.ErrorIs(t, toEtcdError(fmt.Errorf("wrapped: %w", ours)), etcds)
		// Any other answer would tell the client that nothing was written.
		require.ErrorIs(t, toEtcdError(fmt.Errorf("%w: %w", kv.ErrUncertain, ours)), rpctypes.ErrGRPCTimeout, ours)
	}
	require.ErrorIs(t, toEtcdError(rights.Denied("no")), rpctypes.ErrGRPCPermissionDenied)
}
