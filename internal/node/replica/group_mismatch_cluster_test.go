package replica_test

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/clustertest"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
)

// TestDifferentGroupsDoNotMix: one node has opened another group under an id than the others. It
// gets nothing of theirs, and all say so.
func TestDifferentGroupsDoNotMix(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*config.GroupOptions){
		"another name":         func(g *config.GroupOptions) { g.Name = "audit" },
		"another segment size": func(g *config.GroupOptions) { g.SegmentSize *= 2 },
		"another kind":         func(g *config.GroupOptions) { g.Factory = clustertest.Tallies{} },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := clustertest.New(t, 3, clustertest.LogGroup())
			c.Start("n1")
			c.Start("n2")
			other := clustertest.LogGroup()
			change(&other)
			c.Groups = []config.GroupOptions{other}
			opts := c.Options("n3")
			log, err := os.Create(filepath.Join(t.TempDir(), "log"))
			require.NoError(t, err)
			defer log.Close()
			opts.Logger = slog.New(slog.NewTextHandler(log, nil))
			n3 := c.StartWith(opts)
			delete(c.Nodes, "n3") // it is no member of theirs
			defer n3.Close()
			c.Propose("log", "for two")
			require.Eventually(t, func() bool {
				logged, err := os.ReadFile(log.Name())
				return err == nil && bytes.Contains(logged, []byte("another group under this id"))
			}, time.Minute, time.Millisecond)
			require.Zero(t, n3.Group(other.Name).Ledger().Last().Index)
		})
	}
}
