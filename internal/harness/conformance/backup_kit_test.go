package conformance_test

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

// memoryStorage is an archive.Storage in memory, with faults.
type memoryStorage struct {
	mu    sync.Mutex
	files map[string][]byte
	// reads and writes count the requests.
	reads, writes atomic.Int64
	// beforePut, if set, may delay or fail a Put.
	beforePut func(ctx context.Context, name string) error
}

func (s *memoryStorage) onPut(f func(ctx context.Context, name string) error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.beforePut = f
}

func (s *memoryStorage) Put(ctx context.Context, name string, data []byte) error {
	s.writes.Add(1)
	s.mu.Lock()
	before := s.beforePut
	s.mu.Unlock()
	if before != nil {
		if err := before(ctx, name); err != nil {
			return err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.files[name] = bytes.Clone(data)
	return nil
}

func (s *memoryStorage) Get(_ context.Context, name string) ([]byte, error) {
	s.reads.Add(1)
	s.mu.Lock()
	defer s.mu.Unlock()
	if data, ok := s.files[name]; ok {
		return bytes.Clone(data), nil
	}
	return nil, fs.ErrNotExist
}

func (s *memoryStorage) List(_ context.Context, dir string) ([]string, error) {
	s.reads.Add(1)
	s.mu.Lock()
	defer s.mu.Unlock()
	outside := func(name string) bool { return !strings.HasPrefix(name, dir+"/") }
	return slices.DeleteFunc(slices.Collect(maps.Keys(s.files)), outside), nil
}

func (s *memoryStorage) Delete(_ context.Context, name string) error {
	s.writes.Add(1)
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.files, name)
	return nil
}

// backupTest is a cluster and its archive.
type backupTest struct {
	*kvtest.Cluster
	t       *testing.T
	storage *memoryStorage
	archive *archive.Archive
	// settings are those of the nodes that start from now on. With nil they don't archive.
	settings *kv.ArchiveOptions
	// backup runs a backup in the way under test. The embedded one reads node 0.
	backup func(archive.BackupOptions) (archive.Result, error)
}

// smallLogs makes the default groups snapshot and trim after a few writes.
func smallLogs(_ int, opts *kv.HostOptions) {
	for i := range opts.Groups {
		opts.Groups[i].SegmentSize = 1 << 16
	}
	opts.Groups[0].ImageEveryBytes, opts.Groups[0].KeepBytes = 1<<16, 1
}

// newBackupTest starts a cluster.
func newBackupTest(t *testing.T, nodes int, opts kvtest.Options, settings *kv.ArchiveOptions) *backupTest {
	b := &backupTest{t: t, settings: settings, storage: &memoryStorage{files: map[string][]byte{}}}
	b.archive = archive.New(b.storage, archive.Options{})
	configure := opts.Configure
	opts.Configure = func(i int, opts *kv.HostOptions) {
		if configure != nil {
			configure(i, opts)
		}
		if b.settings != nil {
			opts.Archive = *b.settings
			opts.Archive.Storage = b.storage
		}
	}
	b.Cluster = kvtest.NewWith(t, nodes, opts)
	return b
}

// bothSources runs a test with kv.Host.Backup and with client.Client.Backup.
func bothSources(t *testing.T, nodes int, opts kvtest.Options, test func(*testing.T, *backupTest)) {
	for _, name := range []string{"embedded", "remote"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := newBackupTest(t, nodes, opts, nil)
				b.backup = func(opts archive.BackupOptions) (archive.Result, error) {
					if name == "remote" {
						return b.Client().Backup(t.Context(), b.archive, opts)
					}
					return b.Host(0).Backup(t.Context(), b.archive, opts)
				}
				test(t, b)
			})
		})
	}
}

// write puts n keys, and appends as many entries to the log, on a node.
func (b *backupTest) write(node int, prefix string, n, size int) (last kv.Index) {
	b.t.Helper()
	for i := range n {
		value := bytes.Repeat([]byte{byte(i)}, size)
		_, err := b.Store(node).Put(b.t.Context(), fmt.Appendf(nil, "%s/%d", prefix, i), value)
		require.NoError(b.t, err)
		at, err := b.Log(node).Append(b.t.Context(), value)
		require.NoError(b.t, err)
		last = at.Index
	}
	return last
}

// ranges returns what the archive has of the group at a place, in its newest series.
func (b *backupTest) ranges(group int) []archive.Range {
	b.t.Helper()
	catalog, err := b.archive.Open(b.t.Context())
	require.NoError(b.t, err)
	return catalog.Series[len(catalog.Series)-1].Groups[group].Ranges
}

// restore opens a node with the latest state of the archive, and the groups of node 0.
func (b *backupTest) restore() *kv.Host {
	b.t.Helper()
	opts := kv.HostOptions{Groups: b.Host(0).Options().Groups}
	opts.Node.Dir, opts.Node.FS, opts.Node.Logger = "data", disk.New(1), slog.New(slog.DiscardHandler)
	_, err := kv.RestoreArchive(b.t.Context(), b.archive, kv.RestoreArchiveOptions{Dir: "data", FS: opts.Node.FS})
	require.NoError(b.t, err)
	h, err := kv.OpenHost(b.t.Context(), opts)
	require.NoError(b.t, err)
	b.t.Cleanup(func() { require.NoError(b.t, h.Stop()) })
	return h
}

// requireRestored checks that the archive restores so many keys, and the log's entry at an index.
func (b *backupTest) requireRestored(keys int, entry kv.Index) *kv.Host {
	b.t.Helper()
	h := b.restore()
	_, err := stream.ResumeAll(b.t.Context(), h.Store("kv")) // The pause is a key too.
	require.NoError(b.t, err)
	all, err := h.Store("kv").Range(b.t.Context(), kv.RangeOptions{KeysOnly: true})
	require.NoError(b.t, err)
	require.Len(b.t, all.Items, keys)
	record, err := h.Log("log").Get(b.t.Context(), entry)
	require.NoError(b.t, err)
	require.Equal(b.t, kv.KindData, record.Kind)
	return h
}
