package etcd

import (
	"context"
	"io"
	"testing"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// A client of the lost cluster reconnects to the new store before that is restored.
func TestARaisedRevisionCancelsAWaitingWatchAsCompacted(t *testing.T) {
	t.Parallel()
	p := openPorts(t, io.Discard)
	c := p.as("root")
	ctx, cancel := context.WithCancel(c.ctx)
	defer cancel()
	watch := watchAllKeys(ctx, c, 1000)
	raised, err := p.store.RaiseRevision(ctx, 0)
	require.NoError(t, err)
	response := &pb.WatchResponse{}
	for !response.Canceled {
		response, err = watch.Recv()
		require.NoError(t, err)
		require.Empty(t, response.Events)
	}
	require.EqualValues(t, raised+1, response.CompactRevision) // in etcd's numbering

	put, err := pb.NewKVClient(c.grpc).Put(ctx, &pb.PutRequest{Key: []byte("key")})
	require.NoError(t, err)
	require.Equal(t, response.CompactRevision+1, put.Header.Revision)
}
