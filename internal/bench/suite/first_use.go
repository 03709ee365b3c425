package suite

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"syscall"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/report"
	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/indexed"
)

const firstUse = "first-use"

// The steps of firstUse, in order.
var (
	firstQueryStep = report.Point{Label: "first-query"}
	prepareStep    = report.Point{Label: "prepare"}
	restartStep    = report.Point{Label: "prepare-again"}
)

func firstUseOfTable() workload {
	const about = "A new build of a program uses a table with two indexes that another build has loaded: by a query " +
		"without Prepare, or by Prepare. Then the same build restarts, and calls Prepare again. Each step runs in a " +
		"new process, and omits the time to open the store."
	return workload{
		Workload: describe(firstUse, "A new build's first use of a table", about, report.ByLabel, report.Duration),
		kinds:    []load.Kind{indexed.Query, indexed.FirstUse}, shapes: []load.Shape{load.OneNode},
		points: []report.Point{firstQueryStep, prepareStep, restartStep}, long: true, steps: measureFirstUse,
	}
}

// measureFirstUse loads the table, and hands its directory to one process after the other.
func measureFirstUse(ctx context.Context, c *cell, cluster load.Cluster) error {
	table, ok := cluster.(indexed.Table)
	if !ok {
		return load.ErrUnsupported
	}
	if c.Reopens {
		return c.useTable(ctx, cluster, table)
	}
	if err := c.fillTable(ctx, cluster); err != nil {
		return err
	}
	c.awaitRest(ctx, cluster)
	if err := table.CloseFiles(ctx); err != nil {
		return err
	}
	program := filepath.Join(c.Dir, "build.exe") // Windows needs the suffix.
	for _, step := range c.work.points {
		if step != restartStep {
			if err := writeBuild(program, step.Label); err != nil {
				return err
			}
		}
		if err := c.measureIn(ctx, program, step); err != nil {
			return stepError{step, err}
		}
	}
	return nil
}

// useTable measures the only step of a process that has reopened the store.
func (c *cell) useTable(ctx context.Context, cluster load.Cluster, table indexed.Table) error {
	runtime.GC() // The garbage of opening the store is no part of the step.
	return c.once(c.Points[0], cluster, 1, func() error {
		if c.Points[0] != firstQueryStep {
			return table.PrepareUsers(ctx)
		}
		found, err := table.QueryUsers(ctx, 0)
		return expect("rows from a query:", indexed.RowsPerOrg, int64(found), err)
	})
}

// writeBuild copies this program and appends a name. A table tells builds apart by the hashes of their executables.
func writeBuild(path, name string) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	code, err := os.ReadFile(self)
	if err != nil {
		return err
	}
	// A process that is forked meanwhile would inherit the open file, which could then not be executed.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	return os.WriteFile(path, append(code, name...), 0o700)
}

// measureIn has a program reopen the cell's store and measure a step, and passes its results on.
func (c *cell) measureIn(ctx context.Context, program string, step report.Point) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	child := *c
	child.Reopens = true
	child.Points = []report.Point{step}
	text, err := json.Marshal(child)
	if err != nil {
		return err
	}
	cmd, err := load.Again(cellVariable, string(text))
	if err != nil {
		return err
	}
	cmd.Path = program
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return err
	}
	for messages := json.NewDecoder(bytes.NewReader(out)); ; {
		var m message
		if err := messages.Decode(&m); err == io.EOF {
			return nil
		} else if err != nil {
			return fmt.Errorf("expected a message from the new build: %w", err)
		}
		if m.Problem != "" {
			return errors.New(m.Problem)
		}
		if m.Measure != nil && slices.Contains(c.Points, step) {
			return c.tell(m)
		}
	}
}
