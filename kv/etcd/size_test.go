package etcd

import (
	"crypto/rand"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

func TestTheSizeInUseFallsAfterADefragmentation(t *testing.T) {
	for _, engine := range []kv.EngineKind{kv.BTree, kv.Pebble} {
		t.Run(string(engine), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				conn, _ := serveFirstNode(t, kvtest.NewWith(t, 1, kvtest.Options{Engine: engine}))
				ctx, client := t.Context(), pb.NewKVClient(conn)
				inUse := func() int64 {
					time.Sleep(15 * time.Second)
					status, err := pb.NewMaintenanceClient(conn).Status(ctx, &pb.StatusRequest{})
					require.NoError(t, err)
					require.LessOrEqual(t, status.DbSizeInUse, status.DbSize)
					return status.DbSizeInUse
				}
				value := make([]byte, 16<<10)
				for i := range 90 {
					require.NoError(t, errOf(client.Put(ctx, &pb.PutRequest{Key: fmt.Appendf(nil, "%02d", i), Value: value})))
				}
				require.InEpsilon(t, 90*len(value), inUse(), 0.2)

				deleted, err := client.DeleteRange(ctx, &pb.DeleteRangeRequest{Key: []byte("00"), RangeEnd: []byte("60")})
				require.NoError(t, err)
				require.NoError(t, errOf(client.Compact(ctx, &pb.CompactionRequest{Revision: deleted.Header.Revision})))
				require.NoError(t, errOf(pb.NewMaintenanceClient(conn).Defragment(ctx, &pb.DefragmentRequest{})))
				require.InEpsilon(t, 30*len(value), inUse(), 0.2)

				require.NoError(t, errOf(client.Put(ctx, &pb.PutRequest{Key: []byte("k"), Value: make([]byte, 10*len(value))})))
				require.InEpsilon(t, 40*len(value), inUse(), 0.2)
			})
		})
	}
}

func TestADefragmentationLeavesNothingUnusedUntilTheNextCompaction(t *testing.T) {
	for _, engine := range []kv.EngineKind{kv.BTree, kv.Pebble} {
		t.Run(string(engine), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				conn, _ := serveFirstNode(t, kvtest.NewWith(t, 1, kvtest.Options{Engine: engine}))
				ctx, client, maintenance := t.Context(), pb.NewKVClient(conn), pb.NewMaintenanceClient(conn)
				share := func() float64 {
					time.Sleep(15 * time.Second)
					status, err := maintenance.Status(ctx, &pb.StatusRequest{})
					require.NoError(t, err)
					return float64(status.DbSizeInUse) / float64(status.DbSize)
				}
				require.NoError(t, errOf(maintenance.Defragment(ctx, &pb.DefragmentRequest{})))
				require.InDelta(t, 1, share(), 0.1, "an empty store")

				value := make([]byte, 128<<10)
				for range 2 {
					var revision int64
					for i := range 240 {
						_, _ = rand.Read(value) // It never fails.
						put, err := client.Put(ctx, &pb.PutRequest{Key: []byte{byte(i % 2)}, Value: value})
						require.NoError(t, err)
						revision = put.Header.Revision
					}
					require.InDelta(t, 1, share(), 0.1, "after writes")
					require.NoError(t, errOf(client.Compact(ctx, &pb.CompactionRequest{Revision: revision})))
					require.Less(t, share(), 0.5, "after a compaction")
					require.NoError(t, errOf(maintenance.Defragment(ctx, &pb.DefragmentRequest{})))
					require.InDelta(t, 1, share(), 0.1, "after a defragmentation")
				}
			})
		})
	}
}

func TestDefragmentReadsMoreThanARequestMayHold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn, _ := serveFirstNode(t, kvtest.New(t, 1))
		ctx, client := t.Context(), pb.NewKVClient(conn)
		value := make([]byte, 128<<10)
		for i := range 256 {
			require.NoError(t, errOf(client.Put(ctx, &pb.PutRequest{Key: []byte{byte(i)}, Value: value})))
		}
		require.NoError(t, errOf(client.Compact(ctx, &pb.CompactionRequest{Revision: 10})))
		require.NoError(t, errOf(pb.NewMaintenanceClient(conn).Defragment(ctx, &pb.DefragmentRequest{})))
	})
}
