// Costs measures what a program pays for an embedded store, in LedgerKV and in its peers.
//
//	go run ./costs create   # the flushes for an empty store; needs strace
//	go run ./costs reopen   # the CPU time from opening a large store to the first get
//	go run ./costs load     # the CPU time for loading a table without indexes
//
// Each step runs in a process of its own, with the system's default settings and durable writes.
package main

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"
)

var (
	rows    = flag.Int64("rows", 1_000_000, "the number of rows; in reopen, each has 1,000 bytes")
	names   = flag.String("systems", "", "a list of "+allSystems+" (default: those that the target is about)")
	parent  = flag.String("dir", "", "the directory for the stores (default: the temporary directory)")
	oneStep = flag.String("step", "", "runs one step, with one of -systems in -dir; the measurements use it")
)

// A measurement returns its figures for a system. dir is empty.
type measurement struct {
	systems string
	run     func(system, dir string) (string, error)
}

var measurements = map[string]measurement{
	"create": {"ledgerkv-pebble,ledgerkv-btree,bbolt,badger", measureCreate},
	"reopen": {"ledgerkv-btree,bbolt", measureReopen},
	"load":   {"ledgerkv-pebble,bbolt,badger", measureLoad},
}

func main() {
	log.SetFlags(0)
	flag.Parse()
	if *oneStep != "" {
		if err := runStep(*oneStep, *names, *parent); err != nil {
			log.Fatal(err)
		}
		return
	}
	m, ok := measurements[flag.Arg(0)]
	if !ok || flag.NArg() != 1 {
		log.Fatal("usage: costs [flags] create|reopen|load")
	}
	if *names != "" {
		m.systems = *names
	}
	for system := range strings.SplitSeq(m.systems, ",") {
		dir, err := os.MkdirTemp(*parent, "costs")
		if err != nil {
			log.Fatal(err)
		}
		figures, err := m.run(system, dir)
		if err = errors.Join(err, os.RemoveAll(dir)); err != nil {
			log.Fatalf("%s: %v", system, err)
		}
		fmt.Printf("%-16s %s\n", system, figures)
	}
}

var flushCall = regexp.MustCompile(`\b(fsync|fdatasync|msync|syncfs)\(`)

// measureCreate counts system calls, because the peers have no file system that could count for them.
func measureCreate(system, dir string) (string, error) {
	trace := filepath.Join(dir, "trace")
	_, err := cpuOfStep("open", system, dir, "strace", "-f", "-o", trace, "-e", "fsync,fdatasync,msync,syncfs,write")
	if err != nil {
		return "", err
	}
	calls, err := os.ReadFile(trace)
	opening, _, _ := bytes.Cut(calls, []byte("write(1,")) // The step prints its time before it closes the store.
	return fmt.Sprintf("%d flushes to open, %d with Close",
		len(flushCall.FindAll(opening, -1)), len(flushCall.FindAll(calls, -1))), err
}

func measureReopen(system, dir string) (string, error) {
	if _, err := cpuOfStep("fill", system, dir); err != nil {
		return "", err
	}
	crashed, err := cpuOfStep("get", system, dir)
	if err != nil {
		return "", err
	}
	closed, err := cpuOfStep("get", system, dir)
	return fmt.Sprintf("%.4f s of CPU time after a crash, %.4f s after Close", crashed.Seconds(), closed.Seconds()), err
}

func measureLoad(system, dir string) (string, error) {
	used, err := cpuOfStep("load", system, dir)
	return fmt.Sprintf("%.2f s of CPU time", used.Seconds()), err
}

// cpuOfStep runs a step in a new process, under the command wrapper if there is one.
func cpuOfStep(step, system, dir string, wrapper ...string) (time.Duration, error) {
	self, err := os.Executable()
	if err != nil {
		return 0, err
	}
	args := append(wrapper, self, "-step", step, "-systems", system, "-dir", filepath.Join(dir, "store"),
		"-rows", strconv.FormatInt(*rows, 10))
	process := exec.Command(args[0], args[1:]...)
	process.Stderr = os.Stderr
	printed, err := process.Output()
	if err != nil {
		return 0, fmt.Errorf("the step %s: %w", step, err)
	}
	return time.ParseDuration(string(bytes.TrimSpace(printed)))
}
