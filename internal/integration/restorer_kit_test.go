package integration_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/streams/consumerkeys"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

var errUnavailable = errors.New("the bucket is unavailable")

// bucket is an archive.Storage in memory.
type bucket struct {
	mu    sync.Mutex
	files map[string][]byte
	// down fails all writes and reads.
	down atomic.Bool
}

func (b *bucket) Put(_ context.Context, name string, data []byte) error {
	if b.down.Load() {
		return errUnavailable
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.files[name] = bytes.Clone(data)
	return nil
}

func (b *bucket) Get(_ context.Context, name string) ([]byte, error) {
	if b.down.Load() {
		return nil, errUnavailable
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if data, ok := b.files[name]; ok {
		return bytes.Clone(data), nil
	}
	return nil, fs.ErrNotExist
}

func (b *bucket) List(_ context.Context, dir string) ([]string, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	elsewhere := func(name string) bool { return !strings.HasPrefix(name, strings.TrimSuffix(dir, "/")+"/") }
	return slices.DeleteFunc(slices.Sorted(maps.Keys(b.files)), elsewhere), nil
}

func (b *bucket) Delete(_ context.Context, name string) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.files, name)
	return nil
}

// nodeBucket is one node's way to the bucket.
type nodeBucket struct {
	*bucket
	// lacksLogs fails the node's reads of archived logs.
	lacksLogs atomic.Bool
	// refusesWrites fails the node's writes.
	refusesWrites atomic.Bool
}

func (b *nodeBucket) Put(ctx context.Context, name string, data []byte) error {
	if b.refusesWrites.Load() {
		return errUnavailable
	}
	return b.bucket.Put(ctx, name, data)
}

func (b *nodeBucket) Get(ctx context.Context, name string) ([]byte, error) {
	if b.lacksLogs.Load() && strings.Contains(name, ".log") {
		return nil, errUnavailable
	}
	return b.bucket.Get(ctx, name)
}

// sizedDisk is the simulated disk of a node.
type sizedDisk interface {
	SetCapacity(bytes uint64)
	Used() uint64
	List(dir string) ([]string, error)
}

// cluster has Voters and an archive.
type cluster struct {
	*kvtest.Cluster
	t       *testing.T
	ctx     context.Context
	bucket  *bucket
	buckets []nodeBucket
	disks   []sizedDisk
	// These apply to each node that starts, unless they are zero.
	seeds     []string
	capacity  uint64
	configure func(int, *kv.HostOptions)
}

func withCluster(t *testing.T, nodes int, configure func(int, *kv.HostOptions), test func(*cluster)) {
	withOptions(t, nodes, kvtest.Options{Voters: 3}, configure, test)
}

func withOptions(t *testing.T, nodes int, opts kvtest.Options, configure func(int, *kv.HostOptions), test func(*cluster)) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 6*time.Minute)
		defer cancel()
		c := &cluster{t: t, ctx: ctx, bucket: &bucket{files: map[string][]byte{}}, configure: configure}
		c.buckets = make([]nodeBucket, nodes)
		c.disks = make([]sizedDisk, nodes)
		opts.Configure = c.configureNode
		c.Cluster = kvtest.NewWith(t, nodes, opts)
		test(c)
	})
}

func (c *cluster) configureNode(i int, opts *kv.HostOptions) {
	c.buckets[i].bucket = c.bucket
	opts.Node.TickInterval = 25 * time.Millisecond
	opts.Archive = kv.ArchiveOptions{Storage: &c.buckets[i], RestoreIfEmpty: true, Interval: time.Second}
	c.disks[i] = opts.Node.FS.(sizedDisk)
	if c.capacity != 0 {
		c.disks[i].SetCapacity(c.capacity)
	}
	if c.seeds != nil {
		opts.Node.Seeds = c.seeds
	}
	if c.configure != nil {
		c.configure(i, opts)
	}
}

func (c *cluster) within(limit time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(c.ctx, limit)
	c.t.Cleanup(cancel)
	return ctx
}

// create adds a store on three nodes, with keys "0", "1" and so on, whose values have 64 KiB.
func (c *cluster) create(name string, keys int) kv.GroupInfo {
	info, err := c.Host(0).CreateGroup(c.ctx, kv.NewGroup{Name: name, Replicas: 3, KeepHistory: time.Hour})
	require.NoError(c.t, err)
	for i := range keys {
		value := make([]byte, 64<<10)
		rand.Read(value)
		_, err := c.Host(0).DB(name).Put(c.ctx, fmt.Append(nil, i), value)
		require.NoError(c.t, err)
	}
	return info
}

func (c *cluster) put(name, key string) kv.Revision {
	revision, err := c.Host(0).DB(name).Put(c.ctx, []byte(key), nil)
	require.NoError(c.t, err)
	return revision
}

func (c *cluster) keys(db kv.DB, level kv.ReadLevel) (keys []string) {
	found, err := db.Range(c.within(time.Minute), kv.RangeOptions{KeysOnly: true, Level: level})
	require.NoError(c.t, err)
	for _, item := range found.Items {
		if key := string(item.Key); key != consumerkeys.StorePausedKey { // A copy adds that one.
			keys = append(keys, key)
		}
	}
	return keys
}

// awaitBackup waits until the archive has all writes so far.
func (c *cluster) awaitBackup() { time.Sleep(15 * time.Second) }

func (c *cluster) groupNames() (names []string) {
	info, err := c.Host(0).Cluster(c.ctx)
	require.NoError(c.t, err)
	for _, g := range info.Groups {
		names = append(names, g.Name)
	}
	return names
}
