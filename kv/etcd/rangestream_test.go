package etcd

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ledgerkv/ledgerkv/kv"
)

// failingParts fails the second part of a range as if the replica had become unavailable.
type failingParts struct {
	grpc.ServerStream
	ctx   context.Context
	parts int
}

func (f *failingParts) Context() context.Context { return f.ctx }

func (f *failingParts) Send(*pb.RangeStreamResponse) error {
	if f.parts++; f.parts == 2 {
		return kv.ErrBehind
	}
	return nil
}

func TestAStreamedRangeDoesNotStartOver(t *testing.T) {
	t.Parallel()
	store := openStore(t, kv.BTree)
	for i := range 4 {
		_, err := store.Put(t.Context(), fmt.Append(nil, "k", i), bigValue(i))
		require.NoError(t, err)
	}
	s, err := New(Options{Store: store})
	require.NoError(t, err)
	defer s.Close()
	stream := &failingParts{ctx: t.Context()}
	err = (&keys{Server: s}).RangeStream(&pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l")}, stream)
	require.Equal(t, codes.Unavailable, status.Code(err))
	require.Equal(t, 2, stream.parts)
}
