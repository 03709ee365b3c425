package report

import (
	"cmp"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
)

// String names a point: "64 callers".
func (p Point) String() string {
	var parts []string
	if p.Rate > 0 {
		parts = append(parts, count(p.Rate)+"/s wanted")
	} else if p.Workers > 0 {
		parts = append(parts, plural(float64(p.Workers), "caller"))
	}
	if p.Groups > 0 {
		parts = append(parts, plural(float64(p.Groups), "group"))
	}
	if p.Size > 0 {
		parts = append(parts, count(float64(p.Size))+" beforehand")
	}
	if p.Watchers > 0 {
		parts = append(parts, plural(float64(p.Watchers), "watcher"))
	}
	if p.Label != "" {
		parts = append(parts, p.Label)
	}
	return strings.Join(parts, ", ")
}

func plural(n float64, word string) string {
	if n == 1 {
		return "1 " + word
	}
	return count(n) + " " + word + "s"
}

// tick returns a point's label on an axis.
func (p Point) tick(axis Axis) string {
	switch axis {
	case ByRate:
		return count(p.Rate)
	case ByGroups:
		return count(float64(p.Groups))
	case BySize:
		return count(float64(p.Size))
	case ByLabel:
		return p.Label
	case ByWatchers:
		return count(float64(p.Watchers))
	}
	return count(float64(p.Workers))
}

// title returns the axis's label.
func (a Axis) title() string {
	switch a {
	case ByRate:
		return "target operations per second"
	case ByGroups:
		return "groups"
	case BySize:
		return "beforehand"
	case ByLabel:
		return "fault"
	case ByWatchers:
		return "watchers"
	}
	return "callers"
}

// count formats a number with thousands separators, and with a decimal if it is small.
func count(v float64) string {
	switch {
	case math.IsNaN(v) || math.IsInf(v, 0):
		return "–"
	case v != 0 && math.Abs(v) < 10 && v != math.Trunc(v):
		return strconv.FormatFloat(v, 'g', 2, 64)
	}
	s := strconv.FormatFloat(math.Abs(v), 'f', 0, 64)
	for i := len(s) - 3; i > 0; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	if v < 0 {
		return "-" + s
	}
	return s
}

// scaled formats a number in the largest unit that does not exceed it.
func scaled(v float64, units ...unit) string {
	for _, u := range units {
		if v >= u.of || u == units[len(units)-1] {
			return threeDigits(v/u.of) + " " + u.name
		}
	}
	return ""
}

type unit struct {
	of   float64
	name string
}

// threeDigits formats a number with three significant digits.
func threeDigits(v float64) string {
	switch {
	case v >= 100:
		return count(math.Round(v))
	case v >= 10:
		return strconv.FormatFloat(v, 'f', 1, 64)
	}
	return strconv.FormatFloat(v, 'f', 2, 64)
}

func seconds(v float64) string {
	if v == 0 {
		return "0"
	}
	return scaled(v, unit{1, "s"}, unit{1e-3, "ms"}, unit{1e-6, "µs"}, unit{1e-9, "ns"})
}

func bytesOf(v float64) string {
	return scaled(v, unit{1e9, "GB"}, unit{1e6, "MB"}, unit{1e3, "kB"}, unit{1, "B"})
}

// text formats a value of a figure with its unit.
func (f Figure) text(v float64) string {
	switch f {
	case Rate:
		return count(math.Round(v)) + "/s"
	case FlushRate, DeviceRate, PutsAlone, PutsInLoad, PutsInDelete:
		return count(math.Round(v)) + "/s"
	case ByteRate:
		return bytesOf(v) + "/s"
	case P50, P99, CPUPerOp:
		return seconds(v)
	case CPUShare:
		return threeDigits(v*100) + " %"
	case WritePerOp, DeviceWritePerOp, Peak, WatchMemory, MirrorMemory, Resident, SnapshotSize, NodeDisk,
		BackupSize, IncrementalSize, BackupMemory, RestoreMemory, DiskFull, DiskLeft, MemoryFull, MemoryLeft,
		DeviceWritePerDay:
		return bytesOf(v)
	case Duration, WatchLag, Slowest, RestoreTime, PageTime, ScanTime, CountTime, LoadTime, DeleteTime, SlowestPut,
		StoreCPU, HandleCPU, ClientCPU, CommandCPU, "max_ms", "job-ms":
		return seconds(v / 1e3)
	}
	return threeDigits(v)
}

