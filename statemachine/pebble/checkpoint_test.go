// Windows has no checkpoints, because it can't remove any link to a file that is open.

//go:build !windows

package pebble_test

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"os"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/snapshot"
	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/statemachine/btree"
	"github.com/ledgerkv/ledgerkv/statemachine/pebble"
)

const imagesDir = "/images"

// imagesDisk puts what a snapshot store needs for checkpoints on Pebble's file system.
type imagesDisk struct {
	fs.FS
	files vfs.FS
}

func (d imagesDisk) Remove(name string) error          { return d.files.Remove(name) }
func (d imagesDisk) Rename(from, to string) error      { return d.files.Rename(from, to) }
func (d imagesDisk) List(dir string) ([]string, error) { return d.files.List(dir) }

// RemoveAll makes each removal durable at once, which is the worst case.
func (d imagesDisk) RemoveAll(name string) error {
	if info, err := d.files.Stat(name); err == nil && info.IsDir() {
		children, _ := d.List(name)
		for _, child := range children {
			if err := errors.Join(d.RemoveAll(path.Join(name, child)), d.SyncDir(name)); err != nil {
				return err
			}
		}
	}
	return d.files.RemoveAll(name)
}

func (d imagesDisk) MkdirAll(dir string) error {
	return errors.Join(d.files.MkdirAll(dir, 0o700), d.SyncDir(path.Dir(dir)))
}

