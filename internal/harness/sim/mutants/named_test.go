package main

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// A test that was renamed would pass with every mutant, as nothing would run.
func TestNamedTestsExist(t *testing.T) {
	t.Parallel()
	all, err := readMutants(".")
	require.NoError(t, err)
	named := driversFor(all)[len(drivers):]
	require.NotEmpty(t, named)
	for _, d := range named {
		files, err := filepath.Glob(filepath.Join(root, d.dir, "*_test.go"))
		require.NoError(t, err)
		declaration := []byte("\nfunc " + namedTest.FindStringSubmatch(d.name)[2] + "(")
		require.True(t, slices.ContainsFunc(files, func(name string) bool {
			text, err := os.ReadFile(name)
			require.NoError(t, err)
			return bytes.Contains(text, declaration)
		}), "a mutant names %s, which does not exist", d.name)
	}
}
