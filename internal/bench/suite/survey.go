package suite

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/report"
	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/survey"
)

var surveyFigures = map[survey.Path]report.Figure{
	survey.Store: report.StoreCPU, survey.Handle: report.HandleCPU,
	survey.Client: report.ClientCPU, survey.Command: report.CommandCPU,
}

func surveyWorkload() workload {
	const about = "Each feature is used through the store, a handle, a client and the command, on one node with few " +
		"keys and with many. A figure is the CPU time of the caller and the node for one call, key or row."
	return workload{
		Workload: describe("survey", "Every feature, by path and size", about, report.ByLabel, report.StoreCPU),
		kinds:    []load.Kind{load.Put, load.Bulk}, shapes: []load.Shape{load.OneNode}, points: labels("all steps"),
		setup: load.Setup{Shape: load.OneNodeRemote}, long: true, measure: measureSurvey,
	}
}

// surveyResults has the figures of each step at each size.
type surveyResults struct {
	// steps is in the order of the first results.
	steps   []string
	figures map[report.Point]map[string]float64
}

func surveyPoint(step string, keys uint64) report.Point {
	return report.Point{Label: fmt.Sprintf("%s, %d keys", step, keys)}
}

func (r *surveyResults) add(step string, keys uint64, f report.Figure, ms float64) {
	if !slices.Contains(r.steps, step) {
		r.steps = append(r.steps, step)
	}
	p := surveyPoint(step, keys)
	if r.figures[p] == nil {
		r.figures[p] = map[string]float64{}
	}
	r.figures[p][string(f)] = ms
}

// measureSurvey reports a point for each step and size, and returns the CPU time of all steps.
func measureSurvey(ctx context.Context, c *cell, _ report.Point) (load.Measure, error) {
	ctx, cancel := context.WithTimeout(ctx, bulkTimeout)
	defer cancel()
	paths := []survey.Path{survey.Store, survey.Handle, survey.Client}
	program, err := exec.LookPath("ledgerkv")
	if err == nil {
		paths = append(paths, survey.Command)
	}
	sizes := slices.Compact([]uint64{scaled(2000, c.Scale), scaled(200_000, c.Scale)})
	results := surveyResults{figures: map[report.Point]map[string]float64{}}
	total := load.Measure{Values: map[string]float64{}}
	for _, keys := range sizes {
		for _, path := range paths {
			used, err := c.survey(ctx, path, keys, program, &results)
			if err != nil {
				return total, fmt.Errorf("%s, %d keys: %w", path, keys, err)
			}
			total.Values[string(surveyFigures[path])] += used.Seconds() * 1e3
		}
	}
	for _, step := range results.steps {
		for _, keys := range sizes {
			p := surveyPoint(step, keys)
			if err := c.found(p, load.Measure{Values: results.figures[p]}); err != nil {
				return total, err
			}
		}
	}
	return total, nil
}

// survey runs the steps of one path on a new cluster, and returns the CPU time of those that it has measured.
func (c *cell) survey(
	ctx context.Context, path survey.Path, keys uint64, program string, results *surveyResults,
) (total time.Duration, err error) {
	cluster, err := c.start(ctx, 1)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, c.stop(cluster)) }()
	store, ok := cluster.(survey.Cluster)
	if !ok {
		return 0, load.ErrUnsupported
	}
	steps, err := store.Survey(ctx, path, int(keys), program)
	if err != nil {
		return 0, err
	}
	for _, step := range steps {
		doing := fmt.Sprint(path, " ", keys, " ", step.Name)
		if err := c.tell(message{Point: c.Points[0], Doing: doing}); err != nil {
			return 0, err
		}
		var used time.Duration
		err := c.profile(c.Points[0], "_"+strings.ReplaceAll(doing, " ", "-"), func() error {
			var err error
			used, err = cpuOf(step)
			return err
		})
		if err != nil {
			return 0, fmt.Errorf("%s: %w", step.Name, err)
		}
		if step.Units > 0 {
			results.add(step.Name, keys, surveyFigures[path], used.Seconds()*1e3/float64(step.Units))
			total += used
		}
	}
	return total, nil
}

// cpuOf runs a step, and returns the CPU time of this process and of those that the step starts.
func cpuOf(step survey.Step) (time.Duration, error) {
	before, known := load.OwnCPU()
	if !known {
		return 0, load.ErrUnsupported
	}
	children, err := step.Run()
	after, _ := load.OwnCPU()
	return after - before + children, err
}
