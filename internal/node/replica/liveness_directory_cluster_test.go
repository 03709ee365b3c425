package replica_test

import (
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/clustertest"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
)

func TestReplicasStopWhenTheirDirectoryIsGone(t *testing.T) {
	for name, tc := range map[string]struct {
		change    func(t *testing.T, dir string) error
		wholeNode bool
	}{
		"removed": {func(_ *testing.T, dir string) error { return os.RemoveAll(dir) }, true},
		"replaced by a copy": {func(t *testing.T, dir string) error {
			if err := os.Rename(dir, dir+".old"); err != nil {
				return err
			}
			return os.CopyFS(dir, os.DirFS(dir+".old"))
		}, true},
		"groups removed": {func(_ *testing.T, dir string) error { return os.RemoveAll(dir + "/groups") }, false},
	} {
		t.Run(name, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "data")
			synctest.Test(t, func(t *testing.T) {
				n, err := instance.Open(config.Options{Dir: dir, ID: "n1", Clock: clustertest.Clock{Began: time.Now()},
					Logger: slog.New(slog.DiscardHandler)})
				require.NoError(t, err)
				defer n.Close()
				g, err := n.OpenGroup(clustertest.LogGroup())
				require.NoError(t, err)
				time.Sleep(3 * time.Second)
				_, err = g.Append(clustertest.Context(t), replica.AppendOptions{}, []byte("kept"))
				require.NoError(t, err)
				time.Sleep(3 * time.Second)

				if err = tc.change(t, dir); err != nil && runtime.GOOS == "windows" {
					return // Windows protects open files.
				}
				require.NoError(t, err)
				time.Sleep(1500 * time.Millisecond)
				require.Equal(t, tc.wholeNode, n.DirectoryLost() != nil)
				_, err = g.Append(clustertest.Context(t), replica.AppendOptions{}, []byte("would be lost"))
				require.ErrorContains(t, err, "while the node was running")
			})
		})
	}
}
