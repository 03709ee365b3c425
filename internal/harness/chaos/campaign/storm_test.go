//go:build long

package campaign

import (
	"bytes"
	"flag"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/chaos/history"
)

var stormy = flag.Duration("chaos.for", 10*time.Second, "how long TestShort brings faults about")

// TestShort is a run of the command, short: a storm or two with a fresh seed.
func TestShort(t *testing.T) {
	t.Parallel()
	o, err := parse([]string{"-writers", "3", "-for", stormy.String(),
		"-dir", filepath.Join(t.TempDir(), "run")}, os.Stderr)
	require.NoError(t, err)
	var out bytes.Buffer
	o.program, o.out = program, &out
	r, err := run(t.Context(), o)
	t.Logf("-seed %d\n%s", o.seed, out.String())
	require.NoError(t, err)
	require.Empty(t, r.violations)
	require.Empty(t, r.checked.Undecided)
	require.Positive(t, r.checked.Keys)
	require.Positive(t, r.compared["kv"])
	require.Positive(t, r.compared["log"])
	require.NotEmpty(t, r.faults)
	for _, kind := range []history.Kind{history.Put, history.Get, history.Range, history.Delete,
		history.Swap, history.Txn, history.Append, history.Follow,
		watching, leasing, locking, sessionWrite} {
		require.Positive(t, r.ops[kind][history.OK], "no %s was done", kind)
	}
}
