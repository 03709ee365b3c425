package suite

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/report"
	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/indexed"
	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/placed"
	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/workqueue"
)

// plan returns a round's cells, ordered by workload, then shape, then system. Each round starts
// with a different system.
func (s *Settings) plan(systems []load.System, round int) []*cell {
	var out []*cell
	for _, w := range s.chosen() {
		for i, shape := range s.shapesOf(&w) {
			points := s.scaledPoints(&w, i)
			if len(points) == 0 || (w.allRounds && round > 0) {
				continue
			}
			for j := range systems {
				info := systems[(j+round)%len(systems)].Info()
				if !info.Can(shape, w.kinds...) || (w.operable && !info.Operable) {
					continue
				}
				if slices.ContainsFunc(w.kinds, func(k load.Kind) bool { return slices.Contains(info.Weaker, k) }) {
					continue
				}
				if s.delay+w.setup.Delay > 0 && !info.Delays {
					continue
				}
				points := points // The next system may have groups.
				if !info.Groups {
					if points = slices.DeleteFunc(slices.Clone(points), func(p report.Point) bool { return p.Groups > 1 }); len(points) == 0 {
						continue
					}
				}
				out = append(out, &cell{System: info.Name, Workload: w.Name, Shape: shape, Points: points,
					Round: round, Rounds: s.Runs, Window: s.Window, WarmUp: s.WarmUp, Delay: s.delay, History: s.history,
					Rows: s.rows, Stores: s.stores, Period: s.period,
					Scale: s.Scale, Profiles: s.Profiles, Repeats: s.Repeats, Seed: s.Seed + uint64(round)<<32})
			}
		}
	}
	if s.Headline || s.speed {
		for _, c := range out {
			c.includeSweeping(s.Headline && !s.steady)
			switch {
			case !s.steady:
			case isSteady(c.Workload):
				c.Window = steadyWindow
			case s.Headline && isCharted(c.Workload): // The caches take seconds to fill.
				c.Window, c.WarmUp = steadyWindow/2, max(c.WarmUp, 3*time.Second)
			}
		}
	}
	if s.Headline {
		return s.headlineCells(out)
	}
	if s.tables {
		return tableCells(out)
	}
	if s.onlyTargets() {
		return targeted(out, s.targets(systems))
	}
	return out
}

// onlyTargets reports whether the run measures only what a set of targets compares.
func (s *Settings) onlyTargets() bool {
	return s.Streams || s.Backups || s.queues || s.speed || s.tables || s.transactions
}

// targets are those of the first system.
func (s *Settings) targets(systems []load.System) []report.Target {
	if len(systems) == 0 {
		return nil
	}
	return s.targetsOf(systems[0].Info().Name)
}

// targetsOf returns the targets that the settings choose, and otherwise all but those of queues.
func (s *Settings) targetsOf(system string) (targets []report.Target) {
	if s.queues {
		return queueTargets(system, s.Scale)
	}
	if s.speed {
		return slices.Concat(writeTargets(), speedTargets())
	}
	if s.tables {
		return tableTargets()
	}
	if s.transactions {
		return bankTargets(system)
	}
	if !s.Backups {
		targets = streamTargets(system, s.Scale)
	}
	if !s.Streams {
		targets = append(targets, backupTargets(system, s.Scale)...)
	}
	if !s.Streams && !s.Backups {
		targets = withHeadlineTargets(slices.Concat(targets, s.engineTargets(), speedTargets()))
		targets = slices.Concat(targets, bulkTargets(system, s.Scale), choreTargets(system), topicTargets(s.Scale))
		targets = append(targets, loadTargets(system, s.Scale)...)
	}
	return targets
}

// measured are the systems to be measured: those that are named, or all, without variants in a
// quick run, and then their baselines.
func (s *Settings) measured(systems []load.System) []load.System {
	return s.withBaselines(slices.DeleteFunc(slices.Clone(systems), func(x load.System) bool {
		if len(s.Systems) > 0 {
			return !slices.Contains(s.Systems, x.Info().Name)
		}
		if s.Headline {
			return !slices.ContainsFunc(headline.Columns, func(c report.HeadlineColumn) bool {
				return c.System == x.Info().Name
			})
		}
		if s.transactions {
			return x.Info().Name != onDisk && x.Info().Name != postgres
		}
		return s.Quick && x.Info().Variant
	}))
}

// chosen are the workloads to be measured.
func (s *Settings) chosen() []workload {
	return slices.DeleteFunc(workloads(), func(w workload) bool {
		switch {
		case len(s.Workloads) > 0:
			return !slices.Contains(s.Workloads, w.Name)
		case s.Headline:
			return !slices.ContainsFunc(headline.Rows, func(r report.HeadlineRow) bool { return r.Workload == w.Name })
		case s.onlyTargets():
			return !slices.ContainsFunc(s.targetsOf(""), func(t report.Target) bool {
				return t.Of.Workload == w.Name || t.Against.Workload == w.Name
			})
		case s.Running && w.setup.Log: // entries appended to a user's log would stay there
			return true
		case s.Quick:
			return len(w.quick) == 0
		}
		return w.long && !s.Full
	})
}

