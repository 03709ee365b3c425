//go:build unix && long

package main

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

// serveVariable makes the test binary run a broker.
const serveVariable = "STREAMBROKER_TEST_SERVE"

func TestMain(m *testing.M) {
	if os.Getenv(serveVariable) == "" {
		os.Exit(m.Run())
	}
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin) // It ends with the test's process.
		os.Exit(1)
	}()
	main()
}

func replica(config kvtest.ProcessConfig) *exec.Cmd {
	peers := ""
	for _, peer := range config.Peers {
		peers += fmt.Sprint(peer.ID, "=", peer.Address, " ")
	}
	program, err := os.Executable()
	cmd := exec.Command(program, "-node", string(config.ID), "-peers", peers, "-client", config.Client)
	cmd.Dir, cmd.Env = filepath.Dir(config.Dir), append(os.Environ(), serveVariable+"=1")
	if err == nil {
		_, err = cmd.StdinPipe()
	}
	cmd.Err = err
	return cmd
}

func TestNothingIsLostOrDoubledWhenProcessesAreKilled(t *testing.T) {
	replicas := kvtest.NewProcesses(t, 3, kvtest.ProcessOptions{Command: replica})
	killLeaders(t, replicas, Broker{replicas.Client()}, 2000, 5)
}
