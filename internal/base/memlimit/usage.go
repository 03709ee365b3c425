package memlimit

import (
	"os"
	"runtime/metrics"
	"strconv"
)

// LiveHeap returns the bytes that the last garbage collection has found in use, in the whole process.
func LiveHeap() int64 {
	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(samples)
	return int64(samples[0].Value.Uint64())
}

// Resident returns the bytes of the process's memory that no file backs, or 0 except on Linux. That includes garbage,
// and memory outside the Go heap.
func Resident() int64 {
	kib, _ := strconv.ParseInt(field(readText(os.DirFS("/"), "proc/self/status"), "RssAnon:"), 10, 64)
	return kib << 10
}

// machine returns the bytes of the machine's memory, or 0 except on Linux.
func machine() int64 {
	kib, _ := strconv.ParseInt(field(readText(os.DirFS("/"), "proc/meminfo"), "MemTotal:"), 10, 64)
	return kib << 10
}
