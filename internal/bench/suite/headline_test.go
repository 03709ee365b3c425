package suite

import (
	"flag"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/ours"
	"github.com/ledgerkv/ledgerkv/internal/bench/report"
)

// described is a system that can only be planned.
type described struct {
	incapable
	info load.Info
}

func (d described) Info() load.Info { return d.info }

func peer(name string, weaker ...load.Kind) load.System {
	if name == etcd {
		return described{info: load.Info{Name: name, Shapes: embedded, Delays: true,
			Kinds: []load.Kind{load.Put, load.Get, load.Txn, load.Transfer}}}
	}
	return described{info: load.Info{Name: name, Shapes: embedded, Groups: name == dragonboat, Weaker: weaker,
		Kinds: []load.Kind{load.Put, load.Get, load.Txn, load.Append}}}
}

func TestHeadlineMeasuresItsTargetsInEveryRoundWithinItsTime(t *testing.T) {
	t.Parallel()
	all := append(ours.Systems(), peer(etcd), peer("other"), peer(raftMap), peer(raftBolt), peer(dragonboat),
		peer(boatOnDisk))
	flags := flag.NewFlagSet("bench", flag.ContinueOnError)
	s := Define(flags, false)
	require.NoError(t, flags.Parse([]string{"-headline"}))
	require.NoError(t, s.finish(nil, all))
	require.Equal(t, steadyWindow, s.plan(s.measured(all), 0)[0].Window)
	for _, c := range s.plan(s.measured(all), 0) {
		if c.Workload == "get" || c.Workload == "append" {
			require.Equal(t, []time.Duration{10 * time.Second, 3 * time.Second}, []time.Duration{c.Window, c.WarmUp})
		}
	}
	require.NoError(t, s.finish(map[string]bool{"window": true}, all)) // The short form has the same cells.
	var sum time.Duration
	for round := range s.Runs {
		s.Baseline = ""
		sum += estimate(s.plan(s.measured(all), round))
		s.Baseline = "old"
		cells := s.plan(s.measured(all), round)
		planned := map[report.Subject]bool{}
		for _, c := range cells {
			require.Len(t, c.Points, 1)
			require.NotEqual(t, "other", c.System)
			planned[report.Subject{System: c.System, Workload: c.Workload, Point: c.Points[0]}] = true
		}
		for _, target := range s.targets(all) {
			if slices.ContainsFunc(s.chosen(), func(w workload) bool { return w.Name == target.Of.Workload }) {
				compared := planned[target.Against] || target.Constant != 0
				require.True(t, planned[target.Of] && compared, "round %d: %s", round, target.Title)
			}
		}
	}
	require.Less(t, sum, 15*time.Minute)
}

func TestSixteenGroupsAreComparedWithinTheirOwnTable(t *testing.T) {
	t.Parallel()
	s := Settings{Quick: true, Scale: 1}
	var against []report.Subject
	for _, target := range s.engineTargets() {
		if target.Of.Workload == "groups" {
			against = append(against, target.Against)
		}
	}
	one := report.Point{Workers: 256, Groups: 1}
	require.Equal(t, []report.Subject{
		{System: onDisk, Workload: "groups", Point: one}, {System: inMemory, Workload: "groups", Point: one},
	}, against)
}

func TestWeakerOperationsAreNotCompared(t *testing.T) {
	t.Parallel()
	s := Settings{Workloads: []string{"put", "get", "mix-90-10"}}
	cells := s.plan([]load.System{peer("loose", load.Get)}, 0)
	require.Len(t, cells, 1)
	require.Equal(t, "put", cells[0].Workload)
}

func TestBaselineCellsRunInTheOtherProgram(t *testing.T) {
	t.Parallel()
	x := session{Settings: &Settings{Baseline: "/old/bench", Systems: []string{onDisk}}}
	measured := x.measured(systems())
	require.Len(t, measured, 2)
	self, err := os.Executable()
	require.NoError(t, err)
	for i, program := range []string{self, "/old/bench"} {
		cmd, err := x.cellCommand(cell{System: measured[i].Info().Name})
		require.NoError(t, err)
		require.Equal(t, program, cmd.Path)
		require.Contains(t, cmd.Env[len(cmd.Env)-1], `"system":"ledgerkv-pebble"`)
	}
}
