package integration_test

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/vfs"
)

// slowSnapshots is a cluster whose snapshots take long to write and to read, and the log of its nodes.
type slowSnapshots struct {
	*kvtest.Cluster
	dir  string
	slow atomic.Bool

	mu  sync.Mutex
	log strings.Builder
}

func (s *slowSnapshots) Write(line []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.log.Write(line)
}

func (s *slowSnapshots) logged() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.log.String()
}

// delay makes a snapshot's data pass at 500 KB/s.
func (s *slowSnapshots) delay(data ...[]byte) {
	for _, part := range data {
		if s.slow.Load() {
			time.Sleep(time.Duration(len(part)) * 2 * time.Microsecond)
		}
	}
}

type slowSnapshotDisk struct {
	vfs.FS
	cluster *slowSnapshots
}

var snapshotFile = regexp.MustCompile(`[0-9a-f]{16}-\d+\.tmp$|\.img$`)

func (d slowSnapshotDisk) Create(name string) (vfs.File, error) { return d.wrap(name, d.FS.Create) }
func (d slowSnapshotDisk) Open(name string) (vfs.File, error)   { return d.wrap(name, d.FS.Open) }

func (d slowSnapshotDisk) wrap(name string, open func(string) (vfs.File, error)) (vfs.File, error) {
	f, err := open(name)
	if err != nil || !snapshotFile.MatchString(name) {
		return f, err
	}
	return slowSnapshotFile{f, d.cluster}, nil
}

type slowSnapshotFile struct {
	vfs.File
	cluster *slowSnapshots
}

func (f slowSnapshotFile) WritevAt(data [][]byte, at int64) (int, error) {
	f.cluster.delay(data...)
	return f.File.WritevAt(data, at)
}

func (f slowSnapshotFile) ReadAt(data []byte, at int64) (int, error) {
	f.cluster.delay(data)
	return f.File.ReadAt(data, at)
}

// startSlowSnapshots returns a store of 6 MiB that has trimmed its log.
func startSlowSnapshots(t *testing.T) *slowSnapshots {
	s := &slowSnapshots{dir: t.TempDir()}
	configure := func(i int, o *kv.HostOptions) {
		o.Node.Dir = filepath.Join(s.dir, fmt.Sprint(i))
		o.Node.FS = slowSnapshotDisk{fs.OS, s}
		o.Node.Logger = slog.New(slog.NewTextHandler(s, nil))
		o.Node.TickInterval = 25 * time.Millisecond
		o.Groups[0].ImageEveryBytes = 1 << 20
		o.Groups[0].KeepBytes = 1
	}
	s.Cluster = kvtest.NewWith(t, 3, kvtest.Options{Seed: 1, Voters: 3, Configure: configure})
	time.Sleep(5 * time.Second) // The cluster finishes its start.
	random, value := rand.NewChaCha8([32]byte{}), make([]byte, 64<<10)
	for i := range 96 {
		_, _ = random.Read(value)
		_, err := s.Store(0).Put(t.Context(), fmt.Append(nil, i), value)
		require.NoError(t, err)
	}
	time.Sleep(5 * time.Second)
	require.Contains(t, s.logged(), "log trimmed")
	s.slow.Store(true)
	return s
}

func TestBothEndsReportEachStepOfANewNodesSnapshot(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := startSlowSnapshots(t)
		defer s.slow.Store(false)
		// Like one that has only checkpoints, the leader must write a snapshot before it can send one.
		require.NoError(t, filepath.WalkDir(s.dir, func(name string, _ os.DirEntry, err error) error {
			if strings.HasSuffix(name, ".img") {
				return os.Remove(name)
			}
			return err
		}))
		s.AddReplicas(1)

		for _, step := range []string{"waiting for the leader to write", "receiving", "loading"} {
			require.Regexp(t, `msg="the node is not ready yet" .*`+step+` a snapshot, \d`, s.logged())
		}
		const written, copied = `[1-9]\.\d MiB so far`, `[1-9]\.\d of \d\.\d MiB`
		for message, amount := range map[string]string{
			"writing a snapshot": written, "waiting for the leader to write a snapshot": written,
			"sending a snapshot": copied, "receiving a snapshot": copied,
			"waiting for the peer to load a snapshot": copied, "loading a snapshot": copied,
		} {
			require.Regexp(t, `msg="`+message+`" .*progress="`+amount, s.logged())
		}
	})
}

func TestABackupReportsTheSnapshotThatItWaitsFor(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := startSlowSnapshots(t)
		defer s.slow.Store(false)
		var reports []*fault.Progress
		ctx := fault.WithProgress(t.Context(), func(p *fault.Progress) { reports = append(reports, p) })
		c := s.ClientWith(client.Options{RetryTimeout: 5 * time.Second})
		_, err := c.Backup(ctx, archive.New(archive.Dir(t.TempDir()), archive.Options{}), archive.BackupOptions{})
		require.NoError(t, err)
		require.Greater(t, len(reports), 5, "one per second, for longer than the timeout")
		last := reports[len(reports)-1]
		require.Equal(t, "waiting for the node to write a snapshot of kv", last.Step)
		require.Greater(t, last.Done, reports[0].Done)
		require.Contains(t, s.logged(), `msg="writing a snapshot"`)
	})
}
