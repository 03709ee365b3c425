package pebble

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// commitVersions commits and flushes several versions of some keys, as the entry with an index.
func commitVersions(t *testing.T, e *Engine, index statemachine.Index) {
	t.Helper()
	r := rand.New(rand.NewPCG(seeded(t).Uint64(), uint64(index)))
	b := e.Begin()
	for range 3 {
		b.Advance()
		for k := range 40 {
			_, err := b.Put(fmt.Appendf(nil, "key %d", k), fmt.Appendf(nil, "%x%x", r.Uint64(), r.Uint64()), 0)
			require.NoError(t, err)
		}
	}
	require.NoError(t, b.Commit(index))
	require.NoError(t, e.Flush())
}

func scrubAll(s *Store) (faults []error) {
	for next := s.Scrub(); ; {
		n, err := next()
		if err != nil {
			faults = append(faults, err)
		}
		if n == 0 {
			return faults
		}
	}
}

// storeWithTables returns an open store with two tables.
func storeWithTables(t *testing.T) (s *Store, dir string) {
	dir = t.TempDir()
	s, err := Open(dir, Options{NoCompactions: true})
	require.NoError(t, err)
	t.Cleanup(func() { _ = s.Close() })
	e, err := s.Engine(1, 1)
	require.NoError(t, err)
	commitVersions(t, e, 1)
	commitVersions(t, e, 2)
	return s, dir
}

// withContent calls check while the last file that matches a pattern has each of the contents that
// change makes of it. nil removes the file.
func withContent(t *testing.T, pattern string, change func([]byte) [][]byte, check func(what string)) {
	t.Helper()
	names, err := filepath.Glob(pattern)
	require.NoError(t, err)
	require.NotEmpty(t, names, pattern)
	name := names[len(names)-1]
	good, err := os.ReadFile(name)
	require.NoError(t, err)
	for i, content := range change(good) {
		if content == nil {
			require.NoError(t, os.Remove(name))
		} else {
			require.NoError(t, os.WriteFile(name, content, 0o600))
		}
		check(fmt.Sprintf("%s of %d bytes, change %d", name, len(good), i))
	}
	require.NoError(t, os.WriteFile(name, good, 0o600))
}

// damaged returns a file removed, and damaged in place.
func damaged(good []byte) [][]byte { return append([][]byte{nil}, damagedInPlace(good)...) }

// damagedInPlace returns a file truncated, and with a flipped bit at each of many places.
func damagedInPlace(good []byte) [][]byte {
	var all [][]byte
	if len(good) > 0 {
		all = append(all, good[:len(good)/2], good[:0])
	}
	for at := 0; at < len(good); at += 1 + len(good)/tier.Pick(10, 60) {
		b := append([]byte(nil), good...)
		b[at] ^= 1
		all = append(all, b)
	}
	return all
}

func TestScrubFindsDamageInEveryKindOfFile(t *testing.T) {
	t.Parallel()
	s, dir := storeWithTables(t)
	require.Empty(t, scrubAll(s))
	for _, pattern := range []string{"*.sst", "MANIFEST-*", "OPTIONS-*", "marker.manifest.*", "marker.format-version.*"} {
		change := damaged
		if runtime.GOOS == "windows" && (pattern == "*.sst" || pattern == "MANIFEST-*") {
			change = damagedInPlace // Windows lets nobody remove a file that the store has open.
		}
		withContent(t, filepath.Join(dir, pattern), change, func(what string) {
			faults := scrubAll(s)
			require.Len(t, faults, 1, what)
			require.ErrorIs(t, faults[0], statemachine.ErrDamaged, what)
		})
	}
	require.Empty(t, scrubAll(s))
}

func TestScrubIgnoresTablesThatCompactionsRemove(t *testing.T) {
	t.Parallel()
	s, _ := storeWithTables(t)
	next := s.Scrub()
	_, err := next()
	require.NoError(t, err)
	before := s.tables()
	require.NoError(t, s.db.Compact(t.Context(), makeNamespace(1, 1).table(tableStart), makeNamespace(1, 1).table(tableEnd), false))
	s.db.TestOnlyWaitForCleaning()
	require.NotEqual(t, before, s.tables())
	for n := 1; n > 0; {
		n, err = next()
		require.NoError(t, err)
	}
}

func TestVerifyFindsDamageOrALostState(t *testing.T) {
	t.Parallel()
	s, dir := storeWithTables(t)
	require.NoError(t, s.Close())
	places := []statemachine.Place{{Group: 1, Epoch: 1}, {Group: 2, Epoch: 1}}
	applied, faults, err := Verify(t.Context(), dir, places)
	require.NoError(t, err)
	require.Empty(t, faults)
	require.Equal(t, []statemachine.Index{2, 0}, applied)

	for _, pattern := range []string{"*.sst", "MANIFEST-*", "marker.manifest.*", "marker.format-version.*"} {
		withContent(t, filepath.Join(dir, pattern), damaged, func(what string) {
			_, faults, err := Verify(t.Context(), dir, places)
			require.NoError(t, err)
			require.NotEmpty(t, faults, what)
		})
	}
}

func TestInterruptedAppendToTheManifestIsNoDamage(t *testing.T) {
	t.Parallel()
	s, dir := storeWithTables(t)
	require.NoError(t, s.Close())
	require.NoError(t, os.Remove(filepath.Join(dir, closedName))) // as after a crash
	withContent(t, filepath.Join(dir, "MANIFEST-*"), func(good []byte) [][]byte {
		return [][]byte{good[:len(good)-1], good[:len(good)-30], append(good[:len(good):len(good)], make([]byte, 100)...)}
	}, func(what string) {
		_, faults, err := Verify(t.Context(), dir, nil)
		require.NoError(t, err)
		require.Empty(t, faults, what)
	})
}
