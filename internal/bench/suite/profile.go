package suite

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime/pprof"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/report"
)

// profiled is load.Run, with profiles if they are wanted.
func (c *cell) profiled(
	ctx context.Context, p report.Point, cluster load.Cluster, phase load.Phase,
) (m load.Measure, err error) {
	err = c.profile(p, "", func() (err error) {
		m, err = load.Run(ctx, cluster, phase)
		return err
	})
	return m, err
}

// profile runs a step, and writes profiles of this process if they are wanted. Their names end with
// suffix. The allocation profile counts from the start of the process.
func (c *cell) profile(p report.Point, suffix string, step func() error) error {
	if c.Profiles == "" {
		return step()
	}
	if err := os.MkdirAll(c.Profiles, 0o755); err != nil {
		return err
	}
	var cpu, allocs bytes.Buffer
	if err := pprof.StartCPUProfile(&cpu); err != nil {
		return err
	}
	err := step()
	pprof.StopCPUProfile()
	err = errors.Join(err, pprof.Lookup("allocs").WriteTo(&allocs, 0))
	name := c.profilePath(p) + suffix
	return errors.Join(err,
		os.WriteFile(name+".cpu", cpu.Bytes(), 0o644), os.WriteFile(name+".allocs", allocs.Bytes(), 0o644))
}

// profilePath returns the prefix of the paths of a point's profiles.
func (c *cell) profilePath(p report.Point) string {
	name := fmt.Sprintf("%s_%s_%s_%d", c.Workload, c.System, c.Shape, slices.Index(c.Points, p)+1)
	return filepath.Join(c.Profiles, name)
}
