package journal_test

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/base/fs/fstest"
	"github.com/ledgerkv/ledgerkv/internal/base/fs/journal"
)

var id = journal.ID{1, 2, 3}

func open(t testing.TB, under fs.FS, made bool) *journal.FS {
	t.Helper()
	j, _, err := journal.Open(under, journal.Options{Dir: "dir", ID: id, Sequential: true, Exists: made})
	require.NoError(t, err)
	return j
}

func TestConformance(t *testing.T) {
	for _, gathering := range []bool{false, true} {
		t.Run(fmt.Sprintf("gathering=%t", gathering), func(t *testing.T) {
			fstest.Run(t, func(t *testing.T) (fs.FS, string) {
				dir := t.TempDir()
				j, _, err := journal.Open(fs.OS, journal.Options{Dir: dir, ID: id})
				require.NoError(t, err)
				j.Gather(gathering)
				require.NoError(t, j.MkdirAll(dir+"/of"))
				return j, dir + "/of"
			})
		})
	}
}

// history is what a file may hold after a power cut: of each sector the synced version or a later
// one.
type history struct {
	f fs.File
	// versions are the contents since the last sync, the synced one first.
	versions [][]byte
	// torn: a change of its name was under way.
	torn bool
}

func (h *history) now() []byte { return h.versions[len(h.versions)-1] }

func (h *history) change(do func(b []byte) []byte) {
	h.versions = append(h.versions, do(slices.Clone(h.now())))
}

func (h *history) synced() { h.versions = [][]byte{h.now()} }

// explains checks what a power cut has left.
func (h *history) explains(t *testing.T, left []byte) {
	require.True(t, slices.ContainsFunc(h.versions, func(b []byte) bool { return len(b) == len(left) }),
		"length %d, was %d", len(left), len(h.now()))
	whole := len(left) // the unflushed growth of a file may hold anything
	for _, b := range h.versions {
		whole = min(whole, len(b))
	}
	for at := 0; at < whole; at += disk.SectorSize {
		got := left[at:min(at+disk.SectorSize, len(left))]
		require.True(t, slices.ContainsFunc(h.versions, func(b []byte) bool { return bytes.Equal(sector(b, at, len(got)), got) }),
			"sector at %d is none of %d versions", at, len(h.versions))
	}
}

// sector returns n bytes of b starting at offset at, padded with zeros past the end of b.
func sector(b []byte, at, n int) []byte {
	s := make([]byte, n)
	if at < len(b) {
		copy(s, b[at:])
	}
	return s
}

// TestPowerCuts writes to files, flushes them together and alone, renames and replaces them, and
// cuts the power at any operation, again and again: whatever was durable is there each time.
var powerSeeds = flag.Int("power.seeds", 40, "number of seeds of TestPowerCuts")

func TestPowerCuts(t *testing.T) {
	var replayed atomic.Int64
	t.Cleanup(func() { require.NotZero(t, replayed.Load(), "nothing was ever replayed") })
	for seed := range *powerSeeds {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			t.Parallel()
			r := rand.New(rand.NewPCG(uint64(seed), 1))
			d := disk.New(uint64(seed))
			require.NoError(t, d.MkdirAll("dir"))
			require.NoError(t, open(t, d, false).Close())
			files := map[string]*history{}
			for range 6 {
				d.CrashAt(1 + r.IntN(300))
				w := &work{t: t, random: r, files: files}
				err := w.run(d)
				if err != nil {
					require.ErrorIs(t, err, disk.ErrCrashed)
				}
				d = d.Crash(disk.Cut{Seed: r.Uint64(), Garbage: r.IntN(2) == 0})
				writes, err := journal.Read(d, "dir", id)
				require.NoError(t, err)
				replayed.Add(int64(len(writes)))
				j := open(t, d, true)
				for name, h := range files {
					left, err := fs.ReadFile(d, name)
					if h.torn {
						delete(files, name)
						continue
					}
					require.NoError(t, err, name)
					h.explains(t, left)
					h.versions = [][]byte{left}
				}
				require.NoError(t, j.Close())
				d = d.Crash(disk.Cut{Keep: disk.Nothing}) // all of it is durable
				for name, h := range files {
					left, err := fs.ReadFile(d, name)
					require.NoError(t, err)
					require.Equal(t, len(h.now()), len(left))
					if !bytes.Equal(h.now(), left) {
						// What was neither synced nor journaled may have been shown and not be durable.
						h.versions = [][]byte{left}
					}
				}
			}
		})
	}
}

