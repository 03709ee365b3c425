//go:build long

package main

import (
	"context"
	"flag"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	osfs "github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/vfs"
)

var agingDays = flag.Int("aging-days", 10, "the first age at which TestCostsLevelOff measures")

const (
	// Each day the service runs for about openFor, and replaces all of its liveOrders and one replica. It is
	// stopped for the rest of the day, because a running cluster's virtual time costs CPU time.
	openFor    = 12 * time.Second
	liveOrders = 12
	day        = 24 * time.Hour
	// keepDays is the limit of the archive, the history and the log. No replica lives that long. A figure is its
	// highest value in that many days, because snapshots and pruning make it rise and fall.
	keepDays = 4
	// allowedGrowth is by how much a figure may be higher at ten times the age.
	allowedGrowth = 1.5
)

// TestCostsLevelOff is the nightly step "aging". It prints the service's costs in space, flushes, memory and I/O.
// The soak in internal/harness/chaos covers processes that keep running.
func TestCostsLevelOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startAging(t)
		n := *agingDays
		young := s.liveFor(n)
		middle := s.liveFor(4 * n)
		old := s.liveFor(5 * n)
		s.stop(s.Replicas()...)
		fmt.Fprintf(t.Output(), "%-32s %10d %10d %10d\n", "days and replacements", n, 5*n, 10*n)
		fmt.Fprintf(t.Output(), "%-32s %10d %10d %10d\n", "orders", n*liveOrders, 5*n*liveOrders, 10*n*liveOrders)
		for _, name := range s.names {
			verdict := ""
			if old[name] > allowedGrowth*young[name] {
				verdict = " keeps growing"
				t.Fail()
			}
			fmt.Fprintf(t.Output(), "%-32s %10.1f %10.1f %10.1f%s\n", name, young[name], middle[name], old[name], verdict)
		}
	})
}

// agingService keeps its files on the real disk, so that they don't count as heap.
type agingService struct {
	*service
	root    string
	days    int
	backups countingStorage
	// disks has the disk of each of kvtest's nodes. A new replica reuses the node vacant, under a new name, because
	// kvtest keeps the last host of every node in memory.
	disks   map[int]*countingDisk
	vacant  int
	flushes atomic.Int64
	// peaks has the highest value of each figure, and names has their order.
	peaks map[string]float64
	names []string
}

func startAging(t *testing.T) *agingService {
	before := slog.Default()
	t.Cleanup(func() { slog.SetDefault(before) })
	slog.SetDefault(slog.New(slog.DiscardHandler))
	s := &agingService{root: t.TempDir(), disks: map[int]*countingDisk{}, vacant: 3}
	s.backups.Storage = archive.Dir(filepath.Join(s.root, "archive"))
	s.service = &service{t: t, stopWork: map[int]func(){}}
	s.Cluster = kvtest.NewWith(t, 4, kvtest.Options{Voters: 3, Engine: kv.Pebble, Configure: s.configure})
	s.StopReplicas(s.vacant)
	s.startWork(s.Replicas()...)
	return s
}

func (s *agingService) configure(i int, opts *kv.HostOptions) {
	if s.disks[i] == nil {
		dir := filepath.Join(s.root, fmt.Sprintf("n%d-day%04d", i, s.days))
		s.disks[i] = &countingDisk{FS: osfs.OS, dir: dir, flushes: &s.flushes}
	}
	opts.Node.FS = s.disks[i]
	opts.Node.Dir = s.disks[i].dir
	opts.Node.ID = kv.NodeID(filepath.Base(opts.Node.Dir))
	opts.Node.TickInterval = 75 * time.Millisecond
	opts.Groups[0].KeepHistory = keepDays * openFor // These two count only the time for which the cluster runs.
	opts.Groups[1].KeepFor = keepDays * openFor
	for g := range opts.Groups {
		opts.Groups[g].SegmentSize = 256 << 10
	}
	opts.Archive = kv.ArchiveOptions{Storage: &s.backups, Keep: keepDays * day, RestoreIfEmpty: true}
}

// liveFor returns the figures of the last keepDays.
func (s *agingService) liveFor(days int) map[string]float64 {
	s.peaks = nil
	for left := days; left > 0; left-- {
		if left <= keepDays && s.peaks == nil {
			s.peaks = map[string]float64{}
			s.names = nil
		}
		s.days++
		s.serve()
		s.replace()
		if s.peaks != nil {
			s.measure()
		}
		s.stopForTheNight()
	}
	return s.peaks
}

func (s *agingService) note(name string, value float64) {
	if s.peaks == nil {
		return
	}
	if _, known := s.peaks[name]; !known {
		s.names = append(s.names, name)
	}
	s.peaks[name] = max(s.peaks[name], value)
}

