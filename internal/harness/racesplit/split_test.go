package main

import (
	"os"
	"path/filepath"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

func TestOnlyTestsThatReachSynctestAreSetApart(t *testing.T) {
	root := t.TempDir()
	require.NoError(t, os.CopyFS(root, fstest.MapFS{
		"ptest/kit.go": {Data: []byte(`package ptest
			import "testing/synctest"
			func Run() { synctest.Test(nil, nil) }
			func Open() {}`)},
		"p/p_test.go": {Data: []byte(`package p
			import (
				"testing/synctest"
				kit "` + module + `ptest"
			)
			var cases = []func(){bubble}
			func bubble() { synctest.Test(nil, nil) }
			func (rig) start() { bubble() }
			func TestMain() {}
			func TestDirect() { synctest.Test(nil, nil) }
			func TestKit() { kit.Run() }
			func TestMethod() { rig{}.start() }
			func TestTable() { cases[0]() }
			func TestPlain() { kit.Open(); t.Run(); other.bubble() }
			func Example() {}`)},
	}))
	bubbled, err := bubbledTests(root, filepath.Join(root, "p"))
	require.NoError(t, err)
	require.Equal(t, []string{"TestDirect", "TestKit", "TestMethod", "TestTable"}, bubbled)
}
