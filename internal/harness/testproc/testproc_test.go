package testproc

import (
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

// searchVariable makes the test binary print the first port that it can reserve from the given one on.
// It then exits when its standard input ends.
const searchVariable = "TESTPROC_SEARCH_FROM"

func TestMain(m *testing.M) {
	from, err := strconv.Atoi(os.Getenv(searchVariable))
	if err != nil {
		os.Exit(m.Run())
	}
	cursor.port = from
	r, err := Reserve(1)
	if err != nil {
		panic(err)
	}
	fmt.Print(r.First)
	_, _ = io.Copy(io.Discard, os.Stdin)
}

func searchFrom(port int) *exec.Cmd {
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), fmt.Sprint(searchVariable, "=", port))
	cmd.Stderr = os.Stderr
	return cmd
}

func TestAnotherProcessGetsNoReservedPort(t *testing.T) {
	first := Ports(t, 3, 20_000)
	for _, from := range []int{first, first + 20_000} {
		require.NoError(t, Probe(from))
		p := Start(t, searchFrom(from))
		require.NoError(t, p.Wait())
		got, err := strconv.Atoi(p.Output())
		require.NoError(t, err)
		require.NotContains(t, []int{from, from + 1, from + 2}, got)
	}
}

func TestBusyFixedAndEphemeralPortsAreSkipped(t *testing.T) {
	busy, err := Reserve(1)
	require.NoError(t, err)
	l, err := net.Listen("tcp", Loopback(busy.First))
	require.NoError(t, err)
	defer l.Close()
	busy.Release()
	for _, port := range []int{busy.First, 27_411, endPort} {
		cursor.port = port
		require.NotEqual(t, port, Ports(t, 1))
	}
}

// failedTest is a test that has failed, and records what is logged.
type failedTest struct {
	testing.TB
	log string
}

func (*failedTest) Failed() bool { return true }

func (f *failedTest) Logf(format string, args ...any) { f.log += fmt.Sprintf(format, args...) }

func TestAFailedTestShowsTheOutput(t *testing.T) {
	var failed failedTest
	var output string
	t.Run("owner", func(t *testing.T) {
		failed.TB = t
		p := Start(&failed, searchFrom(firstPort))
		require.NoError(t, p.Wait())
		output = p.Output()
	})
	require.Contains(t, failed.log, "ends with:\n"+output)
}

func TestAProcessEndsWithItsTest(t *testing.T) {
	cmd := searchFrom(firstPort)
	_, err := cmd.StdinPipe()
	require.NoError(t, err)
	t.Run("owner", func(t *testing.T) { Start(t, cmd) })
	require.NotNil(t, cmd.ProcessState)
	require.False(t, cmd.ProcessState.Success())
}

func TestBuildUsesAPrebuiltExecutable(t *testing.T) {
	self, err := os.Executable()
	require.NoError(t, err)
	t.Setenv("LEDGERKV_BIN", self)
	built, err := LedgerKV.Build(t.Context(), t.TempDir())
	require.NoError(t, err)
	require.Equal(t, self, built)

	for _, wrong := range []string{"relative", filepath.Join(t.TempDir(), "missing")} {
		t.Setenv("LEDGERKV_BROKER_BIN", wrong)
		_, err = Broker.Build(t.Context(), t.TempDir())
		require.ErrorContains(t, err, "LEDGERKV_BROKER_BIN")
	}
}
