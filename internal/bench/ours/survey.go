package ours

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"iter"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/survey"
	"github.com/ledgerkv/ledgerkv/kv"
)

// feature is a step of the survey, as a program and as a user of the command would do it.
type feature struct {
	name string
	// calls is how often do is called, by default once. units is the number of keys or rows in a call, by default 1.
	calls, units int
	// do or command may be missing. The command runs once. If there is none, that path calls do without measuring it.
	do      func(call int) error
	command string
}

// surveyor has what the features use.
type surveyor struct {
	ctx  context.Context
	db   kv.DB
	keys int
}

// Survey implements survey.Cluster, for a node in this process that has a client port.
func (c *cluster) Survey(ctx context.Context, path survey.Path, keys int, program string) ([]survey.Step, error) {
	node := c.seats[0].local.Load()
	s := surveyor{ctx: ctx, db: node.groups[0].store, keys: keys}
	switch path {
	case survey.Handle:
		s.db = node.host.DB(groupName(false, 0))
	case survey.Client:
		client, err := c.calls.store(ctx, 0)
		if err != nil {
			return nil, err
		}
		s.db = client
	}
	var steps []survey.Step
	for _, f := range slices.Concat(s.keyFeatures(), s.streamFeatures(), s.leaseFeatures(), s.tableFeatures()) {
		step := survey.Step{Name: f.name, Units: max(f.units, 1), Run: f.call}
		switch {
		case path == survey.Command && f.command != "":
			step.Run = func() (time.Duration, error) { return runCommand(ctx, program, c.endpoints()[0], f.command) }
		case f.do == nil:
			continue
		case path == survey.Command:
			step.Units = 0
		default:
			step.Units *= max(f.calls, 1)
		}
		steps = append(steps, step)
	}
	return steps, nil
}

func (f feature) call() (time.Duration, error) {
	for i := range max(f.calls, 1) {
		if err := f.do(i); err != nil {
			return 0, err
		}
	}
	return 0, nil
}

// runCommand returns the command's CPU time. It passes on none of the settings in the environment.
func runCommand(ctx context.Context, program, endpoint, arguments string) (time.Duration, error) {
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, program, strings.Fields(arguments)...)
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "LEDGERKV_") })
	cmd.Env = append(cmd.Env, "LEDGERKV_ENDPOINTS="+endpoint)
	cmd.Stdout = io.Discard
	cmd.Stderr = &stderr
	if err := cmd.Run(); err != nil {
		return 0, fmt.Errorf("ours: ledgerkv %s: %w: %s", arguments, err, &stderr)
	}
	return cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime(), nil
}

// calls returns how often to repeat a call that is too quick to time once.
func (s surveyor) calls() int { return min(s.keys/20, 200) }

// scattered returns a different number below n for each i below n, unless n is a multiple of the prime.
func scattered(i, n int) int { return i * 7919 % n }

// inBatches runs n operations in transactions of 500.
func (s surveyor) inBatches(n int, op func(i int) kv.Op) error {
	for first := 0; first < n; first += 500 {
		var batch []kv.Op
		for i := first; i < min(first+500, n); i++ {
			batch = append(batch, op(i))
		}
		if _, err := s.db.Txn(s.ctx, kv.Do(batch...)); err != nil {
			return err
		}
	}
	return nil
}

// watch reads n events.
func (s surveyor) watch(opts kv.WatchOptions, n int) error {
	for batch, err := range s.db.Watch(s.ctx, opts) {
		n -= len(batch.Events)
		if err != nil || n <= 0 {
			return err
		}
	}
	return nil
}

// until runs work until that has called done n times.
func (s surveyor) until(n int, work func(ctx context.Context, done func()) error) error {
	ctx, cancel := context.WithCancel(s.ctx)
	defer cancel()
	var calls atomic.Int64
	err := work(ctx, func() {
		if calls.Add(1) == int64(n) {
			cancel()
		}
	})
	if calls.Load() >= int64(n) {
		return nil
	}
	return fmt.Errorf("ours: expected %d calls, found %d: %w", n, calls.Load(), err)
}

// readAll reads a sequence, and fails unless it has n elements.
func readAll[T any](all iter.Seq2[T, error], n int) error {
	found := 0
	for _, err := range all {
		if err != nil {
			return err
		}
		found++
	}
	if found != n {
		return fmt.Errorf("ours: expected %d elements, found %d", n, found)
	}
	return nil
}

func errorOf[T any](_ T, err error) error { return err }
