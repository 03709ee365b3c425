package report

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/bench/limits"
	"github.com/ledgerkv/ledgerkv/internal/bench/load"
)

// Format is the version of the JSON form.
const Format = 1

// Report holds all results of a run.
type Report struct {
	Format int       `json:"format"`
	Began  time.Time `json:"began"`
	Ended  time.Time `json:"ended"`
	// Cut is the reason why the run ended early, or empty if it didn't.
	Cut string `json:"cut,omitempty"`
	// Command is the run's command line, and Runs the planned number of rounds. Scale is the factor
	// applied to the sizes of stores and logs.
	Command []string `json:"command"`
	Runs    int      `json:"runs"`
	Scale   float64  `json:"scale"`
	Machine Machine  `json:"machine"`
	// Systems are those that were measured, the first being the one that others are compared with.
	Systems   []load.Info `json:"systems"`
	Workloads []Workload  `json:"workloads"`
	// Limits has the machine's limits, once for each round.
	Limits  [][]limits.Limit `json:"limits"`
	Results []*Result        `json:"results"`
	// Targets are ratios between results. Those whose results were measured are shown.
	Targets []Target `json:"targets,omitempty"`
	// Audits are counts of flushes by the system calls that were traced.
	Audits []Audit `json:"audits,omitempty"`
	// Problems lists what could not be measured, and why.
	Problems []Problem `json:"problems,omitempty"`
}

// Machine describes the machine of a run.
type Machine struct {
	System     string `json:"system"`
	Processor  string `json:"processor"`
	CPUs       int    `json:"cpus"`
	GOMAXPROCS int    `json:"gomaxprocs"`
	Memory     uint64 `json:"memory_bytes"`
	FileSystem string `json:"file_system"`
	Go         string `json:"go"`
	// Load is the load average when the run began. Other processes make the figures worse.
	Load string `json:"load,omitempty"`
	// Warnings are caveats for reading the figures.
	Warnings []string `json:"warnings,omitempty"`
}

// Workload describes a workload for readers.
type Workload struct {
	Name  string `json:"name"`
	Title string `json:"title"`
	About string `json:"about"`
	// Axis is the parameter that varies between its points.
	Axis Axis `json:"axis"`
	// Shows is the main figure.
	Shows Figure `json:"shows"`
}

// Axis is the parameter that varies between the points of a workload.
type Axis string

// The axes.
const (
	ByWorkers  Axis = "workers"
	ByRate     Axis = "rate"
	ByGroups   Axis = "groups"
	BySize     Axis = "size"
	ByLabel    Axis = "label"
	ByWatchers Axis = "watchers"
)

// Figure names one of the figures that a Measure has.
type Figure string

// The figures. Value figures are names in Measure.Values.
const (
	Rate             Figure = "rate"            // operations per second
	ByteRate         Figure = "byte-rate"       // bytes per second
	P50              Figure = "p50"             // latency of all kinds of operations together, in seconds
	P99              Figure = "p99"             // the same
	CPUPerOp         Figure = "cpu-op"          // CPU seconds per operation
	CPUShare         Figure = "cpu-share"       // CPU seconds per second
	WritePerOp       Figure = "write-op"        // bytes written per operation
	DeviceWritePerOp Figure = "device-write-op" // bytes written to the device per operation
	FlushRate        Figure = "flush-rate"      // flushes per second, as the system counts them
	FlushPerOp       Figure = "flush-op"        // flushes per operation
	DeviceRate       Figure = "device-rate"     // flushes per second, as the device counts them
	Peak             Figure = "peak"            // bytes of memory
	AllocPerOp       Figure = "alloc-op"        // allocations per operation
	Duration         Figure = "ms"              // Values["ms"], in milliseconds
	WatchLag         Figure = "watch-lag-ms"    // milliseconds from the load's end until all watchers are caught up
	WatchMemory      Figure = "watch-bytes"     // bytes that the nodes hold for a watcher
	MirrorMemory     Figure = "mirror-bytes"    // bytes that a mirror holds per key
	Resident         Figure = "resident-bytes"  // resident memory after a garbage collection
	SnapshotSize     Figure = "snapshot-bytes"  // bytes of the latest snapshot
	BackupSize       Figure = "backup-bytes"    // bytes of a full backup
	IncrementalSize  Figure = "increment-bytes" // bytes of the backup after it
	BackupMemory     Figure = "backup-peak"     // peak resident bytes during a backup
	RestoreTime      Figure = "restore-ms"      // milliseconds until a restored node has served a read
	RestoreMemory    Figure = "restore-peak"    // peak resident bytes meanwhile
	PageTime         Figure = "page-ms"         // milliseconds for a range of 100 keys
	ScanTime         Figure = "scan-ms"         // milliseconds for a range of all keys
	CountTime        Figure = "count-ms"        // milliseconds to count all keys
	DiskFull         Figure = "disk-full"       // bytes of files before all keys are deleted
	DiskLeft         Figure = "disk-left"       // the same afterwards
	MemoryFull       Figure = "memory-full"     // resident bytes before all keys are deleted
	MemoryLeft       Figure = "memory-left"     // the same afterwards, without a forced collection
	NodeDisk         Figure = "node-disk"       // bytes of a node's files after the window
	EntriesPerOp     Figure = "entries-op"      // log entries per operation, warm-up included
	Fewest           Figure = "fewest"          // operations of the least served caller, warm-up included
	Slowest          Figure = "slowest-ms"      // milliseconds that the slowest operation took
	LoadTime         Figure = "load-ms"         // milliseconds for a bulk load
	DeleteTime       Figure = "delete-ms"       // milliseconds to delete its rows
	PutsAlone        Figure = "puts-alone"      // another writer's puts per second before the load
	PutsInLoad       Figure = "puts-in-load"    // the same during the load
	PutsInDelete     Figure = "puts-in-delete"  // the same during the delete
	SlowestPut       Figure = "slowest-put-ms"  // milliseconds that its slowest put took during either
)

