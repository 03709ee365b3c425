package main

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"
)

// shortestJudged is the shortest run in which caches and the history fill up during the first third.
const shortestJudged = 30 * time.Minute

// leastCycles is how many snapshots, and how many trims, must follow the first third of a run. With fewer, the
// run has not seen the whole sawtooth of the disk usage.
const leastCycles = 2

// sample is the state of all replicas at some time after the start of the load.
type sample struct {
	at time.Duration
	of [replicas]usage
}

// usage is the state of a replica. Sizes are in bytes.
type usage struct {
	status
	memory, disk uint64
	cpu          time.Duration
}

// cost is something that has to level off. A run is divided into equal parts, of which the first is the warm-up.
// The cost in the last part may be at most factor times that in the second part, plus slack.
type cost struct {
	name          string
	parts         int
	factor, slack float64
	// over returns the cost during some samples.
	over   func([]sample) float64
	format func(float64) string
}

// costs returns the costs that have to level off.
//
// Sizes are means over a third of the run, which spans several snapshots. A size that grows steadily from zero has a
// ratio of 1.67. The live heap is among them because GOMEMLIMIT hides a leak from the resident memory for a while.
//
// CPU time varies with the machine's other work, so it has a larger factor. It compares quarters, which are farther
// apart: steady growth from zero has a ratio of 2.33. It is the sum of all replicas, because the leader can change.
func costs() []cost {
	all := []cost{{name: "CPU per operation", parts: 4, factor: 1.5, over: cpuPerOperation, format: milliseconds}}
	for _, size := range sizes {
		for number := range replicas {
			mean := func(samples []sample) (sum float64) {
				for _, s := range samples {
					sum += float64(size.of(s.of[number]))
				}
				return sum / float64(len(samples))
			}
			all = append(all, cost{name: size.name + " of " + nodeName(number),
				parts: 3, factor: 1.2, slack: 8 << 20, over: mean, format: mebibytes})
		}
	}
	return all
}

var sizes = []struct {
	name string
	of   func(usage) uint64
}{
	{"memory", func(u usage) uint64 { return u.memory }},
	{"live heap", func(u usage) uint64 { return u.Heap }},
	{"disk", func(u usage) uint64 { return u.disk }},
}

func mebibytes(bytes float64) string      { return fmt.Sprintf("%.0f MiB", bytes/(1<<20)) }
func milliseconds(seconds float64) string { return fmt.Sprintf("%.2f ms", seconds*1e3) }

// spent returns the CPU time and the operations of all replicas between the first sample and the last.
func spent(samples []sample) (cpu time.Duration, operations int64) {
	first, last := samples[0], samples[len(samples)-1]
	for number := range replicas {
		cpu += last.of[number].cpu - first.of[number].cpu
		operations += last.of[number].Operations - first.of[number].Operations
	}
	return cpu, operations
}

func cpuPerOperation(samples []sample) float64 {
	cpu, operations := spent(samples)
	return cpu.Seconds() / float64(max(operations, 1))
}

// activity describes the work between the first sample and the last.
func activity(samples []sample) string {
	cpu, operations := spent(samples)
	elapsed := samples[len(samples)-1].at - samples[0].at
	return fmt.Sprintf("%d operations, %s of CPU each, %.1f%% of a core",
		operations, milliseconds(cpuPerOperation(samples)), 100*cpu.Seconds()/elapsed.Seconds())
}

// progress describes the samples since the last line of progress.
func progress(samples []sample) string {
	last := samples[len(samples)-1]
	line := fmt.Sprintf("%v: %s; MiB of", last.at.Round(time.Second), activity(samples))
	for _, size := range sizes {
		var each []string
		for _, u := range last.of {
			each = append(each, fmt.Sprint(size.of(u)>>20))
		}
		line += fmt.Sprintf(" %s %s,", size.name, strings.Join(each, "/"))
	}
	return strings.TrimSuffix(line, ",")
}

// cycles counts a replica's snapshots and trims. Several between two samples count as one.
func cycles(samples []sample, number int) (snapshots, trims int) {
	for i := 1; i < len(samples); i++ {
		before, now := samples[i-1].of[number], samples[i].of[number]
		if now.SnapshotBytes != before.SnapshotBytes {
			snapshots++
		}
		if now.FirstIndex != before.FirstIndex {
			trims++
		}
	}
	return snapshots, trims
}

// summarize prints the costs of a run, which may be incomplete. It returns an error unless they have leveled off.
func summarize(out io.Writer, samples []sample, peaks [replicas]uint64) error {
	const leastSamples = 8 // two in each quarter
	n := len(samples)
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	defer w.Flush()
	var faults []error
	fmt.Fprintln(w, "\nreplica\tpeak memory\tsnapshots after the first third\ttrims")
	for number, peak := range peaks {
		snapshots, trims := cycles(samples[n/3:], number)
		fmt.Fprintf(w, "%s\t%s\t%d\t%d\n", nodeName(number), mebibytes(float64(peak)), snapshots, trims)
		if min(snapshots, trims) < leastCycles {
			faults = append(faults, fmt.Errorf(
				"%s has %d snapshots and %d trims after the first third, expected %d of each",
				nodeName(number), snapshots, trims, leastCycles))
		}
	}
	if n < leastSamples {
		return fmt.Errorf("expected at least %d samples, found %d", leastSamples, n)
	}
	fmt.Fprintf(w, "\nin %v: %s\n", samples[n-1].at.Round(time.Second), activity(samples))
	fmt.Fprintln(w, "\ncost\tafter the warm-up\tat the end\tallowed")
	for _, c := range costs() {
		part := n / c.parts
		early, late := c.over(samples[part:2*part]), c.over(samples[n-part:])
		allowed := c.factor*early + c.slack
		verdict := "level"
		if late > allowed {
			verdict = "GROWING"
			faults = append(faults, fmt.Errorf("%s has grown from %s to %s, expected at most %s",
				c.name, c.format(early), c.format(late), c.format(allowed)))
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n", c.name, c.format(early), c.format(late), c.format(allowed), verdict)
	}
	return errors.Join(faults...)
}
