package etcd

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// numbersOf returns the numbers of a smallPort's keys, and checks their values.
func numbersOf(t *testing.T, items []*mvccpb.KeyValue) (numbers []int) {
	for _, item := range items {
		var n int
		_, err := fmt.Sscanf(string(item.Key), "k%02d", &n)
		require.NoError(t, err)
		require.True(t, bytes.Equal(bigValue(n), item.Value), n)
		numbers = append(numbers, n)
	}
	return numbers
}

func TestARangeBeyondTheBudget(t *testing.T) {
	t.Parallel()
	p := serveSmall(t)
	client := pb.NewKVClient(p.dial(t))
	all := []int{0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15}
	reversed := slices.Clone(all)
	slices.Reverse(reversed)
	over := func(r *pb.RangeRequest) *pb.RangeRequest {
		r.Key, r.RangeEnd = []byte("k"), []byte("l")
		return r
	}
	const descend, byMod = pb.RangeRequest_DESCEND, pb.RangeRequest_MOD

	t.Run("is read in shorter pages", func(t *testing.T) {
		var got []int
		for r, more := over(&pb.RangeRequest{Limit: 10_000}), true; more; {
			page, err := client.Range(t.Context(), r)
			require.NoError(t, err)
			require.EqualValues(t, len(all)-len(got), page.Count, "Kubernetes continues while it has fewer keys")
			got = append(got, numbersOf(t, page.Kvs)...)
			more = page.More
			r.Key = append(page.Kvs[len(page.Kvs)-1].Key, 0)
		}
		require.Equal(t, all, got)
		require.Zero(t, p.memory.Stats().Refusals)
	})

	t.Run("returns the right keys", func(t *testing.T) {
		for _, c := range []struct {
			request *pb.RangeRequest
			want    []int
			more    bool
		}{
			{&pb.RangeRequest{Limit: 11}, all[:11], true}, // fits, so it is not shortened
			{&pb.RangeRequest{Limit: 100, SortOrder: descend}, reversed[:2], true},
			{&pb.RangeRequest{Limit: 100, MinModRevision: 3}, all[1:4], true},
			{&pb.RangeRequest{MinModRevision: 16}, all[14:], false},
			{&pb.RangeRequest{Limit: 5, SortTarget: byMod, SortOrder: descend}, reversed[:5], true},
			{&pb.RangeRequest{Limit: 1, SortTarget: byMod, SortOrder: descend, Revision: 16}, all[14:15], true},
		} {
			page, err := client.Range(t.Context(), over(c.request))
			require.NoError(t, err, c.request)
			require.Equal(t, c.want, numbersOf(t, page.Kvs), c.request)
			require.Equal(t, c.more, page.More, c.request)
		}
	})

	t.Run("is refused where a part would be wrong", func(t *testing.T) {
		for _, r := range []*pb.RangeRequest{
			{}, {MinModRevision: 2}, {Limit: 100, SortTarget: byMod, SortOrder: descend},
			{Limit: 1, SortTarget: pb.RangeRequest_VALUE, SortOrder: descend},
		} {
			_, err := client.Range(t.Context(), over(r))
			require.ErrorContains(t, err, "raise memory_budget", r)
		}
		for _, revision := range []int64{0, 17} {
			op := &pb.RequestOp_RequestRange{RequestRange: over(&pb.RangeRequest{Limit: 100, Revision: revision})}
			_, err := client.Txn(t.Context(), &pb.TxnRequest{Success: []*pb.RequestOp{{Request: op}}})
			require.ErrorContains(t, err, "raise memory_budget", revision)
		}
	})

	t.Run("is streamed up to its limit", func(t *testing.T) {
		cases := map[*pb.RangeRequest][]int{{Limit: 13}: all[:13], {Limit: 16, SortOrder: descend}: reversed}
		for r, want := range cases {
			stream, err := client.RangeStream(t.Context(), over(r))
			require.NoError(t, err)
			var got []int
			var last *pb.RangeResponse
			for {
				part, err := stream.Recv()
				if err == io.EOF {
					break
				}
				require.NoError(t, err)
				last = part.RangeResponse
				got = append(got, numbersOf(t, last.Kvs)...)
			}
			require.Equal(t, want, got)
			require.EqualValues(t, len(all), last.Count)
			require.Equal(t, len(want) < len(all), last.More)
		}
	})

	t.Run("is shortened by the gateway", func(t *testing.T) {
		p.jsonMemory.Resize(8 << 20)
		response, err := http.Post("http://"+p.address+"/v3/kv/range", "application/json",
			bytes.NewBufferString(`{"key":"aw==","range_end":"bA==","limit":100}`))
		require.NoError(t, err)
		defer response.Body.Close()
		var page struct {
			Kvs   []struct{ Key []byte }
			More  bool
			Count string
		}
		require.NoError(t, json.NewDecoder(response.Body).Decode(&page))
		require.Equal(t, []struct{ Key []byte }{{[]byte("k00")}}, page.Kvs)
		require.True(t, page.More)
		require.Equal(t, "16", page.Count)
	})
}