type work struct {
	t      *testing.T
	random *rand.Rand
	files  map[string]*history
	fs     *journal.FS
}

func (w *work) run(d *disk.Disk) error {
	j, _, err := journal.Open(d, journal.Options{Dir: "dir", ID: id, Sequential: true, Exists: true})
	if err != nil {
		return err
	}
	w.fs = j
	for _, name := range w.names() {
		if w.files[name].f, err = j.Open(name); err != nil {
			return err
		}
	}
	for range 200 {
		if err := w.step(); err != nil {
			return err
		}
	}
	for _, name := range w.names() {
		if err := w.files[name].f.Close(); err != nil {
			return err
		}
	}
	return j.Close()
}

func (w *work) names() []string {
	var names []string
	for name := range w.files {
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}

// step does one thing.
func (w *work) step() error {
	r, names := w.random, w.names()
	if len(names) < 3 || len(names) < 6 && r.IntN(20) == 0 {
		return w.create(fmt.Sprintf("dir/%c", 'a'+r.IntN(8)))
	}
	name := names[r.IntN(len(names))]
	h := w.files[name]
	switch r.IntN(24) {
	case 0:
		w.fs.Gather(r.IntN(3) > 0)
	case 1:
		return w.remove(name)
	case 2:
		return w.rename(name, fmt.Sprintf("dir/%c", 'a'+r.IntN(8)))
	case 3:
		if err := h.f.Close(); err != nil {
			return err
		}
		var err error
		h.f, err = w.fs.Open(name)
		return err
	case 4:
		size := r.IntN(20_000)
		h.change(func(b []byte) []byte { return sector(b, 0, size) })
		return h.f.Truncate(int64(size))
	case 5:
		off, n := r.IntN(20_000), 1+r.IntN(9000)
		h.change(func(b []byte) []byte {
			b = sector(b, 0, max(len(b), off+n))
			clear(b[off : off+n])
			return b
		})
		return h.f.Zero(int64(off), int64(n))
	case 6, 7:
		if err := h.f.Datasync(); err != nil {
			return err
		}
		h.synced()
	case 8, 9, 10, 11, 12:
		var batch []fs.File
		var of []*history
		for _, name := range names {
			if r.IntN(3) > 0 {
				of, batch = append(of, w.files[name]), append(batch, w.files[name].f)
			}
		}
		if err := w.fs.Sync(batch); err != nil {
			return err
		}
		for _, h := range of {
			h.synced()
		}
	default:
		off, n := r.IntN(16_000), 1+r.IntN(3000)
		data := make([]byte, n)
		for i := range data {
			data[i] = byte(r.Uint32())
		}
		h.change(func(b []byte) []byte {
			b = sector(b, 0, max(len(b), off+n))
			copy(b[off:], data)
			return b
		})
		_, err := h.f.WritevAt([][]byte{data[:n/2], data[n/2:]}, int64(off))
		return err
	}
	return nil
}

// named is called around a change of names: cut short, either outcome is right, and the files
// concerned are not looked at.
func (w *work) named(do func() error, concerned ...string) error {
	for _, name := range concerned {
		if w.files[name] == nil {
			w.files[name] = &history{}
		}
		w.files[name].torn = true
	}
	err := do()
	if err == nil {
		err = w.fs.SyncDir("dir")
	}
	return err
}

func (w *work) create(name string) error {
	if w.files[name] != nil {
		return nil
	}
	var f fs.File
	err := w.named(func() (err error) {
		if err = w.fs.Remove(name); errors.Is(err, fs.ErrNotExist) {
			err = nil
		}
		if err == nil {
			f, err = w.fs.Create(name)
		}
		return err
	}, name)
	if err == nil {
		w.files[name] = &history{f: f, versions: [][]byte{nil}}
	}
	return err
}

func (w *work) remove(name string) error {
	err := w.named(func() error { return errors.Join(w.files[name].f.Close(), w.fs.Remove(name)) }, name)
	if err == nil {
		delete(w.files, name)
	}
	return err
}

func (w *work) rename(from, to string) error {
	if from == to {
		return nil
	}
	h, replaced := w.files[from], w.files[to]
	if err := w.named(func() error { return w.fs.Rename(from, to) }, from, to); err != nil {
		return err
	}
	if replaced != nil && replaced.f != nil {
		if err := replaced.f.Close(); err != nil {
			return err
		}
	}
	h.torn = false
	delete(w.files, from)
	w.files[to] = h
	return nil
}
