//go:build unix

package kvtest

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/server"
	"github.com/ledgerkv/ledgerkv/node"
)

// configVariable names the environment variable that makes a test binary run a node.
const configVariable = "KVTEST_NODE"

var mainCalled atomic.Bool

// Main lets NewProcesses start the test binary to run each node:
//
//	func TestMain(m *testing.M) { kvtest.Main(m) }
//
// Main runs the tests and returns. In a process that NewProcesses has started, Main runs the node
// instead, and then exits.
func Main(m *testing.M) {
	config := os.Getenv(configVariable)
	if config == "" {
		mainCalled.Store(true)
		m.Run()
		return
	}
	if err := runNode(config); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

// testBinary is the default of ProcessOptions.Command.
func testBinary(config ProcessConfig) *exec.Cmd {
	program, err := os.Executable()
	cmd := exec.Command(program)
	encoded, _ := json.Marshal(config) // It has only strings.
	cmd.Env = append(os.Environ(), configVariable+"="+string(encoded))
	if err == nil {
		_, err = cmd.StdinPipe() // It stays open as long as the test's process lives.
	}
	cmd.Err = err
	return cmd
}

// runNode runs a node until SIGTERM, or until the test's process is gone.
func runNode(encoded string) error {
	var config ProcessConfig
	if err := json.Unmarshal([]byte(encoded), &config); err != nil {
		return fmt.Errorf("kvtest: reading %s: %w", configVariable, err)
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	go func() {
		defer stop()
		_, _ = io.Copy(io.Discard, os.Stdin)
	}()
	host, err := kv.OpenHost(ctx, kv.HostOptions{
		Node:      node.Options{Dir: config.Dir, ID: config.ID, Peers: config.Peers},
		Groups:    defaultGroups(),
		Engine:    config.Engine,
		Frontends: []kv.Frontend{server.Frontend(server.PortOptions{Client: config.Client})},
	})
	if err != nil {
		return err
	}
	<-ctx.Done()
	return host.Close()
}