func (d imagesDisk) SyncDir(dir string) error {
	f, err := d.files.OpenDir(dir)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

func (d imagesDisk) Stat(name string) (int64, error) {
	info, err := d.files.Stat(name)
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

func (d imagesDisk) Create(name string) (fs.File, error) {
	f, err := d.files.Create(name, vfs.WriteCategoryUnspecified)
	return imagesFile{file: f}, err
}

func (d imagesDisk) Open(name string) (fs.File, error) {
	f, err := d.files.Open(name)
	return imagesFile{file: f}, err
}

type imagesFile struct {
	fs.File
	file vfs.File
}

func (f imagesFile) ReadAt(p []byte, off int64) (int, error)  { return f.file.ReadAt(p, off) }
func (f imagesFile) WriteAt(p []byte, off int64) (int, error) { return f.file.WriteAt(p, off) }
func (f imagesFile) Datasync() error                          { return f.file.Sync() }
func (f imagesFile) Close() error                             { return f.file.Close() }

func (f imagesFile) Size() (int64, error) {
	info, err := f.file.Stat()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

func openImages(t *testing.T, files vfs.FS, e *pebble.Engine) *snapshot.Store {
	images, err := snapshot.Open(imagesDisk{files: files}, imagesDir, snapshot.Identity{Group: 1})
	require.NoError(t, err)
	images.SetCheckpointer(checkpointer{e, pebble.Options{FS: files}})
	return images
}

// restoredHash returns the hash of the state in a snapshot.
func restoredHash(t *testing.T, images *snapshot.Store, meta snapshot.Meta) (string, error) {
	r, err := images.Open(meta)
	if err != nil {
		return "", err
	}
	defer r.Close()
	e := btree.New()
	if err := e.Restore(r); err != nil {
		return "", err
	}
	return hash(t, e), nil
}

func requireRestores(t *testing.T, images *snapshot.Store, meta snapshot.Meta, want string, why ...any) {
	t.Helper()
	got, err := restoredHash(t, images, meta)
	require.NoError(t, err, why...)
	require.Equal(t, want, got, why...)
}

// putLarge commits and flushes large, incompressible values, and returns their size.
func putLarge(t *testing.T, e *pebble.Engine) (bytes int) {
	random := rand.NewChaCha8([32]byte{byte(e.Applied())})
	b := e.Begin()
	b.Advance()
	for i := range 40 {
		value := make([]byte, 8<<10)
		_, _ = random.Read(value)
		_, err := b.Put(fmt.Appendf(nil, "large-%d", i), value, 0)
		require.NoError(t, err)
		bytes += len(value)
	}
	require.NoError(t, b.Commit(e.Applied()+1))
	require.NoError(t, e.Flush())
	return bytes
}

// linksBetweenCuts avoids a deadlock in MemFS, whose Link read-locks twice what CrashClone locks.
type linksBetweenCuts struct {
	vfs.FS
	cuts *cuts
}

func (l linksBetweenCuts) Link(from, to string) error {
	l.cuts.mu.Lock()
	defer l.cuts.mu.Unlock()
	return l.FS.Link(from, to)
}

// The power fails at every write, while checkpoints are made and removed and batches are committed.
func TestCheckpointsSurvivePowerCuts(t *testing.T) {
	rng := seeded(t)
	seed := rng.Uint64()
	rounds := unlessShort(12, 2)
	const batches = 30
	var promised atomic.Uint64
	c := &cuts{fs: vfs.NewCrashableMem(), every: 1, rng: rng}
	c.durable = append(c.durable, func() statemachine.Index { return statemachine.Index(promised.Load()) })
	toggle := &errorfs.Toggle{Injector: c}
	files := errorfs.Wrap(linksBetweenCuts{c.fs, c}, toggle)
	s := openAt(t, files, 64<<10)
	e := engine(t, s, 1, 1)
	images := openImages(t, files, e)
	toggle.On()
	for first := 1; first <= rounds*batches; first += batches {
		require.NoError(t, apply(t, e, seed, first))
		applied := make(chan error)
		go func() {
			var err error
			for n := first + 1; n < first+batches && err == nil; n++ {
				err = apply(t, e, seed, n)
			}
			applied <- err
		}()
		meta, err := images.CreateCheckpoint(nil, baseAt)
		require.NoError(t, errors.Join(err, <-applied))
		require.GreaterOrEqual(t, int(meta.Base.ID.Index), first-batches, "the last call's commits are included")
		require.Greater(t, uint64(meta.Base.ID.Index), promised.Load())
		promised.Store(uint64(meta.Base.ID.Index))
		require.NoError(t, images.Retain(1, meta.Base.ID.Index))
	}
	require.NoError(t, s.Close())
	t.Logf("%d power cuts", len(c.left))
	for _, w := range c.left {
		left := openImages(t, w.fs, nil)
		require.Empty(t, left.Problems(), w.op)
		require.GreaterOrEqual(t, left.End(), w.durable[0], w.op)
		names, err := w.fs.List(imagesDir)
		require.NoError(t, err)
		require.Len(t, names, len(left.List()), w.op)
		for _, meta := range left.List() {
			r, err := left.Open(meta)
			require.NoError(t, err, w.op)
			restored := btree.New()
			require.NoError(t, errors.Join(restored.Restore(r), r.Close()), w.op)
			require.Equal(t, meta.Base.ID.Index, restored.Applied(), w.op)
			requireState(t, restored, seed, rounds*batches, w.op)
		}
	}
}

// Each write of a checkpoint fails in turn.
func TestAFailedCheckpointLeavesTheEngineRunning(t *testing.T) {
	for _, failure := range []error{syscall.ENOSPC, syscall.EIO} {
		var countdown atomic.Int64
		mem := vfs.NewCrashableMem()
		files := errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
			ours := strings.Contains(op.Path, "/pebble-") || op.Kind == errorfs.OpLink
			if ours && op.Kind.ReadOrWrite() == errorfs.OpIsWrite && countdown.Add(-1) == 0 {
				return failure
			}
			return nil
		}))
		e := engine(t, openAt(t, files, 0), 1, 1)
		images := openImages(t, files, e)
		putLarge(t, e)
		failures := 0
		for n := int64(1); countdown.Load() <= 0; n++ {
			countdown.Store(n)
			meta, err := images.CreateCheckpoint(nil, baseAt)
			if err == nil {
				requireRestores(t, openImages(t, mem.CrashClone(vfs.CrashCloneCfg{}), nil), meta, hash(t, e), n)
			} else {
				failures++
				require.ErrorIs(t, err, failure)
			}
		}
		require.Greater(t, failures, 10)
		names, err := mem.List(imagesDir)
		require.NoError(t, err)
		require.Len(t, names, 1)
		putLarge(t, e)
	}
}

func TestACheckpointOutlivesItsEngineAndReadsLikeASnapshot(t *testing.T) {
	files := vfs.NewMem()
	s := openAt(t, files, 0)
	putLarge(t, engine(t, s, 2, 1)) // Its files are left out.
	e := engine(t, s, 1, 0x1a)
	size := putLarge(t, e)
	want := hash(t, e)
	images := openImages(t, files, e)
	meta, err := images.CreateCheckpoint(nil, baseAt)
	require.NoError(t, err)
	require.InEpsilon(t, size, meta.Bytes, 0.25)
	putLarge(t, e)
	require.NoError(t, s.Close())
	require.NoError(t, files.RemoveAll(testDir))
	requireRestores(t, images, meta, want)

	r, err := images.Open(meta)
	require.NoError(t, err)
	defer r.Close()
	require.EqualValues(t, 2, r.Meta().Chunks)
	for n := range r.Meta().Chunks {
		data, err := r.Next()
		require.NoError(t, err)
		chunk, err := r.Chunk(n)
		require.NoError(t, err)
		crc := crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli))
		require.Equal(t, snapshot.Chunk{Number: n, CRC: crc, Data: data}, chunk)
	}
	_, err = r.Next()
	require.Equal(t, io.EOF, err)

	images.SetCheckpointer(nil)
	require.ErrorContains(t, readWhole(images, meta), "kv.Factory")
	require.Empty(t, images.Problems())
}

