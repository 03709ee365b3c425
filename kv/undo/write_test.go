package undo_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/undo"
)

// marker is skipped. That is reported before the first write, which lets a test act between the two phases.
const marker = "a/boss/~running=1"

func TestAnUndoIsAtomicOrTakesSmallSteps(t *testing.T) {
	run(t, 1, nil, func(t *testing.T, f *fixture) {
		for _, c := range []struct{ keys, largest int }{{4096, 4096}, {5000, 512}} {
			good := f.fill("a/", c.keys)
			f.write("a/")
			f.undo(undo.Options{Revision: good})
			all, err := f.store.Range(f.ctx, kv.RangeOptions{Prefix: []byte("a/")})
			require.NoError(t, err)
			require.Len(t, all.Items, c.keys)
			changed := map[kv.Revision]int{}
			largest := 0
			for _, item := range all.Items {
				changed[item.ModRevision]++
				largest = max(largest, changed[item.ModRevision])
			}
			require.Equal(t, c.largest, largest, "%d keys", c.keys)
		}
	})
}

func TestValuesShrinkBeforeOthersGrow(t *testing.T) {
	run(t, 1, shortLog, func(t *testing.T, f *fixture) {
		size := f.store.Group().MaxBody() * 2 / 3 // Two values don't fit into a transaction.
		large := strings.Repeat("x", size)
		quota := access.Quota{Prefix: []byte("a/"), MaxBytes: uint64(2*size + 100)}
		_, err := f.store.ChangeAccess(f.ctx, 0, access.SetQuota(quota))
		require.NoError(t, err)
		f.write("a/3= a/1=" + large)
		good := f.write("a/4= a/2=" + large)
		want := f.content("")
		f.write("a/1= a/3=" + large)
		f.write("a/2= a/4=" + large)
		f.undo(undo.Options{Revision: good})
		require.True(t, want == f.content(""))
	})
}

func TestAnItemThatFillsAnEntryIsNotWrittenUnchecked(t *testing.T) {
	run(t, 1, largerWrites, func(t *testing.T, f *fixture) {
		key := strings.Repeat("k", kvlimit.MaxKeyBytes)
		lose := func(spare int) undo.Options {
			f.write("z=1")
			good, err := f.store.Put(f.ctx, []byte(key), make([]byte, f.store.Group().MaxBody()-len(key)-spare))
			require.NoError(t, err)
			f.write("k z")
			return undo.Options{All: true, Revision: good}
		}
		_, err := undo.Prefix(f.ctx, f.store, lose(100))
		require.ErrorIs(t, err, model.ErrTooLarge)
		require.Equal(t, "z=1", f.content(""))

		opts := lose(4000)
		f.write(marker)
		opts.OnChange = func(c undo.Change) error {
			if c.Action == undo.SkipLock {
				f.write(key + "=concurrent")
			}
			return nil
		}
		_, err = undo.Prefix(f.ctx, f.store, opts)
		require.NoError(t, err)
		require.True(t, key+"=concurrent" == f.content("k"))
	})
}

func TestConsumersChangeOnlyIfAPrefixNamesThem(t *testing.T) {
	run(t, 1, nil, func(t *testing.T, f *fixture) {
		const lost, running, paused = "@consumers/s@lost/", "@consumers/s@running/", "@consumers/%paused="
		good := f.write(fmt.Sprintf("%[1]soffset=1 %[1]swork/1=job %[2]soffset=1 %[2]swork/1=job", lost, running))
		want := paused + " " + f.content("")
		f.write(lost + " " + running + "work/ " + running + "offset=2 " + paused)
		changes := func(opts undo.Options) (all []string) {
			opts.Revision = good
			opts.OnChange = func(c undo.Change) error {
				all = append(all, fmt.Sprintf("%s:%s", c.Action, c.Key))
				return nil
			}
			_, err := undo.Prefix(f.ctx, f.store, opts)
			if slices.Contains(all, "consumer:"+lost+"offset") {
				require.ErrorIs(t, err, undo.ErrIncomplete, "the consumer would still exist")
			} else {
				require.NoError(t, err)
			}
			return all
		}
		for _, opts := range []undo.Options{{All: true}, {All: true, Overwrite: true}, {Prefix: []byte("@")}} {
			require.Equal(t, []string{"consumer:" + lost + "offset"}, changes(opts))
		}
		require.Equal(t,
			[]string{"consumer:" + running + "work/1", "create:" + lost + "work/1", "create:" + lost + "offset"},
			changes(undo.Options{Prefixes: prefixes("@ @consumers/"), OnlyMissing: true}),
			"the record makes a consumer exist")

		_, err := undo.Prefix(f.ctx, f.store, undo.Options{Prefix: []byte(running), Revision: good})
		require.ErrorIs(t, err, undo.ErrOverwrite)
		changes(undo.Options{Prefix: []byte("@consumers/"), Overwrite: true})
		require.Equal(t, want, f.content(""))
	})
}
