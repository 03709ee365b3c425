package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/harness/interleave"
)

// workshop builds and runs drivers. Everything that it writes is in dir.
type workshop struct {
	root string
	dir  string
}

// overlay writes the changed files for the go command's -overlay flag, and returns the path of the
// overlay file; "" if there is nothing to change.
func (w *workshop) overlay(d *driver, name string, changed map[string]string) (string, error) {
	if d.points {
		var err error
		if changed, err = interleave.Overlay(w.root, changed); err != nil {
			return "", err
		}
	}
	if len(changed) == 0 {
		return "", nil
	}
	return interleave.WriteOverlay(w.root, filepath.Join(w.dir, fileName(name, d)+"-files"), changed)
}

// fileName names the binary of a driver with a mutant.
func fileName(mutant string, d *driver) string {
	return mutant + "-" + strings.NewReplacer("/", "-", ":", "-").Replace(d.name)
}

// build builds a driver and returns the path of the binary. overlay may be "".
func (w *workshop) build(ctx context.Context, d *driver, name, overlay string) (string, error) {
	bin := filepath.Join(w.dir, fileName(name, d))
	args := []string{"test", "-c"}
	if d.program {
		args = []string{"build"}
	}
	args = append(args, "-tags=long") // some mutants survive the small form of a test
	if d.race {
		args = append(args, "-race")
	}
	args = append(args, "-buildvcs=false", "-o", bin) // the same source is the same binary (results.go)
	if overlay != "" {
		args = append(args, "-overlay", overlay)
	}
	rel, err := filepath.Rel(d.module, d.dir)
	if err != nil {
		return "", err
	}
	cmd := exec.CommandContext(ctx, "go", append(args, "./"+filepath.ToSlash(rel))...)
	cmd.Dir = filepath.Join(w.root, d.module)
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("%s: %w:\n%s", strings.Join(cmd.Args, " "), err, out)
	}
	return bin, nil
}

// outcome is the result of a run of a driver.
type outcome struct {
	failed bool
	// spun: it was stopped because it took far more CPU time than it should.
	spun   bool
	cpu    time.Duration
	output string
}

// maxMemory bounds what a mutant may take of the machine's memory, in KiB of address space.
const maxMemory = 6 << 20

// run runs a binary with a limit of CPU time. It has one thread to run Go code on, so that its CPU
// time is what one core would take. An error means that it could not be run.
func (w *workshop) run(
	ctx context.Context, d *driver, bin string, args []string, limit time.Duration,
) (outcome, error) {
	if !d.program {
		args = append(args, "-test.timeout", "0")
	}
	memory := fmt.Sprint(maxMemory)
	if d.race {
		memory = "unlimited" // the race detector reserves more address space than there is memory
	}
	script := fmt.Sprintf(`ulimit -t %d -v %s && exec "$0" "$@"`, int(limit.Seconds())+1, memory)
	cmd := exec.CommandContext(ctx, "bash", append([]string{"-c", script, bin}, args...)...)
	cmd.Dir = filepath.Join(w.root, filepath.FromSlash(d.dir))
	cmd.Env = append(os.Environ(), "GOMAXPROCS=1")
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	err := cmd.Run()
	if ctx.Err() != nil {
		return outcome{}, ctx.Err()
	}
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		return outcome{}, err
	}
	cpu := cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	return outcome{failed: err != nil, spun: err != nil && cpu >= limit, cpu: cpu, output: out.String()}, nil
}
