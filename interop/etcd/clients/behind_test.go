package clients

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"github.com/ledgerkv/ledgerkv/internal/harness/behind"
	"github.com/ledgerkv/ledgerkv/kv/etcd"
)

// etcd's client resumes a watch at another member by itself, and loses or repeats no event. The
// client waits on a global channel, so this test can't run in a synctest bubble.
func TestAWatchLeavesAMemberThatIsBehind(t *testing.T) {
	t.Parallel()
	c := behind.Start(t, 1)
	var addresses []string
	for i := range c.Size() {
		port := c.Listen(i, 2379)
		s, err := etcd.New(etcd.Options{Store: c.Store(i)})
		require.NoError(t, err)
		go s.Serve(port)
		defer s.Close()
		addresses = append(addresses, port.Addr().String())
	}
	client, err := clientv3.New(clientv3.Config{Endpoints: addresses[:1], Logger: zap.NewNop(),
		DialOptions: []grpc.DialOption{grpc.WithContextDialer(c.Link().Dial)}})
	require.NoError(t, err)
	defer client.Close()
	watch := client.Watch(t.Context(), "k/", clientv3.WithPrefix(), clientv3.WithCreatedNotify())
	require.True(t, (<-watch).Created)
	client.SetEndpoints(addresses...)

	c.Write("k/before")
	c.Fill()
	c.Write("k/missed")
	limit := time.After(patience)
	for versions := map[string]int64{}; versions["k/missed"] == 0; {
		select {
		case r, open := <-watch:
			require.True(t, open)
			require.NoError(t, r.Err())
			for _, e := range r.Events {
				versions[string(e.Kv.Key)]++
				require.Equal(t, versions[string(e.Kv.Key)], e.Kv.Version)
			}
			require.Contains(t, versions, "k/before")
		case <-limit:
			t.Fatal("the watch is silent")
		}
	}
}
