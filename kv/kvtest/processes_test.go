//go:build unix

package kvtest_test

import (
	"os/exec"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

func TestProcessesArePausedStoppedAndRestarted(t *testing.T) {
	t.Parallel()
	p := kvtest.NewProcesses(t, 3, kvtest.ProcessOptions{Engine: kv.Pebble})
	paused := p.Leader()
	p.Pause(paused)
	require.NotEqual(t, paused, p.Leader())
	p.Heal()
	p.Restart(p.Leader())

	var drawn atomic.Int64
	remote := p.Client()
	p.RunFaults(time.Second, drawIDs(t, remote, &drawn))
	_, err := remote.Range(t.Context(), kv.RangeOptions{})
	require.NoError(t, err)
}

func TestAProgramThatExitsFailsTheTest(t *testing.T) {
	t.Parallel()
	require.PanicsWithValue(t, "kvtest: n1 has ended while starting: exit status 3", func() {
		kvtest.NewProcesses(&recorder{TB: t}, 1, kvtest.ProcessOptions{
			Command: func(kvtest.ProcessConfig) *exec.Cmd { return exec.Command("sh", "-c", "exit 3") },
		})
	})
}
