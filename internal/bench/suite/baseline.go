package suite

import (
	"context"
	"encoding/json"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
)

const baselinePrefix = "baseline-"

// baselineOf names a system as another build of the benchmark runs it.
func baselineOf(system string) string { return baselinePrefix + system }

// baseline stands for a system in the program that Settings.Baseline names. That program measures
// its cells, so it is never started here.
type baseline struct {
	of      load.System
	program string
}

func (b baseline) Info() load.Info {
	info := b.of.Info()
	info.Name, info.Version = baselineOf(info.Name), b.program
	return info
}

func (baseline) Start(context.Context, load.Setup) (load.Cluster, error) {
	return nil, load.ErrUnsupported
}

// withBaselines adds a baseline for each of LedgerKV's engines among systems.
func (s *Settings) withBaselines(systems []load.System) []load.System {
	for _, system := range systems {
		if name := system.Info().Name; s.Baseline != "" && (name == inMemory || name == onDisk) {
			systems = append(systems, baseline{system, s.Baseline})
		}
	}
	return systems
}

// cellCommand returns the command that measures a cell.
func (x *session) cellCommand(c cell) (*exec.Cmd, error) {
	system, other := strings.CutPrefix(c.System, baselinePrefix)
	c.System = system
	if other && c.Profiles != "" {
		c.Profiles = filepath.Join(c.Profiles, "baseline") // Its files have the same names as this program's.
	}
	text, err := json.Marshal(c)
	if err != nil {
		return nil, err
	}
	cmd, err := load.Again(cellVariable, string(text))
	if err == nil && other {
		cmd.Path, cmd.Args = x.Baseline, []string{x.Baseline}
	}
	return cmd, err
}
