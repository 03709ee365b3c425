package etcd

import (
	"bytes"
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ledgerkv/ledgerkv/internal/harness/behind"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

func saveSnapshot(ctx context.Context, conn *grpc.ClientConn) (file []byte, _ error) {
	stream, err := pb.NewMaintenanceClient(conn).Snapshot(ctx, &pb.SnapshotRequest{})
	for err == nil {
		var part *pb.SnapshotResponse
		part, err = stream.Recv()
		file = append(file, part.GetBlob()...)
	}
	if err == io.EOF {
		err = nil
	}
	return file, err
}

// After a crash the survivor has applied nothing, and its log has everything.
func TestSurvivorSavesASnapshotOfItsWholeLog(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, c := t.Context(), behind.Start(t, 0)
		lease, err := c.Store(0).Grant(ctx, time.Hour)
		require.NoError(t, err)
		_, err = c.Store(0).PutWith(ctx, []byte("last"), []byte("1"), kv.PutOptions{Lease: lease})
		require.NoError(t, err)
		time.Sleep(time.Second)
		for i := range 3 {
			c.Crash(i)
		}
		c.Restart(0)
		_, conn := serveFirst(t, c)

		_, err = saveSnapshot(withRequireLeader(ctx), conn)
		require.ErrorIs(t, err, rpctypes.ErrGRPCNoLeader)
		file, err := saveSnapshot(ctx, conn)
		require.NoError(t, err)
		require.Contains(t, string(file), `"without_majority": true`)

		restored := kvtest.New(t, 1).Store(0)
		require.NoError(t, kv.Restore(ctx, restored, bytes.NewReader(file), kv.RestoreOptions{}))
		item, err := restored.Get(ctx, []byte("last"))
		require.NoError(t, err)
		require.Equal(t, lease, item.Lease)

		c.Restart(1)
		c.Leader()
		file, err = saveSnapshot(ctx, conn)
		require.NoError(t, err)
		require.NotContains(t, string(file), "without_majority")
	})
}

// It is not parallel, because a process replays one log at a time.
func TestASnapshotOfAStoreWithStreamsFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, c := t.Context(), behind.Start(t, 0)
		_, err := c.Store(0).Stream("jobs").Append(ctx, []byte("unfinished"))
		require.NoError(t, err)
		time.Sleep(time.Second)
		for i := range 3 {
			c.Crash(i)
		}
		c.Restart(0)
		_, conn := serveFirst(t, c)
		refused := func(when string) {
			file, err := saveSnapshot(ctx, conn)
			require.Equal(t, codes.FailedPrecondition, status.Code(err), "%s: %v", when, err)
			require.ErrorContains(t, err, "ledgerkv backup create")
			require.Empty(t, file)
		}
		refused("without a majority")
		c.Restart(1)
		c.Leader()
		refused("with a leader")
	})
}