// serve places the day's orders, deletes those of the day before, and records each in a log.
func (s *agingService) serve() {
	ctx, before := s.t.Context(), s.flushes.Load()
	item := strings.Repeat("apples ", 1000)
	for n := range liveOrders {
		i := s.Replicas()[n%3]
		require.NoError(s.t, place(ctx, s.Store(i), fmt.Sprint(s.days, "-", n), item))
		if s.days > 1 {
			require.NoError(s.t, orders.On(s.Store(i)).Delete(ctx, fmt.Sprint(s.days-1, "-", n)))
		}
		_, err := s.Log(i).Append(ctx, []byte(item))
		require.NoError(s.t, err)
		time.Sleep(openFor / liveOrders)
	}
	s.note("flushes per order", float64(s.flushes.Load()-before)/liveOrders)
}

// replace replaces the oldest replica.
func (s *agingService) replace() {
	added := s.vacant
	require.NoError(s.t, os.RemoveAll(s.disks[added].dir))
	delete(s.disks, added)
	s.Restart(added)
	s.startWork(added)
	s.note("a join writes, KB", float64(s.disks[added].written.Load())/1e3)
	s.vacant = (added + 1) % len(s.disks)
	s.stop(s.vacant)
}

func (s *agingService) stopForTheNight() {
	replicas := s.Replicas()
	s.stop(replicas...)
	time.Sleep(day)
	for _, i := range replicas {
		s.disks[i].read.Store(0)
		s.Restart(i)
	}
	s.startWork(replicas...)
	synctest.Wait() // The upkeep's reads begin during Restart or just after it, so all of them are counted.
	var read int64
	for _, i := range replicas {
		read += s.disks[i].read.Load()
	}
	s.note("a start of all reads, KB", float64(read)/1e3)
}

func (s *agingService) measure() {
	s.backups.gets.Store(0)
	s.backups.read.Store(0)
	restore := kv.RestoreArchiveOptions{Dir: s.t.TempDir()}
	_, err := kv.RestoreArchive(s.t.Context(), archive.New(&s.backups, archive.Options{}), restore)
	require.NoError(s.t, err)
	s.note("a restore reads, files", float64(s.backups.gets.Load()))
	s.note("a restore reads, KB", float64(s.backups.read.Load())/1e3)

	synctest.Wait()
	for _, i := range s.Replicas() {
		s.measureTree("a replica's", s.disks[i].dir)
	}
	s.measureTree("the archive's", filepath.Join(s.root, "archive"))

	runtime.GC()
	runtime.GC() // The second one empties the pools.
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	s.note("heap, MB", float64(memory.HeapAlloc)/1e6)
	s.note("goroutines", float64(runtime.NumGoroutine()))
}

func (s *agingService) measureTree(whose, root string) {
	var files, directories, bytes float64
	require.NoError(s.t, filepath.Walk(root, func(_ string, info fs.FileInfo, err error) error {
		switch {
		case err != nil:
		case info.IsDir():
			directories++
		default:
			files++
			bytes += float64(info.Size())
		}
		return err
	}))
	s.note(whose+" files", files)
	s.note(whose+" directories", directories)
	s.note(whose+" size, KB", bytes/1e3)
}

// countingDisk counts a node's I/O, without Pebble's. It skips the flushes, since the power never fails.
type countingDisk struct {
	vfs.FS
	dir           string
	read, written atomic.Int64
	flushes       *atomic.Int64
}

func (d *countingDisk) Create(name string) (vfs.File, error) { return d.count(d.FS.Create(name)) }
func (d *countingDisk) Open(name string) (vfs.File, error)   { return d.count(d.FS.Open(name)) }

func (d *countingDisk) count(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return countingFile{f, d}, nil
}

func (d *countingDisk) SyncDir(string) error {
	d.flushes.Add(1)
	return nil
}

type countingFile struct {
	vfs.File
	disk *countingDisk
}

func (f countingFile) ReadAt(b []byte, off int64) (int, error) {
	n, err := f.File.ReadAt(b, off)
	f.disk.read.Add(int64(n))
	return n, err
}

func (f countingFile) WriteAt(b []byte, off int64) (int, error) { return f.WritevAt([][]byte{b}, off) }

func (f countingFile) WritevAt(bufs [][]byte, off int64) (int, error) {
	n, err := f.File.WritevAt(bufs, off)
	f.disk.written.Add(int64(n))
	return n, err
}

func (f countingFile) Datasync() error {
	f.disk.flushes.Add(1)
	return nil
}

type countingStorage struct {
	archive.Storage
	gets, read atomic.Int64
}

func (s *countingStorage) Get(ctx context.Context, name string) ([]byte, error) {
	data, err := s.Storage.Get(ctx, name)
	s.gets.Add(1)
	s.read.Add(int64(len(data)))
	return data, err
}
