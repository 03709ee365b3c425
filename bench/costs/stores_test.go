//go:build unix

package costs

import (
	"context"
	"flag"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

var stores = flag.Int("stores", 4, "how many stores the tests of many stores place on six nodes")

const placedNodes = 6

// traffic is what a bucket has served.
type traffic struct{ puts, lists, gets, deletes, bytesUp, bytesDown int }

func (t traffic) per(n int) string {
	return fmt.Sprintf("%d PUT, %d LIST, %d GET, %d DELETE, %.1f MB up, %.1f MB down", t.puts/n, t.lists/n, t.gets/n,
		t.deletes/n, float64(t.bytesUp/n)/1e6, float64(t.bytesDown/n)/1e6)
}

// bucket is an archive.Storage in memory. Each request takes 100 ms, whatever its size.
type bucket struct {
	mu     sync.Mutex
	files  map[string][]byte
	served traffic
}

func (b *bucket) request(ctx context.Context, serve func()) error {
	select {
	case <-time.After(100 * time.Millisecond):
	case <-ctx.Done():
		return ctx.Err()
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	serve()
	return nil
}

func (b *bucket) Put(ctx context.Context, name string, data []byte) error {
	return b.request(ctx, func() {
		b.files[name] = slices.Clone(data)
		b.served.puts++
		b.served.bytesUp += len(data)
	})
}

func (b *bucket) Get(ctx context.Context, name string) (data []byte, err error) {
	var found bool
	err = b.request(ctx, func() {
		data, found = b.files[name]
		b.served.gets++
		b.served.bytesDown += len(data)
	})
	if err == nil && !found {
		return nil, fs.ErrNotExist
	}
	return slices.Clone(data), err
}

func (b *bucket) List(ctx context.Context, dir string) (names []string, err error) {
	if dir == "." {
		return nil, nil // A bucket has no cache to refresh.
	}
	prefix := dir + "/"
	err = b.request(ctx, func() {
		for name := range b.files {
			if strings.HasPrefix(name, prefix) {
				names = append(names, name)
			}
		}
		b.served.lists++
	})
	return names, err
}

func (b *bucket) Delete(ctx context.Context, name string) error {
	return b.request(ctx, func() {
		delete(b.files, name)
		b.served.deletes++
	})
}

// takeTraffic returns the traffic since its last call.
func (b *bucket) takeTraffic() traffic {
	b.mu.Lock()
	defer b.mu.Unlock()
	served := b.served
	b.served = traffic{}
	return served
}

func storeName(i int) string { return fmt.Sprint("tenant-", i) }

// sideBySide calls f with 0 to n-1, and requires that all calls succeed.
func sideBySide(t *testing.T, n int, f func(int) error) {
	var calls sync.WaitGroup
	for i := range n {
		calls.Go(func() { assert.NoError(t, f(i)) })
	}
	calls.Wait()
	if t.Failed() {
		t.FailNow()
	}
}

// placeStores returns a cluster whose stores have three replicas each, and have had the time for their first backup.
func placeStores(t *testing.T) (*kvtest.Cluster, *bucket) {
	b := &bucket{files: map[string][]byte{}}
	c := kvtest.NewWith(t, placedNodes, kvtest.Options{Voters: 3, Configure: func(_ int, opts *kv.HostOptions) {
		opts.Groups = opts.Groups[:1]
		opts.Groups[0].SegmentSize = 64 << 10 // The simulated disks are in memory.
		opts.Archive = kv.ArchiveOptions{Storage: b, RestoreIfEmpty: true}
	}})
	sideBySide(t, *stores, func(i int) error {
		_, err := c.Host(0).CreateGroup(t.Context(), kv.NewGroup{Name: storeName(i), Replicas: 3})
		return err
	})
	putInEachStore(t, c, "first")
	time.Sleep(30 * time.Second)
	return c, b
}

func putInEachStore(t *testing.T, c *kvtest.Cluster, value string) {
	sideBySide(t, *stores, func(i int) error {
		_, err := c.Host(i%placedNodes).DB(storeName(i)).Put(t.Context(), []byte("key"), []byte(value))
		return err
	})
}

func cpuTime(t *testing.T) time.Duration {
	var usage syscall.Rusage
	require.NoError(t, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// measure logs the virtual time, the CPU time and the traffic of a step.
func measure(t *testing.T, b *bucket, what string, step func()) {
	b.takeTraffic()
	began := time.Now()
	cpu := cpuTime(t)
	step()
	cpu = cpuTime(t) - cpu
	t.Logf("%s of %d stores: %.1f s; %.1f s of CPU time; %s",
		what, *stores, time.Since(began).Seconds(), cpu.Seconds(), b.takeTraffic().per(1))
}

func TestLastBackupAndRestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, b := placeStores(t)
		putInEachStore(t, c, "last")
		measure(t, b, "the last backup", func() {
			sideBySide(t, placedNodes, func(i int) error { return c.Host(i).Close() })
		})
		for i := range placedNodes {
			c.Wipe(i)
		}
		measure(t, b, "the restore", func() {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
			defer cancel()
			for i := range placedNodes {
				c.Restart(i)
			}
			for i := range placedNodes {
				for c.Host(i).Ready() != nil {
					require.NoError(t, ctx.Err(), "%v", c.Host(i).Ready())
					time.Sleep(100 * time.Millisecond)
				}
			}
			sideBySide(t, *stores, func(i int) error {
				item, err := c.Host(i%placedNodes).DB(storeName(i)).Get(ctx, []byte("key"))
				if err == nil && string(item.Value) != "last" {
					return fmt.Errorf("%s lacks its last write", storeName(i))
				}
				return err
			})
		})
	})
}

func TestBusyStores(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, b := placeStores(t)
		b.takeTraffic()
		seconds := time.NewTicker(time.Second)
		defer seconds.Stop()
		for range period(t) / time.Second {
			putInEachStore(t, c, "value")
			<-seconds.C
		}
		served := b.takeTraffic()
		require.Greater(t, served.puts, *stores)
		t.Logf("a minute of %d busy stores: %s", *stores, served.per(*minutes))
	})
}
