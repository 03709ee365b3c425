package main

import (
	"context"
	"embed"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/ledgerkv/ledgerkv/examples/broker/config"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/caller"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/sleep"
)

// examples are the configuration files that come with the program.
//
//go:embed conf/*.conf
var examples embed.FS

// loadConfig reads a configuration file. The embedded example files, such as conf/n0.conf, are
// found from any working directory.
func loadConfig(file string) (config.Config, error) {
	c, err := config.Load(file)
	if !errors.Is(err, fs.ErrNotExist) {
		return c, err
	}
	text, missing := examples.ReadFile(path.Clean(filepath.ToSlash(file)))
	if missing != nil {
		return c, err
	}
	slog.Info("the file was not found; using the built-in example", "file", file)
	return config.Parse(string(text))
}

const (
	devNameServer = "127.0.0.1:9876"
	// devDir is the data directory that the example files use.
	devDir = "/tmp/rmqstore"
)

// devPages are the addresses of the status pages of the brokers that "broker dev" starts.
var devPages = []string{"127.0.0.1:30941", "127.0.0.1:30942", "127.0.0.1:30943"}

// runDev runs a name server and three brokers, each in a process of its own, until ctx is done.
func runDev(ctx context.Context, out io.Writer) error {
	program, err := os.Executable()
	if err != nil {
		return err
	}
	command := program
	if strings.Contains(program, "go-build") {
		command = "go run ./examples/broker"
	}
	var all sync.WaitGroup
	defer all.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	start := func(name string, args ...string) error {
		log := filepath.Join(devDir, name+".log")
		child, err := startChild(ctx, log, program, args...)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		fmt.Fprintf(out, "%-8s pid %-8d log %s\n", name, child.Process.Pid, log)
		all.Go(func() {
			err := child.Wait()
			if ctx.Err() == nil {
				fmt.Fprintf(out, "%s has ended (%v); start it again with: %s %s\n",
					name, err, command, strings.Join(args, " "))
			}
		})
		return nil
	}
	if err := start("namesrv", "namesrv", "-listen", devNameServer); err != nil {
		return err
	}
	for i, name := range []string{"n0", "n1", "n2"} {
		if err := start(name, "-c", "conf/"+name+".conf", "-page", devPages[i]); err != nil {
			return err
		}
	}
	return reportMasters(ctx, out, command)
}

// startChild starts a process that ends with ctx.
func startChild(ctx context.Context, log, program string, args ...string) (*exec.Cmd, error) {
	if err := os.MkdirAll(filepath.Dir(log), 0o700); err != nil {
		return nil, err
	}
	output, err := os.OpenFile(log, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	defer output.Close()
	child := exec.CommandContext(ctx, program, args...)
	child.Stdout, child.Stderr = output, output
	child.Cancel = func() error { return child.Process.Signal(syscall.SIGTERM) }
	child.WaitDelay = 10 * time.Second
	return child, child.Start()
}

const devHints = `
In another terminal:
  %[1]s receive orders
  %[1]s send orders hello
  kill -9 PID                    # of the master: both go on (on Windows: taskkill /F /PID PID)
In a browser: http://%[4]s/ shows the brokers, topics and consumers.
Official clients take the name server %[2]s. Ctrl-C stops everything; the messages stay in %[3]s.

`

// reportMasters prints the master whenever it changes.
func reportMasters(ctx context.Context, out io.Writer, command string) error {
	c := caller.New(devNameServer)
	defer c.Close()
	for last := ""; ctx.Err() == nil; sleep.For(ctx, 20*time.Millisecond) {
		master, err := describeMaster(ctx, c)
		if err != nil || master == last {
			continue
		}
		if last == "" {
			fmt.Fprintf(out, devHints, command, devNameServer, devDir, devPages[0])
		}
		fmt.Fprintln(out, master)
		last = master
	}
	return nil
}

// describeMaster asks the master for its name, term and process ID.
func describeMaster(ctx context.Context, c *caller.Client) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	cluster, err := c.Cluster(ctx)
	if err != nil {
		return "", err
	}
	for _, b := range cluster.Brokers {
		info, err := c.RuntimeInfo(ctx, b.Addresses["0"])
		if err != nil || info["brokerRole"] != "master" {
			return "", errors.Join(err, errors.New("no master yet"))
		}
		return fmt.Sprintf("%s is master of term %s, pid %s", info["node"], info["term"], info["pid"]), nil
	}
	return "", errors.New("no broker yet")
}
