package etcd

import (
	"context"
	"io"
	"testing"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// An append takes a revision in which no key changes. To etcd's clients it must look like a write to
// a key that they do not watch.
func TestStreamsDoNotDisturbThePort(t *testing.T) {
	t.Parallel()
	p := openPorts(t, io.Discard)
	c := p.as("root")
	ctx, cancel := context.WithCancel(c.ctx)
	defer cancel()
	keys, everything := pb.NewKVClient(c.grpc), []byte{0}
	commit := func(ops ...model.Op) int64 {
		result, err := p.store.Txn(ctx, model.Do(ops...))
		require.NoError(t, err)
		return int64(result.Revision) + 1 // in etcd's numbering
	}
	live := watchAllKeys(ctx, c, 0)
	message := model.Message{Key: []byte("message key"), Body: []byte("body")}
	first := commit(model.AppendMessage("same", message))
	both := commit(model.Put([]byte("same"), []byte("value")), model.AppendMessage("same", message))
	commit(model.SetRetention("other", model.Retention{KeepBytes: 1}))
	last := commit(model.DeleteStream("other"))

	for revision, count := range map[int64]int{0: 1, first: 0, both: 1, last: 1} {
		found, err := keys.Range(ctx, &pb.RangeRequest{Key: everything, RangeEnd: everything, Revision: revision})
		require.NoError(t, err)
		require.Len(t, found.Kvs, count, "at revision %d", revision)
		require.Equal(t, last, found.Header.Revision)
	}
	deleted, err := keys.DeleteRange(ctx, &pb.DeleteRangeRequest{Key: everything, RangeEnd: everything})
	require.NoError(t, err)
	require.EqualValues(t, 1, deleted.Deleted)
	require.Equal(t, last+1, deleted.Header.Revision)

	for _, w := range []pb.Watch_WatchClient{live, watchAllKeys(ctx, c, first)} {
		var revisions []int64
		for len(revisions) < 2 {
			response, err := w.Recv()
			require.NoError(t, err)
			require.NotEmpty(t, response.Events, "an empty response would be taken for a progress notification")
			for _, e := range response.Events {
				require.Equal(t, "same", string(e.Kv.Key))
				revisions = append(revisions, e.Kv.ModRevision)
			}
		}
		require.Equal(t, []int64{both, last + 1}, revisions)
	}

	// A watch reaches a revision without events, which Kubernetes waits for before a consistent list.
	last = commit(model.Append("same", nil))
	for reached := int64(0); reached < last; {
		progress := &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}
		require.NoError(t, live.Send(&pb.WatchRequest{RequestUnion: progress}))
		response, err := live.Recv()
		require.NoError(t, err)
		require.Empty(t, response.Events)
		reached = response.Header.Revision
	}

	_, err = keys.Compact(ctx, &pb.CompactionRequest{Revision: last})
	require.NoError(t, err)
	page, err := p.store.ReadStream(ctx, "same", model.StreamReadOptions{})
	require.NoError(t, err)
	require.Len(t, page.Messages, 3, "deleting and compacting keys leaves the stream alone")
}

// watchAllKeys opens a watch from a revision on, and waits until it is created.
func watchAllKeys(ctx context.Context, c *connections, from int64) pb.Watch_WatchClient {
	w, err := pb.NewWatchClient(c.grpc).Watch(ctx)
	require.NoError(c.t, err)
	create := &pb.WatchCreateRequest{Key: []byte{0}, RangeEnd: []byte{0}, StartRevision: from}
	require.NoError(c.t, w.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}))
	created, err := w.Recv()
	require.NoError(c.t, err)
	require.True(c.t, created.Created)
	return w
}
