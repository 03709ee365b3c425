package hosttest

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
)

// OpenUnchanged opens a store read-only, and checks at the test's end that dir is as it was.
func OpenUnchanged(t *testing.T, dir string, opts kv.ReadOnlyOptions) (*kv.ReadOnlyStore, error) {
	before := DescribeFiles(t, dir)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel() // The store outlives it.
	s, err := kv.OpenReadOnly(ctx, dir, opts)
	t.Cleanup(func() {
		if err == nil {
			require.NoError(t, s.Close())
		}
		require.Equal(t, before, DescribeFiles(t, dir))
	})
	return s, err
}

// DescribeFiles returns the name, mode, modification time and content hash of everything in dir.
func DescribeFiles(t *testing.T, dir string) (all []string) {
	require.NoError(t, filepath.Walk(dir, func(name string, info fs.FileInfo, err error) error {
		var content []byte
		if err == nil && !info.IsDir() {
			content, err = os.ReadFile(name)
		}
		if err == nil {
			all = append(all, fmt.Sprintf("%s %v %v %x", name, info.Mode(), info.ModTime(), sha256.Sum256(content)))
		}
		return err
	}))
	return all
}
