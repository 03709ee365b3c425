package pebble

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"io"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

// unreadableKeys is the number of keys of an unreadable engine. Each has two versions.
const unreadableKeys = 5

// unreadable is an engine whose values are only in files, of which one read can fail.
type unreadable struct {
	*Engine
	// countdown makes the read fail that takes it to 0.
	countdown atomic.Int64
	// found has a line for each result of a read.
	found []string
}

func openUnreadable(t *testing.T, stored bool) *unreadable {
	u := new(unreadable)
	fs := errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileReadAt && u.countdown.Add(-1) == 0 {
			return syscall.ENOMEM // The store survives this error, so only the failed call can report it.
		}
		return nil
	}))
	s, err := openStore("store", Options{FS: fs, CacheBytes: 1 << 20, MemTableBytes: 64 << 10, NoCompactions: true})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	s.cache = newCache(8<<10, newHeads(16<<10))
	u.Engine, err = s.Engine(1, 1)
	require.NoError(t, err)
	overwrite(t, u.Engine, 2*unreadableKeys, unreadableKeys, maxLeafValue+1)
	if stored {
		require.NoError(t, u.Flush())
		require.NoError(t, u.Close())
		u.Engine, err = s.Engine(1, 1)
		require.NoError(t, err)
	}
	synctest.Wait() // Pebble reads a new table in the background.
	return u
}

func (u *unreadable) note(item statemachine.Item) bool {
	u.found = append(u.found, fmt.Sprint(string(item.Key), item.Mod, item.Version, crc32.ChecksumIEEE(item.Value)))
	return true
}

// noteKeys notes the result of a point read for each key.
func (u *unreadable) noteKeys(get func(key []byte) (statemachine.Item, bool, error)) error {
	for n := range unreadableKeys {
		item, _, err := get(numberedKey(n))
		if err != nil {
			return err
		}
		u.note(item)
	}
	return nil
}

// noteHeads notes the versions that a write would replace.
func (u *unreadable) noteHeads() error {
	b := u.Begin().(*batch)
	err := u.noteKeys(func(key []byte) (statemachine.Item, bool, error) {
		item, found, err := b.Head(key)
		return statemachine.Item{Mod: item.Mod, Version: item.Version}, found, err
	})
	return cmp.Or(err, b.Commit(u.Applied()+1))
}

// fallibleReads pass their results to unreadable.note.
var fallibleReads = map[string]func(*unreadable, *view) error{
	"Get": func(u *unreadable, v *view) error { return u.noteKeys(v.Get) },
	"GetEach": func(u *unreadable, v *view) error {
		return v.GetEach([][]byte{numberedKey(0), numberedKey(unreadableKeys - 1)}, u.note)
	},
	"Range": func(u *unreadable, v *view) error { return v.Range(statemachine.RangeOptions{}, u.note) },
	"Range in reverse": func(u *unreadable, v *view) error {
		return v.Range(statemachine.RangeOptions{Reverse: true}, u.note)
	},
	"Range over a leaf without values": func(u *unreadable, v *view) error {
		if _, _, err := v.CountPart(nil, nil); err != nil {
			return err
		}
		return v.Range(statemachine.RangeOptions{}, u.note)
	},
	"CountPart": func(u *unreadable, v *view) error {
		count, rest, err := v.CountPart(nil, nil)
		u.found = append(u.found, fmt.Sprint(count, rest))
		return err
	},
	"Events": func(u *unreadable, v *view) error {
		return v.Events(1, func(ev statemachine.Event) bool { return u.note(ev.Item) })
	},
	"SkipEvents": func(u *unreadable, v *view) error {
		next, ok, err := v.SkipEvents(2, numberedKey(3), nil)
		u.found = append(u.found, fmt.Sprint(next, ok))
		return err
	},
	"Image": func(u *unreadable, _ *view) error {
		img, err := u.Image()
		if err != nil {
			return err
		}
		defer img.Close()
		for {
			chunk, err := img.Next()
			if err == io.EOF {
				return nil
			}
			if err != nil {
				return err
			}
			u.note(statemachine.Item{Value: chunk})
		}
	},
	"a write": func(u *unreadable, _ *view) error { return u.noteHeads() },
	"loadHeads": func(u *unreadable, _ *view) error {
		if u.scope.heads.tried.Load() {
			return u.noteHeads()
		}
		return cmp.Or(u.loadHeads(), u.noteHeads())
	},
	"preload": func(u *unreadable, v *view) error {
		u.scope.misses.Add(preloadAfter)
		return cmp.Or(u.preload(), u.noteKeys(v.Get))
	},
	"buildFilter": func(u *unreadable, v *view) error {
		_, err := u.buildFilter(minFilterWords)
		return cmp.Or(err, u.noteKeys(v.Get))
	},
}

// run returns the results of one of fallibleReads at a revision.
func (u *unreadable) run(t *testing.T, name string, rev statemachine.Revision) (string, error) {
	v, err := u.view(rev)
	require.NoError(t, err)
	defer v.Close()
	u.found = nil
	err = fallibleReads[name](u, v)
	return strings.Join(u.found, "\n"), err
}

// TestAFailedReadNeverYieldsAWrongResult fails each read of a table or spill file in turn. The call must fail or be
// right, and must leave nothing in the caches that misleads the next one.
func TestAFailedReadNeverYieldsAWrongResult(t *testing.T) {
	t.Parallel()
	for name := range fallibleReads {
		t.Run(name, func(t *testing.T) {
			failures := 0
			for _, stored := range []bool{false, true} {
				for _, rev := range []statemachine.Revision{unreadableKeys, statemachine.Latest} {
					failures += failEachRead(t, name, stored, rev)
				}
			}
			require.Positive(t, failures)
		})
	}
}

// failEachRead returns the number of file reads that one of fallibleReads makes.
func failEachRead(t *testing.T, name string, stored bool, rev statemachine.Revision) (reads int) {
	var want string
	for n, failed := 0, true; failed; n++ {
		synctest.Test(t, func(t *testing.T) {
			about := fmt.Sprintf("stored %v, revision %d, read %d", stored, rev, n)
			u := openUnreadable(t, stored)
			u.countdown.Store(int64(n))
			got, err := u.run(t, name, rev)
			failed = u.countdown.Swap(0) <= 0
			switch {
			case n == 0:
				require.NoError(t, err)
				want = got
			case err != nil:
				require.ErrorIs(t, err, syscall.ENOMEM, about)
			default:
				require.Equal(t, want, got, about)
			}
			got, err = u.run(t, name, rev)
			require.NoError(t, err, about)
			require.Equal(t, want, got, "after the failure: %s", about)
		})
		reads = n - 1
	}
	return reads
}