// shapesOf returns a workload's shapes. A running cluster suits every workload that need not start
// its own.
func (s *Settings) shapesOf(w *workload) []load.Shape {
	if s.Running {
		if w.operable || w.fresh || w.Axis == report.ByGroups || w.setup.Lease {
			return nil
		}
		return []load.Shape{load.Running}
	}
	shapes := w.shapes
	if len(s.Shapes) > 0 {
		shapes = slices.DeleteFunc(slices.Clone(load.Shapes), func(x load.Shape) bool {
			plain, _ := x.Plain() // every plain shape can also be measured with TLS
			return !slices.Contains(s.Shapes, x) || !slices.Contains(w.shapes, plain)
		})
	} else if s.Quick && w.Name == "put" { // so that a quick run covers the remote client in one workload
		shapes = []load.Shape{load.ThreeNodes, load.ThreeNodesRemote}
	} else if s.Quick || s.onlyTargets() || s.Headline {
		shapes = shapes[:1]
	}
	return shapes
}

// scaledPoints returns a workload's points, with their sizes scaled.
func (s *Settings) scaledPoints(w *workload, shape int) []report.Point {
	points := slices.Clone(s.pointsOf(w, shape))
	for i := range points {
		points[i].Size = scaled(points[i].Size, s.Scale)
		points[i].Watchers = int(scaled(uint64(points[i].Watchers), s.Scale))
	}
	return points
}

// pointsOf returns a workload's points for the shape with the given index.
func (s *Settings) pointsOf(w *workload, shape int) []report.Point {
	points := w.points
	switch {
	case w.Axis == report.ByWorkers && len(s.Workers) > 0:
		return workers(s.Workers...)
	case w.Axis == report.ByRate && len(s.Rates) > 0:
		return rates(s.Rates...)
	case w.Axis == report.ByGroups && len(s.groups) > 0:
		return groupsOf(points[0].Workers, s.groups...)
	case s.Quick && shape > 0:
		return workers(256)
	case s.Quick && len(w.quick) > 0:
		return w.quick
	case shape > 0 && len(w.moreShapes) > 0:
		return w.moreShapes
	}
	return points
}

// estimate returns about how long cells take.
func estimate(cells []*cell) time.Duration {
	const start, settleTime, episode = 1500 * time.Millisecond, 12 * time.Second, 6 * time.Second
	const fillRate, bulkFillRate, historyFillRate = 20_000, 50_000, 150_000
	all := workloads()
	var sum time.Duration
	for _, c := range cells {
		w := all[slices.IndexFunc(all, func(w workload) bool { return w.Name == c.Workload })]
		sum += start
		if w.preload && c.BulkFill {
			sum += time.Duration(float64(w.keys)*c.Scale/bulkFillRate) * time.Second
		} else if w.preload {
			sum += time.Duration(float64(w.keys)*c.Scale/fillRate) * time.Second
		}
		if c.FillHistory {
			sum += time.Duration(historyPuts*c.Scale/historyFillRate) * time.Second
		}
		for _, p := range c.Points {
			switch {
			case w.Name == "indexed":
				sum += c.WarmUp + c.Window + time.Duration(c.orgs()*indexed.RowsPerOrg/fillRate/2)*time.Second
			case slices.Contains(readWorkloads, w.Name), w.Name == firstUse:
				loading := time.Duration(c.orgs()*indexed.RowsPerOrg/fillRate) * time.Second
				rounds := 1
				if w.allRounds {
					rounds = c.Rounds
				}
				sum += time.Duration(rounds)*(c.WarmUp+c.Window) + loading/time.Duration(len(c.Points))
			case w.Name == "bank":
				loading := time.Duration(bankBranches*accountsPerBranch*c.Scale/bulkFillRate) * time.Second
				sum += 2*c.WarmUp + c.Window + loading/time.Duration(len(c.Points))
			case w.Name == "placed-calls":
				sum += c.WarmUp + c.Window
			case w.Name == "idle-worker", w.setup.Shape == placed.Shape:
				sum += c.period() * 3 / 2
			case w.Name == "many-stores":
				sum += c.period() + time.Duration(c.stores())*50*time.Millisecond
			case w.Axis == report.ByLabel:
				sum += time.Duration(max(c.Repeats, 1)) * episode
			case slices.Contains(w.kinds, workqueue.Work):
				sum += 2*c.Window + time.Duration(p.Size/fillRate)*time.Second
			case strings.HasPrefix(w.Name, "topic-"):
				sum += start + c.WarmUp + c.Window
			case w.Axis == report.BySize:
				sum += start + time.Duration(float64(p.Size)/fillRate*float64(1+max(c.Repeats, 1)))*time.Second
			case w.allRounds:
				sum += time.Duration(float64(w.keys)*c.Scale/bulkFillRate) * time.Second
				sum += time.Duration(c.Rounds) * (c.WarmUp + c.Window)
			case w.measure != nil && w.mix == nil:
				sum += settleTime + c.Window
			default:
				sum += c.WarmUp + c.Window
			}
		}
	}
	return sum
}

// title returns a cell's name for the progress display.
func (c *cell) title() string { return fmt.Sprintf("%s, %s, %s", c.Workload, c.System, c.Shape) }
