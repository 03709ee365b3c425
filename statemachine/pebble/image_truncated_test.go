package pebble_test

import (
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/statemachine/pebble"
)

// Pebble reports the truncation as io.EOF, which must not be taken for the end of the state.
func TestASnapshotFailsIfItsTableIsTruncated(t *testing.T) {
	sources := []string{"versions", "attributes"}
	if runtime.GOOS != "windows" {
		sources = append(sources, "checkpoint")
	}
	for _, source := range sources {
		t.Run(source, func(t *testing.T) {
			dir := t.TempDir()
			s, err := pebble.Open(dir, pebble.Options{NoCompactions: true})
			require.NoError(t, err)
			defer s.Close() // It may have failed.
			e, err := s.Engine(1, 1)
			require.NoError(t, err)
			random := rand.NewChaCha8([32]byte{})
			b := e.Begin()
			b.Advance()
			for key := range byte(96) {
				value := make([]byte, statemachine.ImageChunkBytes/32)
				_, _ = random.Read(value)
				if source == "attributes" {
					err = b.(statemachine.AttributeBatch).SetAttribute([]byte{key + 1}, value)
				} else {
					_, err = b.Put([]byte{key + 1}, value, 0)
				}
				require.NoError(t, err)
			}
			require.NoError(t, b.Commit(1))
			require.NoError(t, e.Flush())

			var image statemachine.Image
			if source == "checkpoint" {
				links := t.TempDir()
				_, _, err = e.Checkpoint(links)
				require.NoError(t, err)
				image, err = pebble.OpenCheckpoint(links, pebble.Options{})
			} else {
				image, err = e.Image()
			}
			require.NoError(t, err)
			defer image.Close()
			_, err = image.Next() // This opens the table.
			require.NoError(t, err)
			tables, err := filepath.Glob(filepath.Join(dir, "*.sst"))
			require.NoError(t, err)
			for _, name := range tables {
				require.NoError(t, os.Truncate(name, 10))
			}
			for err == nil {
				_, err = image.Next()
			}
			require.NotErrorIs(t, err, io.EOF, "the snapshot ended as if it were complete")
			require.ErrorIs(t, err, statemachine.ErrDamaged)
		})
	}
}