// Damage to any file is either harmless, or found both by a read and by a scrub.
func TestADamagedCheckpointNeverYieldsAnotherState(t *testing.T) {
	mem := vfs.NewCrashableMem()
	e := engine(t, openAt(t, mem, 0), 1, 1)
	putLarge(t, e)
	putLarge(t, e)
	want := hash(t, e)
	meta, err := openImages(t, mem, e).CreateCheckpoint(nil, baseAt)
	require.NoError(t, err)
	dir := fmt.Sprintf("%s/%016x-%v.ckpt/pebble-1-1", imagesDir, 2, meta.Digest)
	names, err := mem.List(dir)
	require.NoError(t, err)
	for _, name := range append(names, "../BASE") {
		name = path.Join(dir, name)
		data, err := fs.ReadFile(imagesDisk{files: mem}, name)
		require.NoError(t, err)
		versions := [][]byte{nil}
		if len(data) > 0 {
			flipped := slices.Clone(data)
			flipped[len(data)/2] ^= 1
			versions = append(versions, flipped, data[:len(data)-1])
		}
		for _, damaged := range versions {
			files := mem.CrashClone(vfs.CrashCloneCfg{})
			require.NoError(t, files.Remove(name))
			if damaged != nil {
				require.NoError(t, fs.WriteFileAtomic(imagesDisk{files: files}, dir, name, damaged))
			}
			read := openImages(t, files, nil)
			got, err := restoredHash(t, read, meta)
			if err == nil {
				require.Equal(t, want, got, name)
				continue
			}
			require.NotErrorIs(t, err, statemachine.ErrDamaged, "the running engine is not at fault")
			require.Len(t, read.Damaged(), 1, name)
			require.Len(t, scrubCheckpoint(t, files, meta), 1, name)
		}
	}
	require.Empty(t, scrubCheckpoint(t, mem, meta))
}

// kv.Recover stops at such an error, whereas it may give up the state in a damaged checkpoint.
func TestACheckpointReportsAMissingPermission(t *testing.T) {
	mem := vfs.NewMem()
	e := engine(t, openAt(t, mem, 0), 1, 1)
	putLarge(t, e)
	meta, err := openImages(t, mem, e).CreateCheckpoint(nil, baseAt)
	require.NoError(t, err)
	for _, denied := range []string{".sst", "MANIFEST", "pebble-"} {
		files := errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind != errorfs.OpStat && strings.Contains(op.Path, denied) {
				return os.ErrPermission
			}
			return nil
		}))
		require.ErrorIs(t, readWhole(openImages(t, files, nil), meta), os.ErrPermission, denied)
	}
}

// A recovery gives up what is corrupt, but stops at an error that may pass.
func TestAnIOErrorInACheckpointIsNotCorruption(t *testing.T) {
	mem := vfs.NewMem()
	e := engine(t, openAt(t, mem, 0), 1, 1)
	putLarge(t, e)
	meta, err := openImages(t, mem, e).CreateCheckpoint(nil, baseAt)
	require.NoError(t, err)
	for _, failing := range []string{".sst", "MANIFEST"} {
		for _, kinds := range [][]errorfs.OpKind{{errorfs.OpOpen}, {errorfs.OpFileRead, errorfs.OpFileReadAt}} {
			files := errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
				if slices.Contains(kinds, op.Kind) && strings.Contains(op.Path, failing) {
					return syscall.EIO
				}
				return nil
			}))
			err := readWhole(openImages(t, files, nil), meta)
			require.ErrorIs(t, err, syscall.EIO, failing)
			require.NotErrorAs(t, err, new(*snapshot.CorruptionError), failing)
		}
	}
}

func scrubCheckpoint(t *testing.T, files vfs.FS, meta snapshot.Meta) (damage []error) {
	images := openImages(t, files, nil)
	next := images.ScrubCheckpoint(meta)
	for {
		n, err := next()
		require.NoError(t, err)
		if n == 0 {
			return images.Damaged()
		}
	}
}

// readWhole reads a snapshot to its end, which verifies it.
func readWhole(s *snapshot.Store, m snapshot.Meta) error {
	r, err := s.Open(m)
	if err != nil {
		return err
	}
	defer r.Close()
	for err == nil {
		_, err = r.Next()
	}
	if err == io.EOF {
		return nil
	}
	return err
}
