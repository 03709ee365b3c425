//go:build unix

package main

import (
	"crypto/rand"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/testproc"
)

// serveVariable makes the test binary run the service.
const serveVariable = "STANDBY_TEST_SERVE"

func TestMain(m *testing.M) {
	if os.Getenv(serveVariable) == "" {
		os.Exit(m.Run())
	}
	main()
}

// replica is a process of the service. Its Output is its log.
type replica struct {
	*testproc.Process
	stdout string // the name of a file
}

func start(t *testing.T, env []string) *replica {
	program, err := os.Executable()
	require.NoError(t, err)
	stdout, err := os.Create(filepath.Join(t.TempDir(), "stdout"))
	require.NoError(t, err)
	defer stdout.Close()
	cmd := exec.Command(program)
	cmd.Env = slices.Concat(os.Environ(), env, []string{serveVariable + "=1"})
	cmd.Stdout = stdout
	return &replica{testproc.Start(t, cmd), stdout.Name()}
}

// starts returns how often the replica has printed "active". It must print nothing else.
func (r *replica) starts(t *testing.T) int {
	printed, err := os.ReadFile(r.stdout)
	require.NoError(t, err)
	require.Empty(t, strings.ReplaceAll(string(printed), "active\n", ""))
	return strings.Count(string(printed), "\n")
}

// logged returns the numbers that follow a text in the replica's log.
func (r *replica) logged(text string) (numbers []int) {
	for _, match := range regexp.MustCompile(text+` (\d+)\n`).FindAllStringSubmatch(r.Output(), -1) {
		n, _ := strconv.Atoi(match[1]) // The pattern matches only digits.
		numbers = append(numbers, n)
	}
	return numbers
}

// awaitActive waits until exactly one replica is active and has counted beyond a number, and returns its index. A
// busy machine can cause further elections, so others may have been active before it.
func awaitActive(t *testing.T, replicas []*replica, beyond int) int {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(20 * time.Millisecond) {
		var active []int
		for i, r := range replicas {
			if r.starts(t) > strings.Count(r.Output(), "standing by") {
				active = append(active, i)
			}
		}
		if len(active) == 1 && slices.Max(append(replicas[active[0]].logged("counted"), 0)) > beyond {
			return active[0]
		}
		require.True(t, time.Now().Before(deadline), "expected one replica that counts; active are %v", active)
	}
}

func TestOneReplicaTakesOverAfterACrashAndAfterAShutdown(t *testing.T) {
	seeds := []string{testproc.Address(t), testproc.Address(t), testproc.Address(t)}
	shared := []string{"SEEDS=" + strings.Join(seeds, ","), "SECRET=" + rand.Text() + rand.Text()}
	var envs [][]string
	var replicas []*replica
	for _, listen := range seeds {
		env := append([]string{"DIR=" + t.TempDir(), "LISTEN=" + listen}, shared...)
		envs = append(envs, env)
		replicas = append(replicas, start(t, env))
	}
	all := slices.Clone(replicas)
	active := awaitActive(t, replicas, 1)

	for _, signal := range []os.Signal{syscall.SIGKILL, syscall.SIGTERM} {
		old := replicas[active]
		err := old.Stop(signal)
		if signal == syscall.SIGTERM {
			require.NoError(t, err)
			require.Equal(t, old.starts(t), strings.Count(old.Output(), "standing by"), "its function has returned")
		}
		counted := slices.Max(old.logged("counted"))
		others := slices.Delete(slices.Clone(replicas), active, active+1)
		next := others[awaitActive(t, others, counted)]
		require.Greater(t, slices.Max(next.logged("token")), slices.Max(old.logged("token")))

		replicas[active] = start(t, envs[active])
		all = append(all, replicas[active])
		active = awaitActive(t, replicas, slices.Max(next.logged("counted")))
	}

	var counted []int
	for _, r := range all {
		counted = append(counted, r.logged("counted")...)
	}
	slices.Sort(counted)
	require.Equal(t, counted, slices.Compact(slices.Clone(counted)), "each goes on where the last one has stopped")
}
