package pebble

import (
	"fmt"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// closedName is the file that records the manifest's name and durable length when the store is closed.
// Without it, a truncated manifest looks like one whose last append was interrupted. A manifest only
// grows, so the record stays true after the store is opened again.
const (
	closedName   = "CLOSED"
	closedFormat = "%s %d end\n"
)

// recordClosed writes closedName. Only Verify reads it, so errors are ignored.
func (f *storeFiles) recordClosed() {
	durable := f.disk.manifest.Load()
	if durable == nil {
		return
	}
	file, err := f.disk.FS.Create(f.disk.PathJoin(f.dir, closedName), vfs.WriteCategoryUnspecified)
	if err != nil {
		return
	}
	_, _ = fmt.Fprintf(file, closedFormat, durable.name, durable.bytes)
	_ = file.Close()
}

// expectClosed makes a scrub expect the manifest that recordClosed saw, if that record is complete.
func (f *storeFiles) expectClosed() {
	data, _ := readAll(f.disk.FS, f.disk.PathJoin(f.dir, closedName))
	var closed manifestExtent
	_, err := fmt.Sscanf(string(data), closedFormat, &closed.name, &closed.bytes)
	if err == nil && closed.name == f.manifest.name {
		f.manifest.bytes = max(f.manifest.bytes, closed.bytes)
	}
}