// The value figures of the survey: milliseconds of CPU time for one call, key or row, by the path of the calls.
const (
	StoreCPU   Figure = "store-cpu-ms"
	HandleCPU  Figure = "handle-cpu-ms"
	ClientCPU  Figure = "client-cpu-ms"
	CommandCPU Figure = "command-cpu-ms"
)

// DeviceWritePerDay is the bytes that the device would receive for each node in a day. It is a value figure.
const DeviceWritePerDay Figure = "device-write-day"

// EntriesPerMinute is the log entries that an idle cluster writes in a minute. It is a value figure.
const EntriesPerMinute Figure = "entries-minute"

// Point is one setting of a workload's parameters, such as a number of callers.
type Point struct {
	Workers int     `json:"workers,omitempty"`
	Rate    float64 `json:"rate,omitempty"`
	Groups  int     `json:"groups,omitempty"`
	// Size is a number of entries or keys.
	Size     uint64 `json:"size,omitempty"`
	Watchers int    `json:"watchers,omitempty"`
	Label    string `json:"label,omitempty"`
}

// Result holds the measurements at one point.
type Result struct {
	System   string     `json:"system"`
	Workload string     `json:"workload"`
	Shape    load.Shape `json:"shape"`
	Point    Point      `json:"point"`
	// Runs has a Measure for each round in which it was measured.
	Runs []load.Measure `json:"runs"`
	// Bound is the machine's limit for this result, or nil if none is known.
	Bound *Bound `json:"bound,omitempty"`
}

// Bound is a limit of the machine as it applies to a Result.
type Bound struct {
	// Of is the figure that it bounds, Value the figure's greatest possible value, and Why explains
	// how that was derived.
	Of    Figure  `json:"of"`
	Value float64 `json:"value"`
	Why   string  `json:"why"`
}

// Problem is something that could not be measured.
type Problem struct {
	System   string     `json:"system"`
	Workload string     `json:"workload"`
	Shape    load.Shape `json:"shape"`
	Run      int        `json:"run"`
	Error    string     `json:"error"`
	// Violation is true if the system has broken one of its guarantees.
	Violation bool `json:"violation,omitempty"`
}

// Audit is the result of tracing the system calls of durable puts.
type Audit struct {
	System string     `json:"system"`
	Shape  load.Shape `json:"shape"`
	Point  Point      `json:"point"`
	// Measure is the measurement during the trace. Tracing lowers its rates.
	Measure load.Measure `json:"measure"`
	// Calls counts the flushing system calls that began in the window, by name. SyncingOpens counts
	// the files opened with O_SYNC or O_DSYNC, whose writes are flushes but are not in Calls.
	Calls        map[string]uint64 `json:"calls"`
	SyncingOpens uint64            `json:"syncing_opens,omitempty"`
}

// PerWrite is how many calls there were for each put.
func (a *Audit) PerWrite() float64 {
	var sum uint64
	for _, n := range a.Calls {
		sum += n
	}
	if a.Measure.Ended == 0 {
		return 0
	}
	return float64(sum) / float64(a.Measure.Ended)
}

// Says summarizes the audit: the number of writes, and of calls of each kind.
func (a *Audit) Says() string {
	text := fmt.Sprintf("%s puts", count(float64(a.Measure.Ended)))
	for _, name := range slices.Sorted(maps.Keys(a.Calls)) {
		text += fmt.Sprintf(", %s × %s", count(float64(a.Calls[name])), name)
	}
	text += fmt.Sprintf(": %s flushes a put", threeDigits(a.PerWrite()))
	if own, ok := figure(&a.Measure, FlushPerOp); ok {
		text += fmt.Sprintf("; by the system's own count %s", threeDigits(own))
	}
	if a.SyncingOpens > 0 {
		text += fmt.Sprintf("; %s opened for writes that flush", plural(float64(a.SyncingOpens), "file"))
	}
	return text
}

// Add adds a Measure to its Result, which it creates if necessary.
func (r *Report) Add(system, workload string, shape load.Shape, point Point, m load.Measure) {
	for _, have := range r.Results {
		if have.System == system && have.Workload == workload && have.Shape == shape && have.Point == point {
			have.Runs = append(have.Runs, m)
			return
		}
	}
	r.Results = append(r.Results, &Result{
		System: system, Workload: workload, Shape: shape, Point: point, Runs: []load.Measure{m},
	})
}

// Save writes the report to a file as JSON.
func (r *Report) Save(path string) error {
	data, err := json.MarshalIndent(r, "", " ")
	if err != nil {
		return fmt.Errorf("report: %w", err)
	}
	if err := os.WriteFile(path, append(data, '\n'), 0o644); err != nil {
		return fmt.Errorf("report: %w", err)
	}
	return nil
}

// Read reads a saved report. It fails if the file is not a report, or has another Format.
func Read(path string) (*Report, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("report: %w", err)
	}
	r := &Report{}
	if err := json.Unmarshal(data, r); err != nil {
		return nil, fmt.Errorf("report: %s: expected a report as JSON: %w", path, err)
	}
	if r.Format != Format {
		return nil, fmt.Errorf("report: %s has format %d, expected %d: show it with the program that made it",
			path, r.Format, Format)
	}
	return r, nil
}
