package clients

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/snapshot"
	"go.uber.org/zap"

	"github.com/ledgerkv/ledgerkv/kv"
)

// TestSnapshotSave: what etcdctl snapshot save makes of a store can be restored as it is.
func TestSnapshotSave(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	store, address := open(t)
	file := filepath.Join(t.TempDir(), "saved")
	save := func() []byte {
		_, err := snapshot.SaveWithVersion(ctx, zap.NewNop(), clientv3.Config{Endpoints: []string{address}}, file)
		require.NoError(t, err)
		saved, err := os.ReadFile(file)
		require.NoError(t, err)
		return saved
	}
	save() // of an empty store
	for i := range 300 {
		_, err := store.Put(ctx, fmt.Appendf(nil, "k%d", i), bytes.Repeat([]byte{byte(i)}, i*3))
		require.NoError(t, err)
	}
	saved := save()
	restored, _ := open(t)
	for problem, damaged := range map[string][]byte{
		"SHA-256":   bytes.Replace(saved, []byte(`"k17"`), []byte(`"k_7"`), 1),
		"found NUL": saved[:len(saved)-10],
	} {
		require.ErrorContains(t, kv.Restore(ctx, restored, bytes.NewReader(damaged), kv.RestoreOptions{}), problem)
	}
	f, err := os.Open(file)
	require.NoError(t, err)
	defer f.Close()
	require.NoError(t, kv.Restore(ctx, restored, f, kv.RestoreOptions{}))
	all, err := restored.Range(ctx, kv.RangeOptions{Prefix: []byte("k")})
	require.NoError(t, err)
	require.Len(t, all.Items, 300)
	last, err := restored.Get(ctx, []byte("k299"))
	require.NoError(t, err)
	require.Equal(t, strings.Repeat("+", 299*3), string(last.Value))
}
