package load

import "time"

// Measure is the result of a run. Times are in nanoseconds in its JSON form.
type Measure struct {
	// Round is the number of the round in which it was measured, from 0.
	Round int `json:"round"`
	// Began is the wall-clock time at which the window began.
	Began time.Time `json:"began"`
	// Window is the length of the measurement, and Ended the number of operations that ended in it.
	// Items and Bytes are the sums of the fields of Done.
	Window time.Duration `json:"window_ns"`
	Ended  uint64        `json:"ended"`
	Items  uint64        `json:"items"`
	Bytes  uint64        `json:"bytes"`
	// Failed counts operations that ended with an error or not at all, and FirstError is one of the
	// errors.
	Failed     uint64 `json:"failed,omitempty"`
	FirstError string `json:"first_error,omitempty"`
	// Late counts the operations of an open loop that began more than a millisecond after their
	// scheduled time, because all callers were busy.
	Late uint64 `json:"late,omitempty"`
	// Latency holds, by kind, the latencies of the operations that began or were scheduled within
	// the window, whenever they ended.
	Latency map[Kind]Latency `json:"latency,omitempty"`
	// Slices are equal parts of the window, in order; Slice is the length of one.
	Slice  time.Duration `json:"slice_ns,omitempty"`
	Slices []Slice       `json:"slices,omitempty"`
	// Usage is the resources used during the window.
	Usage Usage `json:"usage"`
	// Values are a workload's results other than rates and latencies, such as "gap_ms".
	Values map[string]float64 `json:"values,omitempty"`
}

// Rate returns the operations that ended per second, or 0 if there is no window.
func (m *Measure) Rate() float64 {
	if m.Window <= 0 {
		return 0
	}
	return float64(m.Ended) / m.Window.Seconds()
}

// Latency is a histogram and its summary statistics.
type Latency struct {
	Count uint64        `json:"count"`
	Mean  time.Duration `json:"mean_ns"`
	P50   time.Duration `json:"p50_ns"`
	P90   time.Duration `json:"p90_ns"`
	P99   time.Duration `json:"p99_ns"`
	P999  time.Duration `json:"p999_ns"`
	Max   time.Duration `json:"max_ns"`
	// Histogram is the whole histogram, in HdrHistogram's compressed V2 encoding and base64, with
	// values in nanoseconds. See DecodeHistogram.
	Histogram string `json:"histogram"`
}

// Slice is a part of the window: the operations that ended in it.
type Slice struct {
	Ended uint64        `json:"ended"`
	P50   time.Duration `json:"p50_ns"`
	P99   time.Duration `json:"p99_ns"`
	Max   time.Duration `json:"max_ns"`
}

// Usage is the resources used by all processes of the cluster and of the callers. A field is nil if
// it is unknown.
type Usage struct {
	// CPU is processor time, in user and kernel mode.
	CPU *time.Duration `json:"cpu_ns,omitempty"`
	// Written is how many bytes the processes wrote to block devices. The kernel counts them when
	// pages become dirty, and counts whole folios if it caches files in large ones. DeviceWritten
	// is how many bytes any process wrote to the data's device meanwhile.
	Written       *uint64 `json:"written_bytes,omitempty"`
	DeviceWritten *uint64 `json:"device_written_bytes,omitempty"`
	// Flushes are those that the cluster counts itself (FlushCounter). DeviceFlushes are those that
	// the data's block device performed meanwhile, for any process. The device may combine the
	// flushes of several files into one.
	Flushes       *uint64 `json:"flushes,omitempty"`
	DeviceFlushes *uint64 `json:"device_flushes,omitempty"`
	// Peak is the largest resident memory, summed over the processes, since the window began (its sum
	// is an upper bound where there are several).
	Peak *uint64 `json:"peak_bytes,omitempty"`
	// Allocations and Allocated are objects and bytes that this process has allocated on its heap.
	Allocations *uint64 `json:"allocations,omitempty"`
	Allocated   *uint64 `json:"allocated_bytes,omitempty"`
}
