package hosts_test

import (
	"context"
	"io"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/node/transport"
)

// cachedName resolves every seed to an address that the test can change.
type cachedName struct {
	*transport.TCP
	address atomic.Value
}

func (t *cachedName) Resolve(context.Context, string) ([]string, error) {
	return []string{t.address.Load().(string)}, nil
}

func TestAFencedStoreIsUnreadyAndStillReadable(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	open := func(dir string) (*kv.Store, *cachedName) {
		tcp, err := transport.NewTCP(transport.TCPOptions{Address: "127.0.0.1:0"})
		require.NoError(t, err)
		name := &cachedName{TCP: tcp}
		name.address.Store(tcp.Addr())
		s, err := kv.Open(kv.Options{
			Dir: dir, Seeds: []string{"orders.internal:7412"}, Voters: 1, AllowJoin: true,
			Logger: slog.New(slog.DiscardHandler), NodeOptions: node.Options{Transport: name},
		})
		require.NoError(t, err)
		t.Cleanup(func() { _ = s.Close() })
		require.NoError(t, s.Host().WaitJoined(ctx))
		return s, name
	}
	blue, name := open(t.TempDir())
	dir := t.TempDir()
	green, _ := open(dir)
	key := []byte("order")
	_, err := green.Put(ctx, key, []byte("paid"))
	require.NoError(t, err)
	_, err = green.Grant(ctx, time.Second)
	require.NoError(t, err)
	name.address.Store(green.Host().Node().Addr())
	require.Eventually(t, func() bool { return blue.Host().Node().Cluster().Conflicts != nil },
		time.Minute, 10*time.Millisecond)
	require.NoError(t, blue.Host().Ready())
	require.NoError(t, blue.Close())
	require.NoError(t, green.Close())

	green, _ = open(dir)
	item, err := green.Get(ctx, key)
	require.NoError(t, err)
	require.Equal(t, "paid", string(item.Value))
	_, err = green.Put(ctx, key, nil)
	require.ErrorIs(t, err, node.ErrOtherCluster)
	require.ErrorContains(t, err, "nothing was done")
	require.ErrorContains(t, green.Host().Ready(), "beside the older cluster")
	// Its data no longer follows the older cluster's, so a load balancer must not send it local reads either.
	require.ErrorContains(t, green.Host().Readable(), "beside the older cluster")
	requireReadable(t, green.Host(), false)
	var codes []string
	for _, p := range green.Host().Problems() {
		codes = append(codes, p.Code)
	}
	require.Contains(t, codes, "cluster_split")
	require.NoError(t, green.Backup(ctx, io.Discard))
	_, err = green.Host().Backup(ctx, archive.New(archive.Dir(t.TempDir()), archive.Options{}), archive.BackupOptions{})
	require.NoError(t, err)
}