// short formats a value of a figure as an axis label: 10k, 2.5 ms.
func (f Figure) short(v float64) string {
	if v == 0 {
		return "0"
	}
	number, name, _ := strings.Cut(f.text(v), " ")
	if f == Rate {
		number, name, _ = strings.Cut(scaled(v, unit{1e6, "M"}, unit{1e3, "k"}, unit{1, ""}), " ")
	}
	if strings.Contains(number, ".") {
		number = strings.TrimRight(strings.TrimRight(number, "0"), ".")
	}
	if f == Rate {
		return number + name
	}
	return strings.TrimSpace(number + " " + name)
}

var figureTitles = map[Figure]string{
	Rate:              "operations a second",
	ByteRate:          "bytes a second",
	P50:               "p50",
	P99:               "p99",
	CPUPerOp:          "CPU per operation",
	CPUShare:          "CPU, of one processor",
	WritePerOp:        "written per operation",
	DeviceWritePerOp:  "written to the device per operation",
	DeviceWritePerDay: "written to the device per node and day",
	FlushRate:         "flushes",
	FlushPerOp:        "flushes per operation",
	DeviceRate:        "flushes of the device",
	Peak:              "peak memory",
	AllocPerOp:        "allocations per operation",
	Duration:          "time",
	NodeDisk:          "disk/node",
	EntriesPerOp:      "entries/op",
	EntriesPerMinute:  "entries/minute",
	Fewest:            "fewest/caller",
	Slowest:           "slowest",
	WatchLag:          "watchers behind",
	MirrorMemory:      "memory/key",
	Resident:          "resident memory",
	SnapshotSize:      "snapshot",
	"sockets":         "sockets",
	"job-ms":          "first job",
	WatchMemory:       "memory/watcher",
	BackupSize:        "full backup",
	IncrementalSize:   "incremental",
	BackupMemory:      "backup memory",
	RestoreTime:       "restore",
	RestoreMemory:     "restore memory",
	PageTime:          "range of 100",
	ScanTime:          "range of all",
	CountTime:         "count",
	DiskFull:          "disk before",
	DiskLeft:          "disk after",
	MemoryFull:        "memory before",
	MemoryLeft:        "memory after",
	LoadTime:          "load",
	DeleteTime:        "delete",
	PutsAlone:         "puts alone",
	PutsInLoad:        "puts in load",
	PutsInDelete:      "puts in delete",
	SlowestPut:        "slowest put",
	StoreCPU:          "CPU, store",
	HandleCPU:         "CPU, handle",
	ClientCPU:         "CPU, client",
	CommandCPU:        "CPU, command",
}

// title returns the figure's display name.
func (f Figure) title() string { return cmp.Or(figureTitles[f], string(f)) }

// text formats a spread: its median, and how much the runs differ.
func (s Spread) text(f Figure) string {
	switch {
	case s.Runs == 0:
		return "–"
	case s.Runs == 1 || s.Median == 0:
		return f.text(s.Median)
	}
	return fmt.Sprintf("%s ±%.0f%%", f.text(s.Median), max(s.Max-s.Median, s.Median-s.Min)/s.Median*100)
}

var bars = []rune("▁▂▃▄▅▆▇█")

// sparkline draws values as a row of bars, the largest full.
func sparkline(values []float64) string {
	top := 0.0
	for _, v := range values {
		top = max(top, v)
	}
	var b strings.Builder
	for _, v := range values {
		i := 0
		if top > 0 {
			i = int(v / top * float64(len(bars)-1))
		}
		b.WriteRune(bars[min(max(i, 0), len(bars)-1)])
	}
	return b.String()
}

// overTime returns the rates of a run's slices, merged into at most n parts.
func overTime(m *load.Measure, n int) []float64 {
	if len(m.Slices) == 0 {
		return nil
	}
	each := (len(m.Slices) + n - 1) / n
	var out []float64
	for i := 0; i+each <= len(m.Slices); i += each {
		sum := 0.0
		for _, s := range m.Slices[i : i+each] {
			sum += float64(s.Ended)
		}
		out = append(out, sum/(m.Slice.Seconds()*float64(each)))
	}
	return out
}
