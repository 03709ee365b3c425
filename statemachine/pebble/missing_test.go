package pebble

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

// TestAMissingTableIsDamage: what an operator removed by mistake is named, with what to do.
func TestAMissingTableIsDamage(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s, err := Open(dir, Options{})
	require.NoError(t, err)
	e, err := s.Engine(1, 1)
	require.NoError(t, err)
	b := e.Begin()
	b.Advance()
	_, err = b.Put([]byte("k"), []byte("v"), 0)
	require.NoError(t, err)
	require.NoError(t, b.Commit(1))
	require.NoError(t, e.Flush())
	require.NoError(t, e.Close())
	require.NoError(t, s.Close())
	tables, err := filepath.Glob(filepath.Join(dir, "*.sst"))
	require.NoError(t, err)
	require.NotEmpty(t, tables)
	for _, table := range tables {
		require.NoError(t, os.Remove(table))
	}

	s, err = Open(dir, Options{})
	if err == nil {
		var v statemachine.View
		if e, err = s.Engine(1, 1); err == nil {
			if v, err = e.View(statemachine.Latest); err == nil {
				_, _, err = v.Get([]byte("k"))
			}
		}
		require.NoError(t, s.Close())
	}
	var damage *CorruptionError
	require.ErrorAs(t, err, &damage)
	require.ErrorIs(t, err, statemachine.ErrFailed)
	require.True(t, errors.Is(err, os.ErrNotExist))
	require.Equal(t, dir, damage.Path)
	require.ErrorContains(t, err, "a file that belongs to it is missing")
	require.ErrorContains(t, err, "rebuilds its stores")
}

func TestATableTruncatedWhileOpenIsDamage(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s, err := Open(dir, Options{NoCompactions: true})
	require.NoError(t, err)
	defer func() { _ = s.Close() }() // It has failed.
	e, err := s.Engine(1, 1)
	require.NoError(t, err)
	b := e.Begin()
	b.Advance()
	const keys = 20
	for key := range byte(keys) { // Each value fills a block.
		_, err = b.Put([]byte{key + 1}, bytes.Repeat([]byte{key}, 64<<10), 0)
		require.NoError(t, err)
	}
	require.NoError(t, b.Commit(1))
	require.NoError(t, e.Flush())
	v, err := e.View(statemachine.Latest)
	require.NoError(t, err)
	defer func() { _ = v.Close() }()
	_, found, err := v.Get([]byte{1}) // This opens the table.
	require.NoError(t, err)
	require.True(t, found)

	tables, err := filepath.Glob(filepath.Join(dir, "*.sst"))
	require.NoError(t, err)
	require.NotEmpty(t, tables)
	for _, table := range tables {
		require.NoError(t, os.Truncate(table, 0))
	}
	_, _, err = v.Get([]byte{keys / 2})
	require.ErrorIs(t, err, statemachine.ErrDamaged)
	require.ErrorIs(t, err, io.ErrUnexpectedEOF)
}
